namespace KvStore.Analysis.Bench;

/// <summary>
/// Formats one kind of request and recognizes its responses, without doing any I/O. Every request reuses one buffer, in
/// which only the key and the value are overwritten.
/// </summary>
/// <param name="requestTemplate">
/// The request. It contains <see cref="KeyPlaceholder"/> and, for a write, a <see cref="CreateValuePlaceholder"/>.
/// </param>
internal abstract class Protocol(string requestTemplate) : IProtocol
{
    /// <summary>Marks the key in a template. Each request replaces the digits with its key's number.</summary>
    protected const string KeyPlaceholder = KeyPrefix + "0000000000";

    private const string KeyPrefix = "key";
    private const char ValueMarker = '~';

    private readonly Random _random = new(1);
    private readonly byte[] _request = Encoding.ASCII.GetBytes(requestTemplate);
    private readonly int _keyOffset = requestTemplate.IndexOf(KeyPlaceholder, StringComparison.Ordinal);
    private readonly int _valueOffset = requestTemplate.IndexOf(ValueMarker);
    private readonly int _valueLength = requestTemplate.Count(character => character == ValueMarker);

    /// <summary>Formats the request for a key, with a random value. It is valid until the next call.</summary>
    public ReadOnlySpan<byte> FormatRequest(int key)
    {
        key.TryFormat(_request.AsSpan(_keyOffset + KeyPrefix.Length), out _, "D10");
        if (_valueOffset >= 0)
        {
            RandomText.Next(_random, _valueLength).CopyTo(_request.AsSpan(_valueOffset));
        }

        return _request;
    }

    /// <inheritdoc/>
    public abstract bool TryParseResponse(ReadOnlySpan<byte> received, out bool isSuccess);

    /// <summary>Returns the text that marks a value of <paramref name="length"/> bytes in a template.</summary>
    protected static string CreateValuePlaceholder(int length) => new(ValueMarker, length);
}
