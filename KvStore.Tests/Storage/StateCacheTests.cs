using System.Collections.Concurrent;
using Google.Protobuf;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>Checks a <see cref="NodeStore"/> and its cache against a <see cref="StoreModel"/>.</summary>
public sealed class StateCacheTests
{
    private const int SeedCount = 4;

    [Theory]
    [InlineData(1_000)]
    [InlineData(10_000)]
    [InlineData(40_000)]
    [InlineData(NodeStore.DefaultCacheBytes)]
    [Trait(Speed.Trait, Speed.Slow)]
    public void Both_views_agree_with_a_naive_model_throughout_a_random_history(long cacheBytes)
    {
        for (var seed = 0; seed < SeedCount; seed++)
        {
            using var history = new RandomHistory(seed, cacheBytes);
            for (var step = 0; step < 2_000; step++)
            {
                try
                {
                    history.Step();
                }
                catch (Exception e)
                {
                    Assert.Fail($"Seed {seed}, step {step}: {e}");
                }
            }

            Assert.True(history.UnindexedApplyCount > 0);
        }
    }

    [Fact]
    public async Task Concurrent_readers_find_the_rows_that_the_metadata_counts()
    {
        using var folder = new TemporaryFolder();
        using var store = NodeStore.Open(new RocksDbEngine(folder.Path), "node", Random.Shared, cacheBytes: 20_000);
        store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        var states = new ConcurrentDictionary<long, StoreModel> { [0] = StoreModel.Empty };
        var writer = StartThread(() => WriteEntries(store, states));

        await Task.WhenAll(
            writer,
            StartThread(() => ReadUntil(() => writer.IsCompleted, store.State.Visible, states, new Random(1))),
            StartThread(() => ReadUntil(() => writer.IsCompleted, store.State.Visible, states, new Random(2))),
            StartThread(() => ReadUntil(() => writer.IsCompleted, store.State.LogTail, states, new Random(3))));

        Assert.True(store.State.CacheUsage.Evictions > 0);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task Concurrent_readers_miss_no_write_while_a_follower_keeps_dropping_its_index()
    {
        using var folder = new TemporaryFolder();
        using var store = NodeStore.Open(new RocksDbEngine(folder.Path), "node", Random.Shared, cacheBytes: 20_000);
        store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        var states = new ConcurrentDictionary<long, StoreModel> { [0] = StoreModel.Empty };
        var (visibleIndex, unindexedApplyCount) = (0L, 0);
        using var leader = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", Random.Shared);
        var writer = StartThread(() => WriteEntries(leader, states, Follow));

        await Task.WhenAll(writer, StartThread(() => Read(seed: 1)), StartThread(() => Read(seed: 2)));

        Assert.InRange(unindexedApplyCount, 1, int.MaxValue);

        // A reader waits for a few entries, and then comes at any point of the next one.
        void Read(int seed)
        {
            var random = new Random(seed);
            while (!writer.IsCompleted)
            {
                var awaitedIndex = Volatile.Read(ref visibleIndex) + random.Next(12);
                SpinWait.SpinUntil(() => Volatile.Read(ref visibleIndex) >= awaitedIndex || writer.IsCompleted);
                var expectedIndex = Volatile.Read(ref visibleIndex);
                Assert.InRange(store.State.Cache.Entries.VisibleIndex, expectedIndex, long.MaxValue);
                var remainingReads = 3;
                ReadUntil(() => remainingReads-- == 0, store.State.Visible, states, random);
            }
        }

        void Follow(LogSlice slice)
        {
            store.State.TryStopIndexing();
            store.State.Add(slice);
            store.Log.Append(slice);
            store.Commit(hardState: null);
            store.State.MakeVisible(slice.LastIndex);
            Volatile.Write(ref visibleIndex, slice.LastIndex);
            if (slice.LastIndex % 3 == 0)
            {
                store.State.TryStopIndexing();
                store.State.BeginApply(slice.LastIndex, maxEntries: 10, out _)();
                store.State.EndApply();
                unindexedApplyCount += store.State.HasEntriesInCache ? 0 : 1;
            }
        }
    }

    [Fact]
    public async Task The_log_tail_shows_no_key_before_the_elements_of_the_same_entry()
    {
        using var store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "node", Random.Shared);
        var key = "a set"u8.ToArray();
        var writer = StartThread(() =>
        {
            for (var index = 1; index <= 20; index++)
            {
                var txn = new Transaction(store.State.LogTail);
                txn.Begin(nowMs: 1);
                RedisSet.FindOrCreate(txn, key).Add(BitConverter.GetBytes(index));
                txn.SaveCollections();

                // Adding these keys takes long enough for the reader to see the entry half added.
                for (var i = 0; i < 5_000; i++)
                {
                    txn.Put(StoreModel.ToBytes($"k{i}"), key);
                }

                txn.CreateEntry();
                txn.Entry!.SetPosition(term: 1, index);
                store.State.Add(txn.Entry);
            }
        });

        await Task.WhenAll(writer, StartThread(() =>
        {
            var txn = new Transaction(store.State.LogTail);
            while (!writer.IsCompleted)
            {
                txn.Begin(nowMs: 1);
                var set = RedisSet.Find(txn, key);
                Assert.Equal(set?.Count, set?.Enumerate().LongCount());
            }
        }));
    }

    private static Task StartThread(Action action) =>
        Task.Factory.StartNew(action, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    private static void WriteEntries(
        NodeStore store, ConcurrentDictionary<long, StoreModel> states, Action<LogSlice>? replicate = null)
    {
        var random = new Random(0);
        while (store.State.LastIndex < 2_000)
        {
            var txn = new Transaction(store.State.LogTail);
            txn.Begin(nowMs: 1);
            var index = store.State.LastIndex + 1;
            states[index] = states[index - 1].ExecuteRandom(txn, random);
            txn.CreateEntry();
            if (txn.Entry is { } entry)
            {
                entry.SetPosition(term: 1, index);
                replicate?.Invoke(new LogSlice(index, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
                store.State.Add(entry); // The log on disk plays no part in reads.
                store.State.MakeVisible(index);
                if (random.Next(4) == 0)
                {
                    store.State.Apply(index, maxEntries: random.Next(1, 10));
                }
            }
        }
    }

    private static void ReadUntil(
        Func<bool> isDone, KeySource source, ConcurrentDictionary<long, StoreModel> states, Random random)
    {
        var txn = new Transaction(source);
        while (!isDone())
        {
            txn.Begin(nowMs: 1);
            try
            {
                var key = StoreModel.PickKey(random);
                var read = txn.Read(KeyName.Select(txn, key));
                if (read.Value is not null && txn.IsConsistent)
                {
                    StoreModel.AssertValue(txn, read, states[txn.ReadPosition.Index].Find(key, txn.NowMs), random);
                }

                if (read.Type == DataType.Set)
                {
                    var collection = StoredCollection.Open(txn, key: default, read);
                    Assert.Equal(collection.Count, collection.Rows.Scan(KeyRange.All).LongCount());
                }

                txn.Begin(nowMs: 1);
                var keyCount = txn.Keyspace.Scan(txn.Keyspace.GetRange()).Count();
                Assert.True(keyCount == txn.Keyspace.Count().Keys || !txn.IsConsistent);
            }
            catch (ExecutionInterruptedException)
            {
                // The disk has moved past the snapshot, so a command would start over.
            }
        }
    }
}
