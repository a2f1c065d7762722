using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>Tests <c>OBJECT IDLETIME</c> on one store. Which commands count was checked with Redis 8.8.</summary>
public sealed class IdleTimeTests : IDisposable
{
    private readonly CommandHarness _store = new();
    private readonly ManualTimestamps _time = new();
    private readonly IdleTimes _idleTimes;

    public IdleTimeTests()
    {
        _idleTimes = new IdleTimes(_time);
        _store.Store.State.IdleTimes = _idleTimes;
        _store.Run("MSET", "k", "v", "other", "v");
        Wait(seconds: 100);
    }

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData("GET k")]
    [InlineData("MGET k")]
    [InlineData("STRLEN k")]
    [InlineData("TOUCH k")]
    [InlineData("DUMP k")]
    [InlineData("SET k w")]
    [InlineData("EXPIRE k 900")]
    [InlineData("RENAME other k")]
    [InlineData("EVAL \"return redis.call('GET', 'k')\" 0")]
    [InlineData("SET k w NX")]
    [InlineData("SETNX k w")]
    [InlineData("MSETEX 1 k w NX")]
    [InlineData("DELEX k IFEQ w")]
    [InlineData("DELIFEQ k w")]
    [InlineData("EXPIRE k 900 XX")]
    [InlineData("RENAMENX k other")]
    [InlineData("COPY other k")]
    public void A_use_ends_the_idle_time_even_if_it_changes_nothing(string command)
    {
        _store.Run(RedisClient.SplitArguments(command));
        Assert.Equal(":0", GetIdleTime("k"));

        Wait(seconds: 7);

        Assert.Equal(":7", GetIdleTime("k"));
    }

    [Theory]
    [InlineData("EXISTS k")]
    [InlineData("TYPE k")]
    [InlineData("TTL k")]
    [InlineData("MEMORY USAGE k")]
    [InlineData("OBJECT IDLETIME k")]
    [InlineData("SCAN 0 TYPE string")]
    [InlineData("GET other")]
    public void A_key_stays_idle_while_it_is_only_inspected(string command)
    {
        _store.Run(RedisClient.SplitArguments(command));

        Assert.Equal(":100", GetIdleTime("k"));
    }

    [Fact]
    public void The_idle_time_follows_a_key_through_SWAPDB()
    {
        _store.Run("SELECT", "1");
        _store.Run("HSET", "k", "f", "v");
        Wait(seconds: 7);

        _store.Run("SWAPDB", "0", "1");

        Assert.Equal(":107", GetIdleTime("k"));
        _store.Run("SELECT", "0");
        Assert.Equal(":7", GetIdleTime("k"));
    }

    [Fact]
    public void A_missing_key_has_no_idle_time() => Assert.Equal("$-1", GetIdleTime("none"));

    [Fact]
    public void An_estimate_from_another_term_or_slot_map_is_not_used()
    {
        var hash = KeyComparer.HashLong(ns: 0, "k"u8);
        var slots = new SlotMap("map", "shard1", [new(0, 16_383, "shard1")]);
        Assert.Equal(100, _idleTimes.GetIdleSeconds(hash, term: 1, slots: null));
        Assert.Equal(0, _idleTimes.GetIdleSeconds(hash, term: 2, slots: null));
        Assert.Equal(0, _idleTimes.GetIdleSeconds(hash, term: 1, slots));

        _idleTimes.Update(term: 1, slots);
        _time.Advance(TimeSpan.FromSeconds(7));

        Assert.Equal(7, _idleTimes.GetIdleSeconds(hash, term: 1, slots));
        var movedBack = slots with { Ranges = [new(0, 16_383, "shard1", Epoch: 3)] };
        Assert.Equal(0, _idleTimes.GetIdleSeconds(hash, term: 1, movedBack));
    }

    [Fact]
    public void Reports_are_small_and_busy_keys_do_not_crowd_out_the_others()
    {
        var follower = new IdleTimes(_time);
        var reported = new HashSet<ulong>();
        for (var i = 0; i < 8; i++)
        {
            for (var hash = 0ul; hash < 1 << 20; hash += 32)
            {
                follower.Record(hash);
            }

            var report = follower.TakeReport();
            Assert.Equal(32 << 10, report.Count * sizeof(ulong));
            reported.UnionWith(report);
        }

        Assert.Equal((1 << 20) / 32, reported.Count);
    }

    // The documentation has these numbers.
    [Fact]
    public void Of_a_hundred_thousand_keys_in_use_none_is_idle_and_they_hide_9_percent_of_the_idle_ones()
    {
        const int Count = 100_000;
        var follower = new IdleTimes(_time);
        var used = CreateHashes("used");
        used.ForEach(follower.Record);

        for (var i = 0; i < 8; i++)
        {
            _idleTimes.AddReport(follower.TakeReport());
        }

        Wait(seconds: 7);

        Assert.Equal([7], used.Select(GetIdleSeconds).Distinct());
        Assert.InRange(CreateHashes("idle").Count(hash => GetIdleSeconds(hash) < 107), 0.085 * Count, 0.095 * Count);

        long GetIdleSeconds(ulong hash) => _idleTimes.GetIdleSeconds(hash, term: 1, slots: null);

        static List<ulong> CreateHashes(string prefix) =>
        [
            .. Enumerable.Range(0, Count).Select(i => KeyComparer.HashLong(0, Encoding.ASCII.GetBytes($"{prefix}{i}"))),
        ];
    }

    private string GetIdleTime(string key) => _store.Run("OBJECT", "IDLETIME", key);

    private void Wait(int seconds)
    {
        _idleTimes.Update(term: 1, slots: null);
        _time.Advance(TimeSpan.FromSeconds(seconds));
    }
}
