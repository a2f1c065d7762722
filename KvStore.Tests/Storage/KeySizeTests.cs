using KvStore.Storage;
using KvStore.Tests.Redis;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>Tests that the sizes of databases stay exact, also for data from before format 6.</summary>
public sealed class KeySizeTests
{
    // @ stands for one of a few keys of the type, and # for a number or a value of random length.
    private static readonly string[] Commands =
    [
        "SET s@ #", "SET s@ # PX 50", "APPEND s@ #", "SETRANGE s@ 20000 #", "MSET s@ # s@ #", "DEL s@ h@ l@",
        "HSET h@ f@ # f@ #", "HDEL h@ f@", "HPEXPIRE h@ 50 FIELDS 1 f@", "HINCRBY h@ n 1000", "PEXPIRE h@ 50",
        "RPUSH l@ # # # x", "LPOP l@", "LTRIM l@ 1 -2", "LTRIM l@ 0 0", "LSET l@ 0 #", "LREM l@ 0 x",
        "LINSERT l@ BEFORE x #", "LMOVE l@ l@ LEFT RIGHT", "SADD e@ # m@", "SREM e@ m@", "SPOP e@",
        "SUNIONSTORE e@ e@ e@", "ZADD z@ @ # @ m@", "ZREM z@ m@", "ZPOPMIN z@ 2", "XADD x@ * f #",
        "XADD x@ MAXLEN 2 * f #", "XGROUP CREATE x@ g 0", "XREADGROUP GROUP g c STREAMS x@ >", "SELECT @",
        "RENAME h@ l@", "COPY z@ z@ DB @ REPLACE", "MOVE l@ @", "MOVE s@ @", "SWAPDB @ @",
    ];

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void The_sizes_follow_random_commands_and_survive_a_restart(int seed)
    {
        var random = new Random(seed);
        using var store = new CommandHarness(seed);
        for (var step = 1; step <= 2_000; step++)
        {
            store.Run([.. Commands[random.Next(Commands.Length)].Split(' ').Select(Expand)]);
            store.NowMs += 5;
            if (step % 50 == 0)
            {
                store.AssertSizes();
                store.SweepExpired();
                store.Run(step % 500 == 0 ? "FLUSHDB" : "DBSIZE");
            }
        }

        store.Reopen();
        store.AssertSizes();

        string Expand(string word) =>
            word == "#" ? new string('v', random.Next(200)) : word.Replace("@", $"{random.Next(3)}");
    }

    [Fact]
    public void A_trim_that_rewrites_a_stream_keeps_its_size()
    {
        using var store = new CommandHarness();
        store.ExecuteTransaction(Enumerable.Range(0, 1_200).Select(i => new[] { "XADD", "x", "*", "f", $"{i}" }));
        store.Run("XGROUP", "CREATE", "x", "g", "0");

        Assert.Equal(":1190", store.Run("XTRIM", "x", "MAXLEN", "10"));

        store.AssertSizes();
    }

    [Fact]
    public void A_store_of_format_5_is_measured_while_it_is_written_and_a_collection_when_it_changes()
    {
        var disk = new MemoryDisk();
        using (var old = new CommandHarness(disk: disk, format: FormatVersions.Oldest))
        {
            old.Run("SET", "string", new string('v', 1_000));
            old.Run("RPUSH", "list", new string('v', 5_000));
            old.Reopen();
        }

        using (var engine = new MemoryEngine(disk))
        using (var batch = engine.CreateBatch())
        {
            batch.Delete(ColumnFamily.Meta, MetaRow.SizesKey);
            engine.Commit(batch, sync: true);
        }

        using var store = new CommandHarness(disk: disk);
        var measure = store.Store.State.ContinueSizeMeasurement()!;
        store.Run("APPEND", "string", "applied");
        store.CountRows();
        measure();
        store.Run("APPEND", "string", "later");
        Assert.Null(store.Store.State.ContinueSizeMeasurement());
        store.AssertSizes();
        Assert.InRange(store.Store.State.GetTotals([0]).SizeBytes, 1_000, 1_200);
        Assert.Matches(@"^:5[01]\d\d$", store.Run("MEMORY", "USAGE", "list"));

        store.Run("RPUSH", "list", "v");

        store.AssertSizes();
        Assert.InRange(store.Store.State.GetTotals([0]).SizeBytes, 6_000, 6_400);
    }

    [Fact]
    public void An_old_entry_that_replaces_keys_of_two_databases_needs_a_measurement_even_after_a_restart()
    {
        using var store = new CommandHarness();
        string[][] writes = [["SET", "k", "a long value"], ["SELECT", "1"], ["SET", "k", "another"], ["SELECT", "0"]];
        store.ExecuteTransaction(writes);
        store.DiscardsWrites = true;
        store.ExecuteTransaction(writes);
        store.LastEntry!.ReplacedSizes = Google.Protobuf.ByteString.Empty;

        store.Append(store.LastEntry);
        store.Reopen();

        store.Store.State.ContinueSizeMeasurement()!();
        Assert.Null(store.Store.State.ContinueSizeMeasurement());
        store.Reopen();
        Assert.Null(store.Store.State.ContinueSizeMeasurement());
        store.AssertSizes();
    }
}
