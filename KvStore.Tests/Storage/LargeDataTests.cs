using System.Security.Cryptography;
using KvStore.Storage;
using KvStore.Tests.Harness;

namespace KvStore.Tests.Storage;

/// <summary>A RocksDB database that counts as large from a few megabytes on, and so has blob files.</summary>
public sealed class LargeDataTests : IDisposable
{
    private const int LargeBytes = 1 << 20;
    private const int QuotaBytes = 64 << 20;
    private const int KeyCount = 24_000;
    private const int ValueBytes = 500;
    private const ColumnFamily State = ColumnFamily.StateA;

    private static readonly TimeSpan WaitTimeout = TimeSpan.FromMinutes(2);

    private readonly TemporaryFolder _folder = new();
    private RocksDbEngine _engine;
    private long _logIndex;

    public LargeDataTests() => _engine = Open();

    private long BlobFileBytes => _engine.ListFiles(persistMemtables: false).Where(IsBlobFile).Sum(file => file.Bytes);

    public void Dispose()
    {
        _engine.Dispose();
        _folder.Dispose();
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task The_reclaimer_asks_whether_the_node_is_busy()
    {
        var asked = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);

        _engine.ObserveLoad(asked.TrySetResult);

        await asked.Task.WaitAsync(WaitTimeout, TestRun.Token);
    }

    [Fact]
    public void Values_in_blob_files_are_read_like_any_others()
    {
        LoadBlobs();
        ReadOnlyMemory<byte>[] keys = [.. Enumerable.Range(0, 200).Select(i => (ReadOnlyMemory<byte>)Key(i * 199))];
        var (scanned, omitted) = (0, 0);

        var values = _engine.GetMany(State, keys);
        using var reader = _engine.OpenReader();
        reader.Scan(
            State, [], [0xFF], isReverse: false, cacheOnly: false, (_, row) => row.SequenceEqual(Row(scanned++)));
        reader.ScanKeys(State, [], [0xFF], (_, row) => (omitted += row.IsEmpty ? 1 : 0) >= 0);

        Assert.Equal(keys.Select((_, i) => i * 199 < KeyCount ? Row(i * 199) : null), values);
        Assert.Equal((KeyCount, KeyCount), (scanned, omitted));
        Assert.False(_engine.TryGet(State, Key(1), out _));
        Assert.InRange(_engine.MeasureDisk(State)!.Value.StateBytes, KeyCount * ValueBytes, 2 * KeyCount * ValueBytes);
    }

    [Theory]
    [InlineData("*7", KeyCount / 10)]
    [InlineData("*", KeyCount)]
    public void A_search_finds_the_live_keys_whose_values_are_in_blob_files(string pattern, int matchCount)
    {
        LoadBlobs();
        using (var batch = _engine.CreateBatch())
        {
            batch.Put(State, Key(KeyCount + 7), Row(0, expiresAtMs: 1));
            batch.DeleteRange(ColumnFamily.Log, [], [0xFF]);
            _engine.Commit(batch, sync: false);
        }

        _engine.ListFiles(persistMemtables: true);
        var store = NodeStore.Open(_engine, "node", Random.Shared, cacheBytes: 20_000);
        using var pinned = store.State.Visible.Pin();

        var found = pinned.SearchKeys(KeyRange.All, key => pattern == "*" || key[^1] == '7').ToList();

        Assert.Equal(matchCount + 1, found.Count);
        Assert.Equal(Key(KeyCount + 7), Assert.Single(found, key => key.Summary.NextExpiryMs == 1).Key.ToArray());
    }

    [Fact]
    public void Small_values_that_compress_stay_in_their_blocks()
    {
        var text = Encoding.ASCII.GetBytes(string.Concat(Enumerable.Repeat("""{"name": "value"}, """, 25)));
        Write(Enumerable.Range(0, 4 * KeyCount), i => [.. Row(i)[..50], .. text]);
        WaitUntil(() => _engine.MinBlobBytes < int.MaxValue);

        Write(Enumerable.Range(0, 100), i => text);
        Assert.Equal(0, BlobFileBytes);
        Write(Enumerable.Range(0, 100), i => [.. Enumerable.Repeat(text, 10).SelectMany(bytes => bytes)]);
        Assert.InRange(BlobFileBytes, 1, 100 * text.Length);
    }

    [Theory]
    [Trait(Speed.Trait, Speed.Medium)]
    [InlineData("delete")]
    [InlineData("delete, then restart")]
    [InlineData("delete a range")]
    [InlineData("overwrite")]
    public void Deleted_and_overwritten_values_return_their_space(string change)
    {
        LoadBlobs();
        var loadedBytes = BlobFileBytes;
        var changed = Enumerable.Range(0, KeyCount).Where(i => change == "delete a range" ? i >= 6_000 : i % 4 != 0);
        var replacement = change == "overwrite" ? Row(0)[..20] : null;

        if (change == "delete a range")
        {
            using var batch = _engine.CreateBatch();
            batch.DeleteRange(State, Key(changed.First()), Key(KeyCount));
            _engine.Commit(batch, sync: false);
        }
        else
        {
            Write(changed, _ => replacement, replacedBytes: ValueBytes);
        }

        if (change == "delete, then restart")
        {
            _engine.Dispose();
            _engine = Open();
        }

        // A quarter is live. Garbage below a hundredth of the budget, which is twice the quota, stays.
        WaitUntil(() => BlobFileBytes <= (loadedBytes / 4) + (QuotaBytes / 45));
        var isChanged = changed.ToHashSet();
        Assert.All(
            Enumerable.Range(0, KeyCount),
            i => Assert.Equal(isChanged.Contains(i) ? replacement : Row(i), _engine.Get(State, Key(i))));
    }

