using System.Security.Cryptography;
using Google.Protobuf;
using KvStore.Backup;
using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Backup;

/// <summary>
/// A snapshot in several parts and the log after it, which a test can change before they are written with valid hashes.
/// </summary>
internal sealed record SampleBackup(List<SnapshotChunk> Chunks, EntryBatch Log)
{
    public const string ClusterId = "cluster";

    private const long TimeMs = 1_000_000_000;
    private const int ChunkBytes = 300;

    private static readonly string[] LogCommands =
    [
        "SET a 2 EX 100", "MSET b 1 c 2", "HSET hash c 3", "DEL list", "SWAPDB 0 1", "SET d 1", "FLUSHDB", "SWAPDB 0 1",
        "ZADD zset 2 b",
    ];

    private static readonly SampleBackup Original = Record();

    /// <summary>Returns a new copy.</summary>
    public static SampleBackup Create() =>
        new(Original.Chunks.ConvertAll(chunk => chunk.Clone()), Original.Log.Clone());

    /// <summary>Writes the objects, under the names of the unchanged backup.</summary>
    /// <param name="changeContent">Receives each object's content and its position: parts, manifest, segment.</param>
    /// <param name="changeStored">Receives the same position, and the bytes that will be hashed and stored.</param>
    public MemoryBackupTarget Write(
        Func<int, byte[], byte[]>? changeContent = null, Func<int, byte[], byte[]>? changeStored = null)
    {
        var target = new MemoryBackupTarget();
        var random = new Random(1);
        var index = Original.Chunks[0].Index;
        var snapshot = BackupSnapshot.Create(ClusterId, random, index, TimeMs);
        var parts = Chunks.Select((chunk, number) => Put(snapshot.GetPartStem(number), chunk.ToByteArray())).ToList();
        Put(snapshot.GetManifestStem(parts.Count), snapshot.EncodeManifest(parts));
        var range = $"{index + Original.Log.Entries.Count:D16}-{index + 1}";
        var prefix = LogSegment.GetHourPrefix(ClusterId, TimeMs);
        Put($"{prefix}{range}-{TimeMs}-{FormatVersions.Latest}", Log.ToByteArray());
        return target;

        BackupObject Put(string stem, byte[] content)
        {
            var position = target.Objects.Count;
            content = changeContent?.Invoke(position, content) ?? content;
            var (item, packed) = VerifiedObjects.Pack(stem, content, random);
            var stored = changeStored?.Invoke(position, packed.ToArray()) ?? packed.ToArray();
            var hash = Convert.ToHexStringLower(SHA256.HashData(stored));
            var name = item.Name[..^hash.Length] + hash;
            target.Objects[name] = stored;
            return new BackupObject(name, stored.Length);
        }
    }

    private static SampleBackup Record()
    {
        using var harness = new CommandHarness { NowMs = TimeMs };
        string[] commands =
        [
            "SET a 1 EX 100", "SET \"\" 1", $"SET long {new string('x', 3 * ChunkBytes)}", "RPUSH list a b",
            "SADD set a", "HSETEX hash EX 100 FIELDS 1 a 1", "ZADD zset 1 a", "XADD stream 1-1 a 1",
            "XGROUP CREATE stream group 0", "COPY a a DB 2", "SWAPDB 2 3",
        ];
        Array.ForEach(commands, command => harness.Execute(RedisClient.SplitArguments(command)));
        harness.CountRows(); // Applies the entries.
        using var reader = harness.Store.OpenAppliedBackup(TimeMs, ChunkBytes);
        var chunks = new List<SnapshotChunk> { reader.ReadChunk() };
        while (!chunks[^1].IsLast)
        {
            chunks.Add(reader.ReadChunk());
        }

        chunks[0].Format = FormatVersions.Latest;
        chunks[0].Idempotency.Add(new IdempotencyRow { Key = "retry", Index = 1 });

        var log = new EntryBatch();
        foreach (var command in LogCommands)
        {
            harness.Execute(command.Split(' '));
            log.Entries.Add(harness.LastEntry!.Clone());
        }

        FragmentLastEntry(log, firstIndex: chunks[0].Index + log.Entries.Count);
        foreach (var (position, entry) in log.Entries.Index())
        {
            entry.SetPosition(term: 1, chunks[0].Index + 1 + position);
            entry.TimeMs = TimeMs;
        }

        return new SampleBackup(chunks, log);
    }

    private static void FragmentLastEntry(EntryBatch log, long firstIndex)
    {
        const int PieceBytes = 100;
        var last = log.Entries[^1];
        var rows = RowBlock.Pack(Enumerable.Range(0, last.RowCount).Select(last.GetRow));
        var header = new Fragment { FirstIndex = firstIndex, TotalBytes = rows.Length };
        foreach (var (number, piece) in rows.Chunk(PieceBytes).Index())
        {
            var fragment = new Fragment(header) { Offset = number * PieceBytes, Data = ByteString.CopyFrom(piece) };
            log.Entries.Insert(log.Entries.Count - 1, new Entry { Fragment = fragment });
        }

        last.Fragment = new Fragment(header) { Type = Fragment.Types.Kind.Last };
        last.PackedRows = ByteString.Empty;
    }
}
