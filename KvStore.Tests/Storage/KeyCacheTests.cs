using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

public sealed class KeyCacheTests
{
    [Theory]
    [InlineData(1_000, 40, false)]
    [InlineData(50_000, 2_000, false)]
    [InlineData(1 << 20, 200, true)]
    public void A_key_has_its_latest_row_or_is_not_cached(int maxBytes, int maxValueBytes, bool holdsAll)
    {
        var random = new Random(maxBytes);
        var cache = new KeyCache(maxBytes, shardCount: 4);
        var model = new Dictionary<int, ReadResult>();
        for (var step = 1; step <= 100_000; step++)
        {
            var number = random.Next(500);
            var (key, hash) = CreateKey(number);
            switch (random.Next(10))
            {
                case < 4:
                    var isCached = cache.TryRead(key, hash, out var row);
                    Assert.True(isCached == model.ContainsKey(number) || (!isCached && !holdsAll));
                    AssertEqual(isCached ? model[number] : default, row);
                    break;
                case < 9:
                    model[number] = random.Next(8) == 0
                        ? new ReadResult(null, new LogPosition(1, step))
                        : CreateRow(step, random.Next(maxValueBytes));
                    cache.Put(key, hash, model[number]);
                    break;
                case 9 when step % 1_000 == 0:
                    model.Clear();
                    cache.Clear();
                    break;
                default:
                    model.Remove(number);
                    cache.Remove(key, hash);
                    break;
            }

            Trim(cache, maxBytes);
        }

        Trim(cache, maxBytes: 0);
        Assert.Equal(0, cache.Bytes);
    }

    [Fact]
    public void Missing_keys_that_are_not_read_again_take_only_a_small_part_of_the_cache()
    {
        const int MaxBytes = 1 << 20;
        var cache = new KeyCache(MaxBytes, shardCount: 4);
        var missing = new ReadResult(null, new LogPosition(1, 1));
        var (existing, popular) = (CreateKey(0), CreateKey(1));
        cache.Put(existing.Key, existing.Hash, CreateRow(1, 10));
        cache.Put(popular.Key, popular.Hash, missing);

        for (var number = 2; number < 50_000; number++)
        {
            var (key, hash) = CreateKey(number);
            cache.Put(key, hash, missing);

            Assert.True(cache.TryRead(popular.Key, popular.Hash, out _));
            Assert.InRange(cache.Bytes, 0, MaxBytes / 6);
        }

        Assert.True(cache.TryRead(existing.Key, existing.Hash, out _));
    }

    [Fact]
    public void Missing_keys_do_not_fill_a_cache_that_has_many_existing_keys()
    {
        const int MaxBytes = 1 << 20;
        var cache = new KeyCache(MaxBytes, shardCount: 4);
        var number = 0;
        while (cache.Bytes < MaxBytes * 0.7)
        {
            var (key, hash) = CreateKey(number++);
            cache.Put(key, hash, CreateRow(1, 1_000));
        }

        while (number < 50_000)
        {
            var (key, hash) = CreateKey(number++);
            cache.Put(key, hash, new ReadResult(null, new LogPosition(1, 1)));

            Assert.InRange(cache.Bytes, 0, MaxBytes);
        }
    }

    [Fact]
    public async Task Readers_never_see_a_torn_or_an_outdated_row()
    {
        const int MaxBytes = 8_000;
        var cache = new KeyCache(MaxBytes, shardCount: 4);
        var latestIndexes = new int[60];
        var writer = Task.Factory.StartNew(Write, TaskCreationOptions.LongRunning);

        await Task.WhenAll(writer, Task.Factory.StartNew(Read, TaskCreationOptions.LongRunning));

        void Write()
        {
            var random = new Random(1);
            for (var index = 1; index <= 300_000; index++)
            {
                var (key, hash) = CreateKey(index % latestIndexes.Length);
                cache.Put(key, hash, CreateRow(index, 100 * random.Next(3)));
                Volatile.Write(ref latestIndexes[index % latestIndexes.Length], index);
                Trim(cache, MaxBytes);
            }
        }

        void Read()
        {
            for (var number = 0; !writer.IsCompleted; number = (number + 7) % latestIndexes.Length)
            {
                var (key, hash) = CreateKey(number);
                var minIndex = Volatile.Read(ref latestIndexes[number]);
                cache.Prefetch([hash]);
                if (cache.TryRead(key, hash, out var row))
                {
                    var index = row.Position.Index;
                    Assert.True(index >= minIndex && index % latestIndexes.Length == number);
                    Assert.False(row.Value!.Value.Span.ContainsAnyExcept((byte)index));
                }
            }
        }
    }

