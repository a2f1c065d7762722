namespace KvStore.Search;

/// <summary>
/// Reads where a word occurs in a document. A <i>position</i> has the field's number above the word's, so no phrase
/// spans two fields. Stop words take no position.
/// </summary>
/// <remarks>Varints: the number of the document's words, then each position as a difference to the last.</remarks>
internal ref struct Occurrences
{
    /// <summary>The limit on the words of a document.</summary>
    public const int MaxWords = 1 << 20;

    private const int MaxVarintBytes = 5;

    private readonly ReadOnlySpan<byte> _encoded;
    private int _offset;

    public Occurrences(ReadOnlySpan<byte> encoded)
    {
        _encoded = encoded;
        DocumentLength = (int)Varint.Read(encoded, ref _offset);
    }

    public int DocumentLength { get; }

    public int Position { get; private set; }

    public readonly int FieldNumber => Position / MaxWords;

    /// <param name="positions">In ascending order.</param>
    public static ReadOnlyMemory<byte> Encode(int documentLength, ReadOnlySpan<int> positions)
    {
        var encoded = new byte[MaxVarintBytes * (positions.Length + 1)];
        var length = 0;
        var previous = 0;
        Varint.Write(encoded, ref length, documentLength);
        foreach (var position in positions)
        {
            Varint.Write(encoded, ref length, position - previous);
            previous = position;
        }

        return encoded.AsMemory(0, length);
    }

    public bool MoveNext()
    {
        if (_offset == _encoded.Length)
        {
            return false;
        }

        Position += (int)Varint.Read(_encoded, ref _offset);
        return true;
    }
}
