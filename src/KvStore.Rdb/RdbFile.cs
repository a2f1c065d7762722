using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>
/// Reads an RDB file from disk or from a full replication sync. The properties are filled in as
/// <see cref="ReadKeys"/> is enumerated.
/// </summary>
public sealed class RdbFile(RdbReader input)
{
    private const int MinVersionWithChecksum = 5;
    private const string SearchIndexType = "ft_index0"; // Of Redis Stack and Redis 8.

    private const string AofError =
        "The file is an AOF, not an RDB file. Load it into Redis, and import that server or the file of its SAVE";

    private readonly HashTemplates _templates = new();
    private bool[]? _incomingSlots;

    /// <summary>The file's hint at the number of keys in the databases reached so far, or 0 if it has none.</summary>
    public long EstimatedKeyCount { get; private set; }

    /// <summary>
    /// The database in which the replication stream continues after this snapshot. A replica passes its master's stream
    /// on unchanged, so no <c>SELECT</c> may ever name that database.
    /// </summary>
    public int StreamDatabase { get; private set; }

    /// <summary>The source code of each function library.</summary>
    public List<ReadOnlyMemory<byte>> Functions { get; } = [];

    /// <summary>What the file has that was left out, each as a phrase.</summary>
    public SortedSet<string> Omitted { get; } = new(StringComparer.Ordinal);

    /// <summary>Lazily reads the keys of all databases, and verifies the checksum after the last one.</summary>
    /// <exception cref="RdbException">The file is corrupt, uses an unknown encoding, or is an AOF.</exception>
    public IEnumerable<RdbKey> ReadKeys()
    {
        input.BeginChecksum();
        var version = ReadVersion();
        var isValkey = version >= RdbFormat.FirstValkeyVersion;
        var currentDatabase = 0;
        var expiresAtMs = 0L; // Applies to the next key only.
        for (var opcode = input.ReadByte(); opcode != RdbOpcode.EndOfFile; opcode = input.ReadByte())
        {
            switch (opcode)
            {
                case RdbOpcode.SelectDb:
                    currentDatabase = ReadInt32();
                    break;
                case RdbOpcode.ExpireTimeSeconds:
                    expiresAtMs = ToExpiry(1_000 * (long)(uint)input.ReadInteger(sizeof(int)));
                    break;
                case RdbOpcode.ExpireTimeMs:
                    expiresAtMs = ToExpiry(input.ReadInteger(sizeof(long)));
                    break;
                case RdbOpcode.ResizeDb:
                    EstimatedKeyCount += uint.CreateSaturating(input.ReadLength());
                    input.ReadLength(); // The number of keys with a TTL.
                    break;
                case RdbOpcode.Aux:
                    ReadAuxField();
                    break;
                case RdbOpcode.LfuFrequency:
                    input.ReadByte();
                    break;
                case RdbOpcode.LruIdleTime:
                    input.ReadLength();
                    break;
                case RdbOpcode.ModuleAux:
                    var module = RdbModule.Read(input).Name;
                    Omitted.Add(module == SearchIndexType
                        ? $"any search indexes (module type {module}); create them on the target with FT.CREATE"
                        : $"what the module type {module} keeps outside keys, such as indexes");
                    break;
                case RdbOpcode.ValkeyUpdate when isValkey:
                    throw new RdbException(
                        "The data has commands of a forkless save between its keys. Import a file of SAVE instead");
                case RdbOpcode.ValkeySlotImport when isValkey:
                    ReadIncomingSlots();
                    break;
                case RdbOpcode.HashTemplate:
                    _templates.ReadTemplate(input);
                    break;
                case RdbOpcode.KeyMetadata:
                    var classes = RdbModule.SkipKeyMetadata(input);
                    Omitted.UnionWith(classes.Select(metadata => $"the module metadata {metadata.Name} of keys"));
                    break;
                case RdbOpcode.NoEviction:
                    Omitted.Add("the marks that protect keys from eviction");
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
                    var key = RdbKey.Read(opcode, input, version, expiresAtMs, _templates);
                    if (_incomingSlots?[HashSlot.Of(key.Name.Span)] == true)
                    {
                        Omitted.Add("the keys that were being copied from another master, which still has them");
                    }
                    else
                    {
                        yield return key with { Database = currentDatabase };
                    }

                    expiresAtMs = 0;
                    break;
            }
        }

        if (version >= MinVersionWithChecksum)
        {
            var actual = input.GetChecksum();
            var expected = (ulong)input.ReadInteger(sizeof(long)); // Zero if the server has checksums disabled.
            RdbException.ThrowIf(expected != 0 && expected != actual, "The RDB file is corrupt: checksum mismatch");
        }
    }

    // Redis takes -1 for no TTL, and any other time up to 0 for a time that has passed.
    private static long ToExpiry(long timeMs) => timeMs == -1 ? 0 : Math.Max(1, timeMs);

    private int ReadInt32() =>
        input.ReadLength() is <= int.MaxValue and var number ? (int)number : throw new RdbException();

    // Until a migration has finished, the copies of its keys may be outdated, and Valkey hides them.
    private void ReadIncomingSlots()
    {
        input.ReadString(); // The name of the migration.
        _incomingSlots ??= new bool[HashSlot.Count];
        for (var ranges = input.ReadLength(); ranges > 0; ranges--)
        {
            var first = ReadInt32();
            var last = ReadInt32();
            RdbException.ThrowIf(first > last || last >= HashSlot.Count);
            _incomingSlots.AsSpan(first..(last + 1)).Fill(true);
        }
    }

    // A name and a value, such as the server's version.
    private void ReadAuxField()
    {
        var name = input.ReadString().Span;
        var value = input.ReadString();

        // The later writes follow the preamble as commands or, since Redis 7, are in other files.
        RdbException.ThrowIf(
            (name.SequenceEqual("aof-preamble"u8) || name.SequenceEqual("aof-base"u8)) && value.Span is [(byte)'1'],
            AofError);
        if (name.SequenceEqual("repl-stream-db"u8)
            && int.TryParse(value.Span, NumberStyles.None, CultureInfo.InvariantCulture, out var number))
        {
            StreamDatabase = number;
        }
    }

    // The header is nine bytes: "REDIS" and four digits, or "VALKEY" and three.
    private ushort ReadVersion()
    {
        var header = Encoding.ASCII.GetString(input.Read("REDIS0001".Length).Span);
        RdbException.ThrowIf(header is ['*', _, '\r', ..], AofError); // Without a preamble, it starts with a command.
        var magic = header.StartsWith("VALKEY", StringComparison.Ordinal) ? "VALKEY" : "REDIS";
        return header.StartsWith(magic, StringComparison.Ordinal)
            && ushort.TryParse(header.AsSpan(magic.Length), CultureInfo.InvariantCulture, out var version)
            ? version
            : throw new NotRdbException();
    }
}
