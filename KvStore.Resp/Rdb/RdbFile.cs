namespace KvStore.Resp.Rdb;

/// <summary>
/// Reads an RDB file from disk or from a full replication sync. The properties are filled in as
/// <see cref="ReadKeys"/> is enumerated.
/// </summary>
/// <param name="database">The number of the database whose keys are returned.</param>
internal sealed class RdbFile(RdbReader input, int database)
{
    private const int MinVersionWithChecksum = 5;

    /// <summary>The file's hint at the number of keys, available from the first key on, or 0 if it has none.</summary>
    public long EstimatedKeyCount { get; private set; }

    /// <summary>The number of keys that were skipped in each of the other databases.</summary>
    public SortedDictionary<int, long> OtherDatabases { get; } = [];

    /// <summary>The source code of each function library.</summary>
    public List<ReadOnlyMemory<byte>> Functions { get; } = [];

    /// <summary>Lazily reads the keys, and verifies the checksum after the last one.</summary>
    /// <exception cref="RdbException">The file is corrupt or uses an unknown encoding.</exception>
    public IEnumerable<RdbKey> ReadKeys()
    {
        input.BeginChecksum();
        var version = ReadVersion();
        var currentDatabase = 0;
        var expiresAtMs = 0L; // Applies to the next key only.
        for (var opcode = input.ReadByte(); opcode != RdbOpcode.EndOfFile; opcode = input.ReadByte())
        {
            switch (opcode)
            {
                case RdbOpcode.SelectDb:
                    currentDatabase = (int)input.ReadLength();
                    break;
                case RdbOpcode.ExpireTimeSeconds:
                    expiresAtMs = 1_000 * (long)(uint)input.ReadInteger(sizeof(int));
                    break;
                case RdbOpcode.ExpireTimeMs:
                    expiresAtMs = input.ReadInteger(sizeof(long));
                    break;
                case RdbOpcode.ResizeDb:
                    var keyCount = (long)input.ReadLength();
                    input.ReadLength(); // The number of keys with a TTL.
                    if (currentDatabase == database)
                    {
                        EstimatedKeyCount = keyCount;
                    }

                    break;
                case RdbOpcode.Aux: // A name and a value, such as the server's version.
                    input.ReadString();
                    input.ReadString();
                    break;
                case RdbOpcode.LfuFrequency:
                    input.ReadByte();
                    break;
                case RdbOpcode.LruIdleTime:
                    input.ReadLength();
                    break;
                case RdbOpcode.ModuleAux:
                    RdbModule.Skip(input);
                    break;
                case RdbOpcode.FunctionLibrary:
                    Functions.Add(input.ReadString());
                    break;
                case RdbOpcode.SlotInfo: // A hash slot, its number of keys, and its number of keys with a TTL.
                    input.ReadLength();
                    input.ReadLength();
                    input.ReadLength();
                    break;
                default: // Any other byte is the type of a key.
                    var key = RdbKey.Read(opcode, input, version, expiresAtMs);
                    expiresAtMs = 0;
                    if (currentDatabase == database)
                    {
                        yield return key;
                    }
                    else
                    {
                        OtherDatabases[currentDatabase] = OtherDatabases.GetValueOrDefault(currentDatabase) + 1;
                    }

                    break;
            }
        }

        if (version >= MinVersionWithChecksum)
        {
            VerifyChecksum();
        }
    }

    // The header is nine bytes: "REDIS" and four digits, or "VALKEY" and three.
    private ushort ReadVersion()
    {
        var header = Encoding.ASCII.GetString(input.Read("REDIS0001".Length).Span);
        var magic = header.StartsWith("VALKEY", StringComparison.Ordinal) ? "VALKEY" : "REDIS";
        RdbException.ThrowIf(!header.StartsWith(magic, StringComparison.Ordinal), "The input is not an RDB file");
        return ushort.Parse(header.AsSpan(magic.Length), CultureInfo.InvariantCulture);
    }

    private void VerifyChecksum()
    {
        var actual = input.GetChecksum();
        var expected = (ulong)input.ReadInteger(sizeof(long)); // Zero if the server has checksums disabled.
        RdbException.ThrowIf(expected != 0 && expected != actual, "The RDB file is corrupt: checksum mismatch");
    }
}
