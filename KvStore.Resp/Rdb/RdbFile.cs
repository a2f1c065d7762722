namespace KvStore.Resp.Rdb;

/// <summary>A key with what it holds.</summary>
/// <param name="Payload">The value as <c>DUMP</c> gives it; null when that is too long for <c>RESTORE</c>.</param>
/// <param name="Value">Null when the store has no such values.</param>
/// <param name="ExpiresAtMs">In milliseconds since 1970; 0 for never.</param>
internal sealed record RdbKey(
    ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte>? Payload, RdbValue? Value, long ExpiresAtMs)
{
    private const int MaxPayloadBytes = (8 << 20) - (16 << 10); // A request to a node has at most 8 MiB.

    public static RdbKey FromPayload(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> payload, long expiresAtMs) =>
        new(
            name,
            payload.Length <= MaxPayloadBytes ? payload : null,
            TryRead(() => RdbPayload.Read(payload, long.MaxValue)),
            expiresAtMs);

    /// <summary>Reads a key whose name and value come next.</summary>
    /// <param name="version">Of the formats.</param>
    public static RdbKey Read(byte type, RdbReader input, ushort version, long expiresAtMs)
    {
        var name = input.ReadString();
        input.BeginCapture();
        var value = TryRead(() => RdbValue.Read(type, input));
        ReadOnlyMemory<byte>? payload = input.EndCapture(MaxPayloadBytes) is { } kept
            ? RdbPayload.Wrap(type, kept.Span, version).AsMemory()
            : null;
        return new RdbKey(name, payload, value, expiresAtMs);
    }

    private static RdbValue? TryRead(Func<RdbValue> read)
    {
        try
        {
            return read();
        }
        catch (UnsupportedRdbTypeException)
        {
            return null; // Whoever is sent the payload says so as well.
        }
    }
}

/// <summary>Reads an RDB file, which is also what a replica is sent first.</summary>
/// <param name="database">Whose keys are wanted.</param>
internal sealed class RdbFile(RdbReader input, int database)
{
    /// <summary>
    /// How many keys the database has, more or less, once the first one was read; 0 when the file does not say.
    /// </summary>
    public long EstimatedKeyCount { get; private set; }

    /// <summary>The other databases that have keys, and how many.</summary>
    public SortedDictionary<int, long> OtherDatabases { get; } = [];

    /// <summary>The source of each library of functions.</summary>
    public List<ReadOnlyMemory<byte>> Functions { get; } = [];

    /// <summary>The keys, which are read as they are asked for.</summary>
    /// <exception cref="RdbException">The file is damaged, or newer than this program.</exception>
    public IEnumerable<RdbKey> ReadKeys()
    {
        input.BeginChecksum();
        var version = ReadVersion();
        var current = 0;
        var expiresAtMs = 0L;
        for (var code = input.ReadByte(); code != 0xFF; code = input.ReadByte())
        {
            switch (code)
            {
                case 0xFE:
                    current = (int)input.ReadLength();
                    break;
                case 0xFD:
                    expiresAtMs = 1_000 * (long)(uint)input.ReadInteger(sizeof(int));
                    break;
                case 0xFC:
                    expiresAtMs = input.ReadInteger(sizeof(long));
                    break;
                case 0xFB:
                    EstimatedKeyCount = (long)input.ReadLength() is var count && current == database
                        ? count
                        : EstimatedKeyCount;
                    input.ReadLength(); // How many of them end.
                    break;
                case 0xFA: // What is good to know, such as the server's version.
                    input.ReadString();
                    input.ReadString();
                    break;
                case 0xF9: // How often the key was used.
                    input.ReadByte();
                    break;
                case 0xF8: // Or how long it was not.
                    input.ReadLength();
                    break;
                case 0xF7:
                    RdbModule.Skip(input);
                    break;
                case 0xF5:
                    Functions.Add(input.ReadString());
                    break;
                case 0xF4: // A slot, how many keys it has, and how many of them end.
                    input.ReadLength();
                    input.ReadLength();
                    input.ReadLength();
                    break;
                default:
                    var key = RdbKey.Read(code, input, version, expiresAtMs);
                    expiresAtMs = 0;
                    if (current == database)
                    {
                        yield return key;
                    }
                    else
                    {
                        OtherDatabases[current] = OtherDatabases.GetValueOrDefault(current) + 1;
                    }

                    break;
            }
        }

        var sum = input.GetChecksum();
        RdbException.ThrowIf(
            version > 4 && input.ReadInteger(sizeof(long)) is not 0 and var wanted && (ulong)wanted != sum,
            "The data is damaged: its checksum is wrong");
    }

    private ushort ReadVersion()
    {
        var head = Encoding.ASCII.GetString(input.Read("REDIS0001".Length).Span);
        var digits = head.AsSpan(head.StartsWith("VALKEY", StringComparison.Ordinal) ? 6 : 5);
        return head.StartsWith("REDIS", StringComparison.Ordinal) || digits.Length == 3
            ? ushort.Parse(digits, CultureInfo.InvariantCulture) : throw new RdbException("This is no RDB file");
    }
}