    [Fact]
    public void Deleted_ranges_of_large_values_return_their_space_among_many_small_rows()
    {
        const int LargeCount = 160;
        Write(Enumerable.Range(LargeCount, 400_000), i => Row(i)[..40]);
        WaitUntil(() => _engine.MinBlobBytes < int.MaxValue);
        Write(Enumerable.Range(0, LargeCount), _ => RandomNumberGenerator.GetBytes(65_536));
        Assert.True(BlobFileBytes > LargeCount * 65_536);

        using (var batch = _engine.CreateBatch())
        {
            batch.DeleteRange(State, Key(1), Key(LargeCount));
            _engine.Commit(batch, sync: false);
        }

        WaitUntil(() => BlobFileBytes < QuotaBytes / 45);
    }

    [Theory]
    [InlineData(10, 10, 0, 0, BulkLoad.Rows)]
    [InlineData(10, 10, 10, 0, BulkLoad.Overwrites)]
    [InlineData(10, 2, 0, 0, BulkLoad.Overwrites)] // A job queue, most of whose rows are soon deleted.
    [InlineData(10, 10, 10, 9, BulkLoad.Blobs)]
    [InlineData(1, 1, 0, 1, BulkLoad.None)]
    public void A_bulk_load_is_classified_by_what_it_writes(
        int logged, int written, int replaced, int blobs, BulkLoad expected) =>
        Assert.Equal(expected, LargeDataTuner.Classify(new(logged, written, replaced, blobs), minBytes: 2));

    [Fact]
    public void Older_values_that_compress_are_not_moved_to_blob_files_by_newer_ones_that_do_not()
    {
        Write(Enumerable.Range(0, 2 * KeyCount), i => [.. Row(i)[..50], .. new byte[ValueBytes]]);
        Write(Enumerable.Range(0, 100), i => Row(i));
        _engine.Dispose();
        _engine = Open();

        WaitUntil(() => _engine.MinBlobBytes < int.MaxValue);

        Assert.True(_engine.MinBlobBytes > 2 * ValueBytes);
    }

    [Fact]
    public void Many_keys_in_overlapping_files_are_all_found_when_few_blocks_are_cached()
    {
        const int Count = 300_000;
        _engine.Dispose();
        _engine = new RocksDbEngine(_folder.Path, cacheBytes: 16 << 20);
        var random = new Random(1);
        byte[][] keys = [.. Enumerable.Range(0, Count).Select(_ => Encoding.ASCII.GetBytes(random.GetHexString(16)))];
        foreach (var file in keys.Chunk(Count / 6))
        {
            using var batch = _engine.CreateSortedBatch(State, splitAt: 0, isSnapshot: true);
            foreach (var key in file.OrderBy(key => Encoding.ASCII.GetString(key), StringComparer.Ordinal))
            {
                batch.Put(State, key, [.. key, .. new byte[300]]);
            }

            _engine.Commit(batch, sync: false);
        }

        // The missing keys at the start of a batch make the calling thread read all of it.
        foreach (var batch in keys.Chunk(100))
        {
            var values = _engine.GetMany(State, [Key(1), Key(2), Key(3), .. batch]);
            Assert.Equal([null, null, null, .. batch], values.Select(value => value?.Take(16).ToArray()));
        }
    }

