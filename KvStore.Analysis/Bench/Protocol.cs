namespace KvStore.Analysis.Bench;

/// <summary>
/// What a client says and hears on a connection, in bytes, without any I/O. Every request is the same text with another
/// key and value in it, so that one costs two short copies.
/// </summary>
/// <param name="request">A request about <see cref="Key"/>; a write has a <see cref="Value"/> in it.</param>
internal abstract class Protocol(string request)
{
    /// <summary>The first key.</summary>
    protected const string Key = "key0000000000";

    private const char Unwritten = '~';

    // Who compresses finds no pattern, and neither JSON nor base64 needs an escape. A value is a piece of it.
    private static readonly byte[] Noise = new Random(1).GetItems(
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+/"u8, 8 << 20);

    private readonly Random _random = new(1);
    private readonly byte[] _request = Encoding.ASCII.GetBytes(request);
    private readonly int _numberAt = request.IndexOf(Key, StringComparison.Ordinal) + 3;
    private readonly int _valueAt = request.IndexOf(Unwritten);
    private readonly int _valueLength = request.Count(character => character == Unwritten);

    /// <summary>The request about a key, with a value of its own; valid until the next.</summary>
    public ReadOnlySpan<byte> Request(int key)
    {
        key.TryFormat(_request.AsSpan(_numberAt), out _, "D10");
        if (_valueAt >= 0)
        {
            Noise.AsSpan(_random.Next(Noise.Length - _valueLength), _valueLength).CopyTo(_request.AsSpan(_valueAt));
        }

        return _request;
    }

    /// <summary>Looks at all that came since the request.</summary>
    /// <param name="received">At least one byte.</param>
    /// <param name="isGood">Whether a whole answer is what was asked for.</param>
    /// <returns>Whether the answer is whole.</returns>
    public abstract bool IsWhole(ReadOnlySpan<byte> received, out bool isGood);

    /// <summary>What stands for a value of so many characters.</summary>
    protected static string Value(int length) => new(Unwritten, length);
}
