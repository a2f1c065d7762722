using Google.Protobuf;
using KvStore.Storage;
using KvStore.Tests.Raft;
using KvStore.Tests.Redis;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>What a build before commit e7e60940 has written is refused unchanged, or read correctly.</summary>
public sealed class OlderFormatTests
{
    // Each line has a command and the log entry that it became in format 0. The entries do not say what they replace,
    // hashes and sets have no order, the HyperLogLog has its own encoding and hash, and the group has no indexes.
    private static readonly string EntriesPath = Repository.GetPath("KvStore.Tests", "Storage", "format-0-entries.txt");

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void The_rows_of_format_0_are_read_and_modified_except_for_a_HyperLogLog(int seed)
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
            PFADD estimate d → -WRONGTYPE Key is not a valid HyperLogLog string value.
            PFCOUNT estimate → -WRONGTYPE Key is not a valid HyperLogLog string value.
            XPENDING stream g → *4 :1 $3 1-1 $3 1-1 *1 *2 $1 c $1 1
            XACK stream g 1-1 → :1
            XRANGE stream - + → *1 *2 $3 1-1 *2 $1 f $1 v
            DEL text hash set list scores estimate stream deleted → :7
            """;
        using var store = new CommandHarness(seed);
        foreach (var entry in ReadEntries())
        {
            // Only the rows stay as they were, as they do in a snapshot. Each has the fields of an inline mutation.
            var rows = entry.OldMutations.Select(encoded => Entry.Parser.ParseFrom(encoded).GetRow(0)).ToList();
            if (rows.Count > 0)
            {
                entry.PackedRows = RowBlock.Pack(rows);
            }

            entry.OldMutations.Clear();
            store.Append(entry.WithReplaced(store.Store));
        }

        store.Reopen();

        foreach (var (command, expected) in ReplyTable.Parse(Table))
        {
            Assert.Equal($"{command} → {expected}", $"{command} → {store.Run(command.Split(' '))}");
        }

        Assert.Equal(0, store.CountRows());
    }

    [Theory]
    [InlineData("""{"Term":2,"ClusterId":"c","Format":4}""")]
    [InlineData("""{"Terms":[{"Term":1,"FirstIndex":1}],"Term":1,"ClusterId":"c"}""")]
    public void A_store_of_an_older_format_is_refused(string hardState) => AssertIsRefused(CreateDisk(hardState));

    [Fact]
    public void A_store_without_key_counts_is_refused()
    {
        var disk = CreateDiskWithOneWrite(isApplied: true);
        disk.ApplyAndSync([new DiskChange(DiskChangeKind.Delete, ColumnFamily.Meta, "counts"u8.ToArray(), [])]);

        AssertIsRefused(disk);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_store_whose_log_has_an_older_entry_is_refused(bool isApplied)
    {
        Assert.Contains(ReadEntries(), entry => entry.OldMutations.Count > 0);
        Assert.All(ReadEntries(), entry =>
        {
            // Later builds said what an entry replaces, but still listed its mutations.
            entry.Replaced = entry.OldMutations.Count > 0 ? KeySummary.Missing.Encode() : ByteString.Empty;
            entry.SetPosition(term: 1, index: 1);
            var disk = CreateDiskWithOneWrite(isApplied);
            var (logKey, _) = disk[ColumnFamily.Log][0];
            var batch = new EntryBatch { Entries = { entry } }.ToByteArray();
            disk.ApplyAndSync([new DiskChange(DiskChangeKind.Put, ColumnFamily.Log, logKey, batch)]);

            AssertIsRefused(disk);
        });
    }

    [Fact]
    public void An_older_entry_from_a_leader_or_a_backup_is_refused()
    {
        using var store = Open(new MemoryDisk());
        Assert.All(ReadEntries(), entry =>
        {
            entry.SetPosition(term: 1, index: 1);
            var batch = new EntryBatch { Entries = { entry } }.ToByteString();

            Assert.Throws<DataTooOldException>(() => store.State.Add(new LogSlice(1, 1, batch)));
            Assert.Throws<DataTooOldException>(
                () => BackupValidator.ReadEntries(batch.ToByteArray(), FormatVersions.Oldest));
        });
    }

    [Fact]
    public void A_snapshot_with_rows_in_the_old_layout_is_not_taken_for_an_empty_one()
    {
        using var store = Open(new MemoryDisk());
        var chunk = new SnapshotChunk { Index = 1, OldRows = { ByteString.CopyFromUtf8("row") }, IsLast = true };

        Assert.Throws<DataTooOldException>(() => store.Snapshots.AddChunk(chunk));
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

    private static IEnumerable<Entry> ReadEntries() =>
        File.ReadLines(EntriesPath).Select(line => Entry.Parser.ParseFrom(Convert.FromHexString(line.Split(" | ")[1])));

    private static void AssertIsRefused(MemoryDisk disk)
    {
        var before = Describe();

        Assert.Throws<DataTooOldException>(() => Open(disk));

        Assert.Equal(before, Describe());

        List<string> Describe() =>
        [
            .. from family in Enum.GetValues<ColumnFamily>()
               from i in Enumerable.Range(0, disk[family].Count)
               select $"{family} {Convert.ToHexString([.. disk[family][i].Key, .. disk[family][i].Value])}",
        ];
    }

    private static MemoryDisk CreateDiskWithOneWrite(bool isApplied)
    {
        var disk = new MemoryDisk();
        using var store = Open(disk);
        var entry = new Entry { Index = 1, Term = 1, Key = ByteString.CopyFromUtf8("key") }.WithReplaced(store);
        store.State.Add(entry);
        store.Log.Append(new LogSlice(1, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
        store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        store.State.MakeVisible(1);
        store.State.Apply(isApplied ? 1 : 0, maxEntries: 1);
        return disk;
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