    [Fact]
    public void A_pass_frees_only_the_oldest_blob_files_that_it_is_given()
    {
        using var folder = new TemporaryFolder();
        using var database = new RocksDbDatabase(folder.Path, 256 << 20, budgetBytes: 4L << 30, isDamaged: false);
        database.TrySetMinBlobBytes(256);
        for (var file = 1; file <= 4; file++)
        {
            using var batch = database.CreateBatch();
            Enumerable.Range(0, 100 * file).ToList().ForEach(i => batch.Put(State, Key((4 * i) + file), Row(i)));
            database.Write(batch, sync: false);
            database.PersistMemtables();
        }

        var before = database.GetBlobFileSizes(State);
        using (database.OpenView(State))
        {
            database.CollectBlobGarbage(State, fraction: 2.5 / 4);
            Assert.True(database.HasPinnedBlobs(State));
        }

        Assert.False(database.HasPinnedBlobs(State));
        Assert.InRange(database.GetSize(State).BlobBytes, before.Sum(), before.Sum() + 1_000); // With the headers.
        Assert.Equal([before[2], before[3], before[0] + before[1]], database.GetBlobFileSizes(State));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_damaged_blob_file_fails_reads_and_the_scrub(bool isMissing)
    {
        LoadBlobs();
        var file = _engine.ListFiles(persistMemtables: false).Where(IsBlobFile).MaxBy(file => file.Bytes)!;
        var reportCount = 0;
        _engine.OnCorruption = _ => Interlocked.Increment(ref reportCount);
        var bytes = File.ReadAllBytes(file.Path);
        bytes[bytes.Length / 2] ^= 1;
        File.Delete(file.Path);
        if (!isMissing)
        {
            File.WriteAllBytes(file.Path, bytes);
        }

        var verifier = new FileVerifier(file);
        var buffer = FileVerifier.CreateBuffer();
        ReadOnlyMemory<byte>[] keys = [.. Enumerable.Range(0, KeyCount).Select(i => (ReadOnlyMemory<byte>)Key(i))];

        Assert.Throws<CorruptionException>(() => _engine.GetMany(State, keys));
        Assert.Equal(1, reportCount);
        Assert.Throws<CorruptionException>(() =>
        {
            while (!verifier.IsComplete)
            {
                verifier.VerifyChunk(buffer.Span);
            }
        });
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Indexes_filters_and_memtables_take_their_memory_from_the_cache(bool isDamaged)
    {
        const int CacheBytes = 4 << 20;
        _engine.Dispose();
        _engine = new RocksDbEngine(_folder.Path, CacheBytes, isDamaged);
        var rowBytes = CacheBytes - _engine.MeasureMemory().ReservedBytes;
        var store = NodeStore.Open(_engine, "node", Random.Shared, cacheBytes: rowBytes);

        // Their filters alone are larger than the whole cache.
        using (var batch = _engine.CreateSortedBatch(State, splitAt: 0, isSnapshot: true))
        {
            var key = "k...."u8.ToArray();
            for (var i = 0; i < 4_000_000; i++)
            {
                System.Buffers.Binary.BinaryPrimitives.WriteInt32BigEndian(key.AsSpan(1), i);
                batch.Put(State, key, []);
            }

            _engine.Commit(batch, sync: false);
        }

        WaitUntil(() => _engine.MeasureMemory().BlockCacheCapacityBytes == CacheBytes / 2);
        store.State.FitCacheToEngine();
        for (var i = 0; i < 100_000; i++)
        {
            store.State.Visible.Read([(byte)'k', 0, (byte)(i >> 12), (byte)(i >> 4), (byte)i]);
        }

        var usage = store.State.CacheUsage;
        Assert.InRange(usage.Engine.TableReaderBytes, 1, CacheBytes / 100);
        Assert.InRange(usage.Engine.BlockCacheBytes, CacheBytes / 4, CacheBytes / 2);
        Assert.InRange(store.State.Cache.Table.BudgetBytes, CacheBytes / 4, CacheBytes / 2);
        Assert.InRange(usage.UsedBytes, CacheBytes / 4, usage.BudgetBytes);
    }

    private static bool IsBlobFile(LiveFile file) => file.Path.EndsWith(".blob", StringComparison.Ordinal);

    private static byte[] Key(int number) => Encoding.ASCII.GetBytes($"key{number:D6}");

    private static byte[] Row(int number, long expiresAtMs = 0)
    {
        var value = new byte[ValueBytes];
        new Random(number).NextBytes(value);
        var row = new System.Buffers.ArrayBufferWriter<byte>();
        new StateRow(default, 1, value, expiresAtMs, DataType.String).Encode(row);
        return row.WrittenSpan.ToArray();
    }

    private static void WaitUntil(Func<bool> condition)
    {
        var clock = System.Diagnostics.Stopwatch.StartNew();
        while (!condition())
        {
            Assert.True(clock.Elapsed < WaitTimeout, "The database has not reached the expected state.");
            Thread.Sleep(20);
        }
    }

    private RocksDbEngine Open() => new(_folder.Path, quotaBytes: QuotaBytes, largeBytes: LargeBytes);

    // The first keys make the database large, and are then written again.
    private void LoadBlobs()
    {
        Write(Enumerable.Range(0, KeyCount / 10), i => Row(i));
        WaitUntil(() => _engine.MinBlobBytes <= ValueBytes);
        Write(Enumerable.Range(0, KeyCount), i => Row(i));
    }

    // Logs the rows, applies them, and persists the memtables. A null row is a deletion.
    private void Write(IEnumerable<int> numbers, Func<int, byte[]?> getRow, int replacedBytes = 0)
    {
        var applied = default(AppliedBytes);
        foreach (var chunk in numbers.Chunk(1_000))
        {
            using var batch = _engine.CreateBatch();
            foreach (var number in chunk)
            {
                var row = getRow(number);
                applied += new AppliedBytes(Logged: row?.Length ?? 1, Written: row?.Length ?? 0, replacedBytes);
                if (row is null)
                {
                    batch.Delete(State, Key(number));
                    continue;
                }

                batch.Put(State, Key(number), row);
                batch.Put(ColumnFamily.Log, LogStore.CreateLogKey(++_logIndex, count: 1), row);
            }

            _engine.Commit(batch, sync: false);
        }

        _engine.ListFiles(persistMemtables: true);
        _engine.OnApplied(State, applied);
    }
}
