using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Redis;

/// <summary>Numbered databases and keys of any bytes, and how they are stored.</summary>
public sealed class DatabaseTests
{
    private static readonly byte[][] UnusualKeys =
    [
        [],
        [0],
        [0, 0, 0, 0, 0x3B, 0x9A, 0xCA, 0x00],
        [.. "/docs"u8, 0],
        [.. "fuzzy"u8, 0x8B],
        [0xF4],
        [0xF5],
        [0xF5, 0],
        [0xF6, 0, 0, 0, 1],
        [0xF6, 0, 0, 0, 1, 0xFF],
        DatabaseCatalog.RowKey,
        [0xFF],
        [0xFF, 0xFF],
        [.. Enumerable.Repeat((byte)'k', 1_100)],
        [.. Enumerable.Repeat((byte)0xFF, Limits.MaxKeyBytes)],
    ];

    public static TheoryData<string, string> ReplyTables => new()
    {
        {
            "SELECT",
            """
            SET k zero → +OK
            SELECT 15 → +OK
            GET k → $-1
            RANDOMKEY → $-1
            HSET k f fifteen → :1
            SET other 1 → +OK
            DBSIZE → :2
            KEYS k* → *1 $1 k
            SCAN 0 MATCH o* → *2 $1 0 *1 $5 other
            SELECT 16 → -ERR DB index is out of range
            SELECT -1 → -ERR DB index is out of range
            SELECT one → -ERR value is not an integer or out of range
            TYPE k → +hash
            SELECT 0 → +OK
            KEYS * → *1 $1 k
            RANDOMKEY → $1 k
            EVAL "redis.call('select', 15) return redis.call('hget', 'k', 'f')" 0 → $7 fifteen
            GET k → $4 zero
            """
        },
        {
            "MOVE and COPY",
            """
            HSET h a 1 b 2 → :2
            HEXPIRE h 100 FIELDS 1 a → *1 :1
            EXPIRE h 200 → :1
            MOVE h 0 → -ERR source and destination objects are the same
            MOVE h 16 → -ERR DB index is out of range
            MOVE missing 1 → :0
            COPY h h DB 2 → :1
            COPY h h DB 2 → :0
            COPY h h DB 2 REPLACE → :1
            MOVE h 2 → :0
            MOVE h 1 → :1
            EXISTS h → :0
            SELECT 1 → +OK
            TTL h → :200
            HTTL h FIELDS 2 a b → *2 :100 :-1
            HDEL h b → :1
            SELECT 2 → +OK
            HTTL h FIELDS 2 a b → *2 :100 :-1
            COPY h h → -ERR source and destination objects are the same
            """
        },
        {
            "SWAPDB and FLUSHDB",
            """
            RPUSH k a b → :2
            SELECT 1 → +OK
            MSET k one x one → +OK
            SWAPDB 0 1 → +OK
            LRANGE k 0 -1 → *2 $1 a $1 b
            DBSIZE → :1
            SWAPDB 1 1 → +OK
            SWAPDB 0 16 → -ERR DB index is out of range
            SWAPDB a 1 → -ERR invalid first DB index
            SWAPDB 1 b → -ERR invalid second DB index
            FLUSHDB → +OK
            KEYS * → *0
            RPUSH k c → :1
            SELECT 0 → +OK
            MGET k x → *2 $3 one $3 one
            FLUSHDB ASYNC → +OK
            DBSIZE → :0
            SWAPDB 1 0 → +OK
            LRANGE k 0 -1 → *1 $1 c
            SELECT 5 → +OK
            FLUSHDB → +OK
            SELECT 0 → +OK
            DBSIZE → :1
            SELECT 5 → +OK
            FLUSHALL → +OK
            SELECT 0 → +OK
            DBSIZE → :0
            """
        },
        {
            "the empty key",
            """
            SET "" x → +OK
            GET "" → $1 x
            RENAME "" k → +OK
            RPUSH l 2 1 → :2
            SORT l STORE "" → :2
            LRANGE "" 0 -1 → *2 $1 1 $1 2
            DEL k l → :2
            RANDOMKEY → $0
            DEL "" → :1
            XGROUP CREATE "" "" 0 MKSTREAM → +OK
            XREADGROUP GROUP "" "" STREAMS "" > → *-1
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public void Replies_match_Redis(string subject, string table) => CommandHarness.AssertReplies(subject, table);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void No_two_keys_share_a_row_whatever_their_bytes_and_databases(int seed)
    {
        using var store = new CommandHarness(seed);
        int[] databases = [0, 1, 15];
        foreach (var database in databases)
        {
            store.Database = database;
            foreach (var (i, key) in UnusualKeys.Index())
            {
                store.Execute("RPUSH"u8.ToArray(), key, Encoding.UTF8.GetBytes($"{database}/{i}"));
                store.Execute("EXPIRE"u8.ToArray(), key, Encoding.UTF8.GetBytes($"{database + 1}"));
            }
        }

        store.Reopen();

        foreach (var database in databases)
        {
            store.Database = database;
            Assert.Equal($":{UnusualKeys.Length}", store.Run("DBSIZE"));
            Assert.Equal(UnusualKeys.Select(key => Convert.ToHexString(key)).Order(), ScanAll(store).Order());
            foreach (var (i, key) in UnusualKeys.Index())
            {
                var element = store.Execute("LINDEX"u8.ToArray(), key, "-1"u8.ToArray());
                Assert.Equal($"{database}/{i}", Encoding.UTF8.GetString(element.Text.Span));
            }
        }

        store.NowMs += 2_000;
        Assert.Contains($"db15:keys={UnusualKeys.Length},", store.Run("INFO", "keyspace"), StringComparison.Ordinal);
        Assert.DoesNotContain("db1:", store.Run("INFO", "keyspace"), StringComparison.Ordinal);
        SweepAll(store);
        Assert.Equal(2 * UnusualKeys.Length, store.CountRows());
    }

    [Fact]
    public void The_error_for_a_long_key_names_the_limit_and_the_size()
    {
        using var store = new CommandHarness();

        Assert.Equal(
            "-ERR a key can have at most 65536 bytes, but this one has 65537",
            store.Run("SET", new string('k', 65_537), "v"));
    }

    [Fact]
    public void FLUSHDB_logs_one_row_and_the_sweep_reclaims_the_keys()
    {
        using var store = new CommandHarness();
        store.Run("SET", "kept", "v");
        store.Database = 1;
        for (var i = 0; i < 1_500; i++)
        {
            store.Run("SADD", $"s{i}", "a", "b");
        }

        store.Run("FLUSHDB");

        Assert.Single(store.Changes);
        store.Run("SADD", "s1", "new");
        store.Reopen();
        SweepAll(store);
        Assert.Equal("*1 $3 new", store.Run("SMEMBERS", "s1"));
        Assert.Equal(5, store.CountRows()); // The string, the set and its two member rows, and the catalog.
    }

    [Fact]
    public void A_sweep_of_many_long_keys_stays_within_the_limit_of_a_transaction()
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        for (var i = 0; i < 40; i++)
        {
            store.Run("SET", $"{i}".PadRight(Limits.MaxKeyBytes), "v", "PX", "1");
        }

        store.NowMs++;

        Assert.True(store.SweepExpired());
        Assert.InRange(store.CountRows(), 20, 39);
        SweepAll(store);
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void A_transaction_sees_its_own_swap_and_flush()
    {
        using var store = new CommandHarness();
        store.Run("SET", "k", "zero");
        string[] commands = ["SELECT 1", "SADD k one", "SWAPDB 0 1", "GET k", "FLUSHDB", "SET new 1", "DBSIZE"];

        var reply = store.ExecuteTransaction(commands.Select(RedisClient.SplitArguments));

        Assert.Equal(["OK", "OK", "zero", "OK", "OK"], reply.AsStrings().Where(text => text.Length > 0));
        Assert.Equal(1, reply.Items![^1].Number);
        Assert.Equal("*1 $3 new", store.Run("KEYS", "*"));
        store.Database = 0;
        Assert.Equal("*1 $3 one", store.Run("SMEMBERS", "k"));
    }

    [Fact]
    public void A_swap_invalidates_the_transactions_that_began_before_it()
    {
        using var store = new CommandHarness();
        var txn = store.Prepare("SET", "k", "v");
        Assert.True(txn.Validate(store.NowMs) && txn.IsConsistent);

        store.Run("SWAPDB", "0", "1");

        Assert.False(txn.Validate(store.NowMs) || txn.IsConsistent);
    }

    [Fact]
    public void A_read_is_no_older_than_the_swap_that_brought_its_key()
    {
        using var store = new CommandHarness();
        store.Run("SET", "k", "v");
        store.Run("SWAPDB", "0", "1");
        var swap = new LogPosition(store.LastEntry!.Term, store.LastEntry.Index);
        store.Database = 1;

        Assert.Equal(swap, store.Prepare("GET", "k").ReadPosition);
        store.Reopen();
        Assert.Equal(swap, store.Prepare("GET", "k").ReadPosition);
    }

    [Fact]
    public void Writes_that_become_visible_out_of_order_stay_on_their_side_of_a_swap()
    {
        using var store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "follower1", new Random(1));
        store.Commit(new HardState(Format: FormatVersions.Latest) { Terms = [new TermStart(1, 1)] });
        Append(txn => txn.Put("earlier"u8.ToArray(), "v"u8.ToArray()));
        Append(txn => txn.SwapDatabases(0, 1));
        Append(txn => txn.SwapDatabases(0, 2));
        Append(txn => txn.Put("k"u8.ToArray(), "v"u8.ToArray()));
        Assert.Same(DatabaseCatalog.Initial, store.State.Visible.Catalog);

        store.State.MakeVisible(4);
        store.State.MakeVisible(2);

        var read = new Transaction(store.State.Visible);
        read.Begin(nowMs: 1);
        Assert.NotNull(read.Read("k"u8).Value);
        Assert.Equal(3, read.Catalog.Index);
        read.Select(1);
        Assert.NotNull(read.Read("earlier"u8).Value);

        void Append(Action<Transaction> write)
        {
            var txn = new Transaction(store.State.LogTail);
            txn.Begin(nowMs: 1);
            write(txn);
            txn.CreateEntry();
            txn.Entry!.SetPosition(term: 1, store.State.LastIndex + 1);
            store.State.Add(txn.Entry);
        }
    }

    private static void SweepAll(CommandHarness store)
    {
        for (var sweeps = 1; store.SweepExpired(); sweeps++)
        {
            Assert.True(sweeps < 100, "The sweep makes no progress.");
        }
    }

    private static List<string> ScanAll(CommandHarness store)
    {
        var keys = new List<string>();
        var cursor = "0";
        do
        {
            var page = store.Execute("SCAN", cursor, "COUNT", "1").Items!;
            cursor = Encoding.UTF8.GetString(page[0].Text.Span);
            keys.AddRange(page[1].Items!.Select(key => Convert.ToHexString(key.Text.Span)));
        }
        while (cursor != "0");
        return keys;
    }
}
