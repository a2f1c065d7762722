using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>Lookups in a set that is several times as large as the cache.</summary>
public sealed class ElementLookupTests : IDisposable
{
    private const int MemberCount = 20_000;

    private static readonly byte[] Key = [.. "set"u8];

    private readonly NodeStore _store;

    public ElementLookupTests()
    {
        _store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "node", new Random(1), cacheBytes: 256 << 10);
        _store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        AddMembers(first: 0);
    }

    public void Dispose() => _store.Dispose();

    [Fact]
    public void Scattered_lookups_read_few_rows_each()
    {
        var random = new Random(1);
        var before = _store.State.CacheUsage;
        foreach (var number in Enumerable.Range(0, 5_000).Select(_ => random.Next(MemberCount + 100)))
        {
            Assert.Equal(number < MemberCount, Contains(Begin(), number));
        }

        var after = _store.State.CacheUsage;
        Assert.InRange(after.Misses - before.Misses, 2_500, 6_000);
        Assert.InRange((after.RowsLoaded - before.RowsLoaded) / (after.Misses - before.Misses), 1, 12);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(3)]
    [InlineData(7)]
    public void A_popular_member_is_cached_whatever_is_missed_between_its_lookups(int missesBetween)
    {
        var otherCount = 0;
        for (var number = 0; number < MemberCount / 2; number += 1_000)
        {
            var wasCached = false;
            for (var round = 0; round < 30 && !wasCached; round++)
            {
                var misses = _store.State.CacheUsage.Misses;
                Assert.True(Contains(Begin(), number));
                wasCached = _store.State.CacheUsage.Misses == misses;
                for (var i = 0; i < missesBetween; i++)
                {
                    Assert.Null(Begin().Read(GetMember(otherCount++).AsSpan()).Value);
                }
            }

            Assert.True(wasCached);
        }
    }

    [Fact]
    public void A_lookup_that_needs_the_disk_misleads_its_handler_once_at_most_and_spoils_the_run()
    {
        var continuedCount = 0;
        for (var number = 0; number < MemberCount; number += 97)
        {
            var txn = Begin();
            txn.ContinuesAfterCacheMiss = true;
            var set = RedisSet.Find(txn, Key)!;
            txn.Budget.IsCacheOnly = true;

            if (TryContains(set, number, Interruption.NeedsDisk) == false)
            {
                continuedCount++;
                Assert.False(txn.IsConsistent);
                Assert.Null(TryContains(set, number, Interruption.NeedsDisk));
            }

            Assert.True(Contains(Begin(), number));
        }

        Assert.InRange(continuedCount, 20, MemberCount);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_lookup_does_not_see_a_removal_that_reaches_the_disk_after_the_key_was_read(bool isPinned)
    {
        var results = new List<bool?>();
        for (var number = 0; number < MemberCount; number += 97)
        {
            using var pinned = isPinned ? _store.State.LogTail.Pin() : null;
            var set = Open(pinned);
            Write(written => Assert.True(written.Remove(GetMember(number))));

            results.Add(TryContains(set, number, Interruption.Conflict));
        }

        Assert.DoesNotContain(false, results);
        Assert.Equal(!isPinned, results.Contains(null));
    }

    [Fact]
    public void A_lookup_does_not_see_a_flush_that_reaches_the_disk_after_the_key_was_read()
    {
        var set = Open(pinned: null);
        var flush = Begin();
        flush.DeleteAll();
        _store.Apply(flush);
        AddMembers(first: MemberCount); // This fills the cache again.

        var results = Enumerable.Range(0, 200).Select(i => TryContains(set, i * 97, Interruption.Conflict)).ToList();

        Assert.DoesNotContain(false, results);
        Assert.Contains(null, results);
    }

    // Returns null if the lookup is interrupted for the reason.
    private static bool? TryContains(RedisSet set, int number, Interruption reason)
    {
        try
        {
            return set.Contains(GetMember(number));
        }
        catch (ExecutionInterruptedException e) when (e.Reason == reason)
        {
            return null;
        }
    }

    // Their rows have keys of both an even and an odd length, of which MemoryEngine has only one kind in memory.
    private static byte[] GetMember(int number) =>
        Encoding.ASCII.GetBytes($"member:{number:D8}{(number % 2 == 0 ? "" : "+")}");

    private static bool Contains(Transaction txn, int number) => RedisSet.Find(txn, Key)!.Contains(GetMember(number));

    private Transaction Begin(PinnedState? pinned = null)
    {
        var txn = new Transaction(_store.State.LogTail);
        txn.BeginAt(nowUs: 1_000, pinned);
        return txn;
    }

    // The first lookup takes the snapshot of the tree.
    private RedisSet Open(PinnedState? pinned)
    {
        var set = RedisSet.Find(Begin(pinned), Key)!;
        Assert.False(set.Contains("absent"u8));
        return set;
    }

    private void AddMembers(int first)
    {
        foreach (var batch in Enumerable.Range(first, MemberCount).Chunk(1_000))
        {
            Write(set => Array.ForEach(batch, number => set.Add(GetMember(number))));
        }
    }

    private void Write(Action<RedisSet> change)
    {
        var txn = Begin();
        change(RedisSet.FindOrCreate(txn, Key));
        _store.Apply(txn);
    }
}
