using System.Buffers;
using KvStore.Commands;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Tests.Simulation;
using KvStore.Tests.Storage;

namespace KvStore.Tests.Redis;

/// <summary>Tests the commands that count, list, sample or delete all keys, without a cluster.</summary>
public sealed class KeyspaceTests
{
    [Fact]
    public void Keys_that_have_expired_are_left_out_before_they_are_deleted()
    {
        using var store = new CommandHarness();
        store.Run("SET", "live", "v");
        store.Run("SET", "expired", "v", "PX", "10");
        store.Run("HSET", "hash", "a", "1");
        store.Run("HPEXPIRE", "hash", "10", "FIELDS", "1", "a");
        Assert.Equal(":3", store.Run("DBSIZE"));

        store.NowMs += 10;

        Assert.Equal(":1", store.Run("DBSIZE"));
        Assert.Equal("*1 $4 live", store.Run("KEYS", "*"));
        Assert.Equal("*2 $1 0 *1 $4 live", store.Run("SCAN", "0"));
        Assert.All(Enumerable.Range(0, 20), _ => Assert.Equal("$4 live", store.Run("RANDOMKEY")));
        store.Run("DEL", "live");
        Assert.Equal("$-1", store.Run("RANDOMKEY"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_view_leaves_out_a_hash_once_all_of_its_fields_have_expired(bool isApplied)
    {
        using var store = new CommandHarness();
        store.Run("HSETEX", "a", "PX", "10", "FIELDS", "2", "x", "1", "y", "1");
        store.Run("HSETEX", "b", "PX", "10", "FIELDS", "1", "x", "1");
        store.Run("HSETEX", "b", "PX", "11", "FIELDS", "1", "y", "1");
        store.Run("SET", "c", "v");
        if (isApplied)
        {
            store.Reopen();
        }

        store.NowMs += 10;

        using var view = store.OpenView();
        Assert.Equal(["b", "c"], view.Rows(withStrings: false).Select(row => Encoding.UTF8.GetString(row.Key.Span)));
    }

    [Fact]
    public void A_script_sees_its_own_writes_and_its_own_flush() => CommandHarness.AssertReplies("scripts", """
        MSET a 1 b 2 → +OK
        EVAL "redis.call('SET','c',3) redis.call('DEL','a') return redis.call('KEYS','*')" 0 → *2 $1 b $1 c
        EVAL "redis.call('SET','d',4) return redis.call('DBSIZE')" 0 → :3
        EVAL "redis.call('FLUSHALL') redis.call('SADD','b','x') return redis.call('RANDOMKEY')" 0 → $1 b
        KEYS * → *1 $1 b
        SMEMBERS b → *1 $1 x
        """);

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public void Values_beyond_the_read_limit_can_be_counted_and_deleted()
    {
        using var store = new CommandHarness();
        var keys = Enumerable.Range(0, 135).Select(i => $"k{i}").ToArray();
        var value = new byte[1 << 20];
        Array.ForEach(keys, key => store.Execute("SET"u8.ToArray(), Encoding.UTF8.GetBytes(key), value));

        store.DiscardsWrites = true;
        Assert.Equal(":135", store.Run(["EXISTS", .. keys]));
        Assert.Equal(":135", store.Run(["DEL", .. keys]));
        Assert.StartsWith("*135 ", store.Run("KEYS", "*"), StringComparison.Ordinal);
        store.DiscardsWrites = false;

        Assert.Equal("+OK", store.Run("FLUSHALL"));
        Assert.Equal(":0", store.Run("DBSIZE"));
    }

    [Fact]
    public void A_flush_does_not_name_its_keys()
    {
        using var store = new CommandHarness();
        store.Run("SET", "string", "v", "EX", "100");
        store.Run("HSET", "hash", "a", "1");

        Assert.Equal("+OK", store.Run("FLUSHALL"));

        Assert.True(store.LastEntry!.DeletesAll);
        Assert.Equal(":0", store.Run("DBSIZE"));
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void RANDOMKEY_loads_little_of_a_large_keyspace()
    {
        const int Keys = 100_000;
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        foreach (var batch in Enumerable.Range(0, Keys).Chunk(10_000))
        {
            store.Execute(["MSET", .. batch.SelectMany(i => (string[])[$"user:{i}", "v"])]);
        }

        store.Reopen();

        Assert.StartsWith("user:", store.Execute("RANDOMKEY").ToText(), StringComparison.Ordinal);
        Assert.InRange(store.RowsLoaded, 1, Keys / 5);

        // With all keys in the cache, it needs only a few lookups.
        store.Execute("KEYS", "*");
        Assert.StartsWith("user:", store.Execute("RANDOMKEY").ToText(), StringComparison.Ordinal);
        Assert.InRange(store.RowsRead, 1, 5);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public void Sampling_reaches_every_part_of_a_large_uneven_keyspace()
    {
        string[] outliers = ["a", "user", "user:", "user:5000:profile", "z"];
        using var store = OpenStore();
        var txn = new Transaction(store.State.LogTail);
        txn.Begin(nowMs: 1);
        foreach (var key in Enumerable.Range(0, 11_000).Select(i => $"user:{i}").Concat(outliers))
        {
            txn.Put(Encoding.UTF8.GetBytes(key), "v"u8.ToArray());
        }

        var random = new Random(1);
        var counts = Enumerable.Range(0, 50_000)
            .CountBy(_ => Encoding.UTF8.GetString(KeyspaceSampler.Sample(txn.Keyspace, random)!.Value.Span))
            .ToDictionary();

        Assert.All(outliers, key => Assert.InRange(counts.GetValueOrDefault(key), 1, 500));
        Assert.InRange(counts.Count, 9_000, 11_005);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public void Sampling_a_keyspace_that_is_not_cached_loads_little_of_it_and_reaches_every_part()
    {
        using var store = OpenStore();
        store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        var write = Begin(store);
        foreach (var key in Enumerable.Range(0, 40_000).Select(i => $"{(i < 36_000 ? "user" : "visit")}:{i:D5}"))
        {
            write.Put(Encoding.UTF8.GetBytes(key), "v"u8.ToArray());
        }

        store.Apply(write);
        var random = new Random(1);
        var thousands = new HashSet<string>();
        for (var i = 0; i < 1_000; i++)
        {
            store.State.Cache.KeyTree.Drop(store.State.Cache.Table);
            var loadedBefore = store.State.CacheUsage.RowsLoaded;

            var key = KeyspaceSampler.Sample(Begin(store).Keyspace, random)!.Value;

            Assert.InRange(store.State.CacheUsage.RowsLoaded - loadedBefore, 1, 15_000);
            thousands.Add(Encoding.UTF8.GetString(key.Span[..^3]));
        }

        Assert.Equal(40, thousands.Count);
    }

    [Theory]
    [InlineData("DBSIZE")]
    [InlineData("KEYS *")]
    [InlineData("SCAN 0")]
    [InlineData("RANDOMKEY")]
    [InlineData("INFO keyspace")]
    public void A_new_key_invalidates_a_write_that_has_read_the_keyspace_but_not_a_read(string commandLine)
    {
        using var store = OpenStore();
        var input = new ReadOnlySequence<byte>(RedisClient.Encode(commandLine));
        Assert.True(new RequestReader().TryRead(ref input, out var request));
        var command = (KeyspaceCommand)UnrestrictedCaller.Resolve(request);
        var txn = Begin(store);
        command.ExecuteNested(txn, request);

        var write = Begin(store);
        write.Put("k"u8.ToArray(), "v"u8.ToArray());
        write.CreateEntry();
        write.Entry!.SetPosition(term: 1, index: 1);
        store.State.Add(write.Entry);

        Assert.False(txn.Validate(nowMs: 1));
        Assert.True(txn.IsConsistent);
    }

    [Fact]
    public void INFO_reports_the_keys_with_a_TTL_and_their_average()
    {
        using var store = new CommandHarness();
        store.Run("SET", "a", "v", "PX", "1000");
        store.Run("SET", "b", "v", "PX", "3000");
        store.Run("HSET", "hash", "a", "1");
        store.Run("HPEXPIRE", "hash", "10", "FIELDS", "1", "a");

        Assert.Equal("db0:keys=3,expires=2,avg_ttl=2000,subexpiry=1", store.Execute("INFO", "keyspace").ToText());
    }

    private static NodeStore OpenStore() => NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", new Random(1));

    private static Transaction Begin(NodeStore store)
    {
        var txn = new Transaction(store.State.LogTail) { Caller = UnrestrictedCaller.Instance };
        txn.Begin(nowMs: 1);
        return txn;
    }
}
