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

    [Theory]
    [InlineData("EXPIRE string 100", 20_000)]
    [InlineData("RENAME list other", 5_000)]
    [InlineData("COPY list copy", 5_000)]
    [InlineData("COPY string copy", 20_000)]
    public void A_value_of_format_5_is_measured_by_commands_that_keep_its_content(string command, int valueBytes)
    {
        using var store = Upgrade(["SET", "string", new('v', 20_000)], ["RPUSH", "list", new('v', 5_000)]);

        store.Run(command.Split(' '));

        store.AssertSizes();
        Assert.InRange(store.Store.State.GetTotals([0]).SizeBytes, valueBytes, valueBytes + 400);
    }

    [Fact]
    public void An_estimate_that_is_too_high_is_corrected_as_the_collection_shrinks()
    {
        var large = Enumerable.Repeat(new string('v', 10_000), 16);
        using var store = Upgrade(["RPUSH", "list", .. large, .. Enumerable.Repeat("v", 984)]);
        store.Run("LPOP", "list");
        Assert.InRange(store.Store.State.GetTotals([0]).SizeBytes, 9_000_000, 11_000_000);

        store.Run(["RPUSH", "list", .. Enumerable.Repeat("v", 100)]);
        Assert.InRange(store.Store.State.GetTotals([0]).SizeBytes, 9_000_000, 10_100_000);
        store.Run("LPOP", "list", "600");

        store.AssertSizes();
    }

    [Fact]
    public void Without_a_limit_a_large_trim_estimates_what_remains()
    {
        using var store = new CommandHarness();
        for (var i = 0; i < 60; i++)
        {
            store.Run("RPUSH", "list", new string('v', i < 17 ? 1 << 20 : 1));
        }

        store.Run("LTRIM", "list", "19", "-1");
        Assert.InRange(store.Store.State.GetTotals([0]).SizeBytes, 41, 3_000);
        store.Run("LPOP", "list", "21");

        store.AssertSizes();
    }

    [Fact]
    public void Under_a_limit_a_large_trim_keeps_the_size_exact()
    {
        using var store = new CommandHarness();
        store.Write(txn => txn.SetEviction([(new EvictionParameter(null, IsPolicy: false), "1gb")]));
        for (var i = 0; i < 130; i++)
        {
            store.Run("RPUSH", "list", new string('v', i < 64 && i % 2 == 1 ? 1 << 20 : 1));
        }

        store.Run("LTRIM", "list", "64", "-1");

        store.AssertSizes();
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

    private static CommandHarness Upgrade(params string[][] commands)
    {
        var disk = new MemoryDisk();
        using (var old = new CommandHarness(disk: disk, format: FormatVersions.Oldest))
        {
            Array.ForEach(commands, command => old.Run(command));
            old.Reopen();
        }

        return new CommandHarness(disk: disk);
    }
}
