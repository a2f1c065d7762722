namespace KvStore.Resp.Rdb;

/// <summary>A key to be imported from another server, with its value in both serialized and parsed form.</summary>
/// <param name="Payload">
/// The <c>DUMP</c> payload. It is omitted if it is too large for a quick <c>RESTORE</c>, and the key must then be
/// rebuilt from <paramref name="Value"/>.
/// </param>
/// <param name="Value">The parsed value, or null if its data type is unsupported.</param>
/// <param name="ExpiresAtMs">The expiry in Unix milliseconds, or 0 if there is no TTL.</param>
internal sealed record RdbKey(
    ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte>? Payload, RdbValue? Value, long ExpiresAtMs)
{
    // Restoring many small elements takes many times the payload's size in memory, and is one long transaction.
    private const int MaxPayloadBytes = 8 << 20;

    /// <summary>Creates a key from the result of <c>DUMP</c>.</summary>
    public static RdbKey FromPayload(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> payload, long expiresAtMs)
    {
        var value = ReadIfSupported(() => RdbPayload.Read(payload, long.MaxValue));

        // The cast matters: without it, null converts to an empty ReadOnlyMemory<byte>.
        var restorable = payload.Length <= MaxPayloadBytes ? (ReadOnlyMemory<byte>?)payload : null;
        return new RdbKey(name, restorable, value, expiresAtMs);
    }

    /// <summary>Reads a key's name and value from an RDB file.</summary>
    /// <param name="type">The <see cref="RdbType"/>, which has already been read.</param>
    /// <param name="version">The file's RDB version.</param>
    public static RdbKey Read(byte type, RdbReader input, ushort version, long expiresAtMs)
    {
        var name = input.ReadString();
        input.BeginCapture();
        var value = ReadIfSupported(() => RdbValue.Read(type, input));
        var payload = input.EndCapture(MaxPayloadBytes) is { } captured
            ? (ReadOnlyMemory<byte>?)RdbPayload.Wrap(type, captured.Span, version)
            : null;
        return new RdbKey(name, payload, value, expiresAtMs);
    }

    private static RdbValue? ReadIfSupported(Func<RdbValue> read)
    {
        try
        {
            return read();
        }
        catch (UnsupportedRdbTypeException)
        {
            return null; // The node reports the type when it is asked to restore the payload.
        }
    }
}
