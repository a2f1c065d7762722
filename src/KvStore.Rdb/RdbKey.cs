using KvStore.Resp;

namespace KvStore.Rdb;

/// <summary>A key to be imported from another server, with its value in both serialized and parsed form.</summary>
/// <param name="Payload">
/// The <c>DUMP</c> payload. It is omitted if it is too large for a quick <c>RESTORE</c>, and the key must then be
/// rebuilt from <paramref name="Value"/>.
/// </param>
/// <param name="Value">The parsed value, or null if there is a <see cref="Problem"/>.</param>
/// <param name="ExpiresAtMs">The expiry in Unix milliseconds, or 0 if there is no TTL.</param>
public sealed record RdbKey(
    ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte>? Payload, RdbValue? Value, long ExpiresAtMs)
{
    // Restoring many small elements takes many times the payload's size in memory, and is one long transaction.
    private const int MaxPayloadBytes = 8 << 20;

    /// <summary>The number of the key's database in the source.</summary>
    public int Database { get; init; }

    /// <summary>Why the value cannot be imported, or null if it can.</summary>
    public string? Problem { get; init; }

    /// <summary>Whether the key is a collection without elements. Redis skips such a key when it loads one.</summary>
    public bool IsEmpty => Problem == InvalidRdbValueException.Empty;

    /// <summary>Creates a key whose value cannot be imported.</summary>
    public static RdbKey FromProblem(ReadOnlyMemory<byte> name, string problem, long expiresAtMs) =>
        new(name, Payload: null, Value: null, expiresAtMs) { Problem = problem };

    /// <summary>Creates a key without a value, such as one that is to be deleted.</summary>
    public static RdbKey FromName(int database, ReadOnlyMemory<byte> name) =>
        new(name, Payload: null, Value: null, ExpiresAtMs: 0) { Database = database };

    /// <summary>Creates a key from the result of <c>DUMP</c>.</summary>
    public static RdbKey FromPayload(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> payload, long expiresAtMs)
    {
        try
        {
            // The cast matters: without it, null converts to an empty ReadOnlyMemory<byte>.
            var restorable = payload.Length <= MaxPayloadBytes ? (ReadOnlyMemory<byte>?)payload : null;
            return new RdbKey(name, restorable, RdbPayload.Read(payload, long.MaxValue), expiresAtMs);
        }
        catch (RdbException e)
        {
            return FromProblem(name, Describe(e), expiresAtMs);
        }
    }

    /// <summary>Creates a key that has only a payload or, if that would be too large, only its value.</summary>
    public static RdbKey FromValue(ReadOnlyMemory<byte> name, RdbValue value, long expiresAtMs)
    {
        // An element costs the node that restores it this much more than its bytes.
        const long ElementBytes = 64;
        var bytes = value.Stream?.Entries.Sum(item => ElementBytes + item.Entry.CalculateSize())
            ?? value.Elements.Sum(element => ElementBytes + element.Name.Length + element.Value.Length);
        return bytes <= MaxPayloadBytes
            ? new RdbKey(name, RdbPayload.Write(value), Value: null, expiresAtMs)
            : new RdbKey(name, Payload: null, value, expiresAtMs);
    }

    /// <summary>Returns the key with a payload that older servers accept, or null if there is none.</summary>
    /// <param name="losesState">
    /// Whether a stream may lose what those servers lack: first its state of <c>XADD IDMP</c>, and then its counters.
    /// </param>
    public RdbKey? WithOlderPayload(bool losesState)
    {
        if (Payload is not { } payload || Value is null)
        {
            return null;
        }

        var version = RdbPayload.GetVersion(payload.Span);
        RdbValue[] values = losesState ? [Value, Value.WithoutIdempotency(), Value.WithoutCounters()] : [Value];
        return values.Select(value => this with { Payload = RdbPayload.Write(value), Value = value })
            .FirstOrDefault(key => RdbPayload.GetVersion(key.Payload!.Value.Span) < version);
    }

    /// <summary>Reads a key's name and value from an RDB file.</summary>
    /// <param name="type">The <see cref="RdbType"/>, which has already been read.</param>
    /// <param name="version">The file's RDB version.</param>
    /// <param name="templates">Those that the file has listed.</param>
    /// <exception cref="RdbException">The end of the value, and so the next key, cannot be found.</exception>
    internal static RdbKey Read(
        byte type, RdbReader input, ushort version, long expiresAtMs, HashTemplates? templates = null)
    {
        var name = input.ReadString();
        input.BeginCapture();
        try
        {
            var value = RdbValue.Read(type, input, templates);
            var payload = input.EndCapture(MaxPayloadBytes) is { } captured
                ? (ReadOnlyMemory<byte>?)RdbPayload.Wrap(type, captured.Span, version)
                : null;

            // The ID of a template means nothing outside its file.
            return type is RdbType.TemplateHashById or RdbType.TemplateHashListPackById
                ? FromValue(name, value, expiresAtMs) with { Value = value }
                : new RdbKey(name, payload, value, expiresAtMs);
        }
        catch (RdbException e)
        {
            var consumed = input.EndCapture(int.MaxValue);
            var isConsumed = e is UnsupportedRdbTypeException or InvalidRdbValueException
                || (RdbType.IsPacked(type) && IsWholeString(consumed.GetValueOrDefault()));
            return isConsumed
                ? FromProblem(name, Describe(e), expiresAtMs)
                : throw new RdbException(
                    $"Cannot read the key {PrintableText.QuoteKey(name.Span)}, or any key after it: {e.Message}");
        }
    }

    private static string Describe(RdbException e) => (e as InvalidRdbValueException)?.Reason ?? e.Message;

    private static bool IsWholeString(ReadOnlyMemory<byte> encoded)
    {
        try
        {
            new RdbReader(encoded).ReadString();
            return true;
        }
        catch (RdbException)
        {
            return false;
        }
    }
}
