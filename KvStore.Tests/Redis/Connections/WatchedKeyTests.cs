using KvStore.Node.Redis;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Redis;

/// <summary>Tests which changes to a key between <c>WATCH</c> and <c>EXEC</c> abort the transaction.</summary>
public sealed class WatchedKeyTests : IDisposable
{
    private readonly CommandHarness _store = new();

    public void Dispose() => _store.Dispose();

    [Fact]
    public void Sweeping_a_key_that_had_already_expired_is_not_a_change()
    {
        _store.Run("SET", "k", "v", "PX", "10");
        _store.NowMs += 20;
        var watched = Watch();

        _store.SweepExpired();

        Assert.Equal(0, _store.CountRows());
        Assert.False(HasChanged(watched));
    }

    [Theory]
    [InlineData("SET k v", "DEL k")]
    [InlineData("SET k v", "FLUSHALL")]
    [InlineData("SET k v", "FLUSHDB")]
    [InlineData("SET k v PX 10")]
    public void Creating_and_deleting_a_key_is_a_change(params string[] commands)
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        var watched = new WatchedKey(new(Database: 0, "k"u8.ToArray()));
        watched.Capture(store.BeginTransaction());

        Array.ForEach(commands, command => store.Run(command.Split(' ')));
        store.NowMs += 20;
        Assert.True(watched.HasChanged(store.BeginTransaction()));

        store.SweepExpired();
        store.CountRows(); // Applies the log.
        Assert.True(watched.HasChanged(store.BeginTransaction()));
    }

    [Fact]
    public void Creating_other_keys_is_not_a_change()
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        var watched = Enumerable.Range(0, 1_000)
            .Select(i => new WatchedKey(new(Database: 0, Encoding.UTF8.GetBytes($"missing{i}"))))
            .ToList();
        watched.ForEach(key => key.Capture(store.BeginTransaction()));

        store.Run(["MSET", .. Enumerable.Range(0, 20_000).SelectMany(i => (string[])[$"other{i}", "v"])]);

        Assert.Equal(20_000, store.CountRows());
        Assert.DoesNotContain(watched, key => key.HasChanged(store.BeginTransaction()));
    }

    [Fact]
    public void The_expiry_of_a_hash_field_is_a_change_before_and_after_the_sweep()
    {
        _store.Run("HSET", "k", "expiring", "1", "lasting", "2");
        _store.Run("HPEXPIRE", "k", "10", "FIELDS", "1", "expiring");
        var watched = Watch();
        Assert.False(HasChanged(watched));

        _store.NowMs += 20;
        Assert.True(HasChanged(watched));

        _store.SweepExpired();
        Assert.True(HasChanged(watched));
    }

    [Fact]
    public void A_creation_that_was_truncated_before_the_watch_is_not_a_change()
    {
        using var store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", new Random(1));
        var write = Begin();
        write.Put("k"u8.ToArray(), "v"u8.ToArray());
        write.CreateEntry();
        write.Entry!.SetPosition(term: 1, index: 1);
        store.State.Add(write.Entry);
        store.State.Truncate(lastIndex: 0);

        var watched = new WatchedKey(new(Database: 0, "k"u8.ToArray()));
        watched.Capture(Begin());

        Assert.False(watched.HasChanged(Begin()));

        Transaction Begin()
        {
            var txn = new Transaction(store.State.LogTail);
            txn.Begin(nowMs: 1);
            return txn;
        }
    }

    private WatchedKey Watch()
    {
        var watched = new WatchedKey(new(Database: 0, "k"u8.ToArray()));
        watched.Capture(_store.BeginTransaction());
        return watched;
    }

    private bool HasChanged(WatchedKey watched) => watched.HasChanged(_store.BeginTransaction());
}