    [Fact]
    public void A_key_that_keeps_being_read_outlasts_a_stream_of_others()
    {
        var cache = new KeyCache(maxBytes: 100_000, shardCount: 4);
        var (popular, popularHash) = CreateKey(0);
        for (var number = 0; number < 10_000; number++)
        {
            var (key, hash) = CreateKey(number);
            cache.Put(key, hash, CreateRow(number, 100));
            Trim(cache, maxBytes: 100_000);
            Assert.True(cache.TryRead(popular, popularHash, out _));
        }
    }

    [Fact]
    public void Values_that_change_their_size_do_not_fill_the_cache()
    {
        var cache = new KeyCache(maxBytes: 8 << 20, shardCount: 4);
        for (var step = 0; step < 100_000; step++)
        {
            var (key, hash) = CreateKey(step % 100);
            cache.Put(key, hash, CreateRow(step, step % 199));
        }

        Assert.InRange(cache.Bytes, 1, 200_000);
    }

    [Theory]
    [InlineData(20_000, 20_000)]
    [InlineData(40_000, 200)] // What does not fit leaves room for the keys that are read.
    public void A_leader_keeps_what_it_loads_at_under_190_bytes_for_a_value_of_100(int keyCount, int readCount)
    {
        using var store = NodeStore.Open(
            new MemoryEngine(new MemoryDisk()), "leader", new Random(1), cacheBytes: 20_000 * 190);
        store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        var keys = Enumerable.Range(0, keyCount).Select(i => StoreModel.ToBytes($"key:{i:D8}")).ToList();
        var txn = new Transaction(store.State.LogTail);
        txn.Begin(nowMs: 1);
        keys.ForEach(key => txn.Put(key, new byte[100]));
        txn.CreateEntry();
        txn.Entry!.SetPosition(term: 1, index: 1);
        store.State.Add(txn.Entry);
        store.State.MakeVisible(1);
        store.State.Apply(1, maxEntries: 1);
        keys[20_000..].TakeLast(readCount).ToList().ForEach(key => store.State.Visible.Read(key));
        var misses = store.State.CacheUsage.Misses;

        Assert.All(keys[^readCount..], key => Assert.Equal(100, store.State.Visible.Read(key).Value?.Length));

        Assert.Equal(misses, store.State.CacheUsage.Misses);
    }

    private static (byte[] Key, int Hash) CreateKey(int number)
    {
        var key = StoreModel.ToBytes($"key{number}");
        return (key, KeyComparer.HashKey(key));
    }

    private static ReadResult CreateRow(int index, int valueBytes)
    {
        var value = new byte[valueBytes];
        Array.Fill(value, (byte)index);
        return new ReadResult(value, new LogPosition(1, index), ExpiresAtMs: 2L * index, DataType.Hash);
    }

    // Assert.Equal is too slow for so many rows.
    private static void AssertEqual(ReadResult expected, ReadResult actual)
    {
        Assert.True((expected with { Value = null }).Equals(actual with { Value = null }));
        Assert.True(expected.Value.HasValue == actual.Value.HasValue);
        Assert.True(expected.Value.GetValueOrDefault().Span.SequenceEqual(actual.Value.GetValueOrDefault().Span));
    }

    private static void Trim(KeyCache cache, int maxBytes)
    {
        while (cache.Bytes > maxBytes)
        {
            cache.Evict(bytes: 200);
        }
    }
}
