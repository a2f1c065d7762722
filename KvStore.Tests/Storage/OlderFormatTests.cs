using Google.Protobuf;
using KvStore.Storage;
using KvStore.Tests.Raft;
using KvStore.Tests.Redis;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>
/// Stores and backups of the formats before 5 are refused. What those formats have left in the data of an upgraded
/// cluster is read.
/// </summary>
public sealed class OlderFormatTests
{
    // Each line has a command and the log entry that it became in format 0. The entries do not say what they replace,
    // hashes and sets have no order, the HyperLogLog has its own encoding and hash, and the group has no indexes.
    private static readonly string EntriesPath = Repository.GetPath("KvStore.Tests", "Storage", "format-0-entries.txt");

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void The_entries_and_rows_of_format_0_are_read_and_modified(int seed)
    {
        const string Table = """
            DBSIZE → :7
            GET text → $1 v
            PEXPIRETIME text → :33000000000000
            HGETALL hash → *4 $1 b $1 2 $1 z $1 1
            HSET hash a 3 → :1
            HGETALL hash → *6 $1 a $1 3 $1 b $1 2 $1 z $1 1
            SADD set a → :1
            SMEMBERS set → *3 $1 b $1 z $1 a
            SREM set z → :1
            SMEMBERS set → *2 $1 b $1 a
            LPUSH list x → :3
            LRANGE list 0 -1 → *3 $1 x $1 a $1 b
            ZRANGE scores 0 -1 WITHSCORES → *4 $1 b $1 1 $1 a $1 2
            PFADD estimate a b c → :0
            PFADD estimate d → :1
            PFADD estimate a b c d → :0
            PFCOUNT estimate → :4
            XPENDING stream g → *4 :1 $3 1-1 $3 1-1 *1 *2 $1 c $1 1
            XACK stream g 1-1 → :1
            XRANGE stream - + → *1 *2 $3 1-1 *2 $1 f $1 v
            DEL text hash set list scores estimate stream deleted → :7
            """;
        using var store = new CommandHarness(seed);
        foreach (var line in File.ReadLines(EntriesPath))
        {
            store.Append(Entry.Parser.ParseFrom(Convert.FromHexString(line.Split(" | ")[1])));
        }

        store.Reopen();

        foreach (var (command, expected) in ReplyTable.Parse(Table))
        {
            Assert.Equal($"{command} → {expected}", $"{command} → {store.Run(command.Split(' '))}");
        }

        Assert.Equal(0, store.CountRows());
    }

    [Theory]
    [InlineData("""{"Term":2,"ClusterId":"c","Format":4}""", "format 4")]
    [InlineData("""{"Terms":[{"Term":1,"FirstIndex":1}],"Term":1,"ClusterId":"c"}""", "format 0")]
    public void An_older_store_is_refused_and_left_untouched(string hardState, string format)
    {
        var disk = CreateDisk(hardState);

        var exception = Assert.Throws<StorageException>(() => Open(disk));

        Assert.Contains($"has {format}", exception.Message, StringComparison.Ordinal);
        Assert.Contains("Run commit 9efc48df", exception.Message, StringComparison.Ordinal);
        Assert.Equal(1, disk[ColumnFamily.Meta].Count);
    }

    [Fact]
    public void A_store_that_has_never_belonged_to_a_cluster_opens_whatever_its_format()
    {
        using var store = Open(CreateDisk("""{"Term":3,"ClusterId":"","Format":0}"""));

        Assert.Equal((3, FormatVersions.Oldest), (store.Log.HardState.Term, store.Log.HardState.Format));
    }

    // A follower passes through such a configuration when it replays the log of an upgraded cluster.
    [Fact]
    public void A_configuration_of_an_older_format_does_not_lower_the_format_of_a_node()
    {
        var config = TestNodes.CreateConfig(["a", "b"], writeQuorum: 1) with { Format = 1 };

        Assert.Equal(FormatVersions.Oldest, TestNodes.CreateFollower("b", config).Status.Format);
    }

    [Fact]
    public void An_older_backup_is_refused_unless_its_log_leads_to_a_supported_format()
    {
        using var store = Open(new MemoryDisk());
        var restorer = new StoreRestorer(store);
        restorer.AddChunk(new SnapshotChunk { Index = 1, Terms = { 1, 1 }, Format = 4, IsLast = true });

        var exception = Assert.Throws<StorageException>(restorer.Finish);
        Assert.Contains("Restore it with commit 9efc48df", exception.Message, StringComparison.Ordinal);

        restorer.AddEntry(new Entry { Index = 2, Term = 1, IsConfig = true }, FormatVersions.Oldest);
        restorer.Finish();
        Assert.Equal(2, store.State.AppliedIndex);
    }

    [Fact]
    public void The_expiry_index_in_an_older_snapshot_is_skipped()
    {
        using var store = Open(new MemoryDisk());
        var restorer = new StoreRestorer(store);
        var indexKey = ExpiryIndexRow.CreateKey(expiresAtMs: 5, "key"u8);
        var block = ByteString.CopyFrom([(byte)indexKey.Length, 0, 0, 0, .. indexKey, 0, 0, 0, 0]);

        restorer.AddChunk(new SnapshotChunk { Index = 1, Terms = { 1, 1 }, RawBlocks = { block }, IsLast = true });

        using var rows = store.State.OpenRows();
        Assert.Empty(rows.Rows());
    }

    private static NodeStore Open(MemoryDisk disk) => NodeStore.Open(new MemoryEngine(disk), "node", new Random(1));

    private static MemoryDisk CreateDisk(string hardState)
    {
        var disk = new MemoryDisk();
        var json = Encoding.UTF8.GetBytes(hardState);
        disk.ApplyAndSync([new DiskChange(DiskChangeKind.Put, ColumnFamily.Meta, "raft"u8.ToArray(), json)]);
        return disk;
    }
}
