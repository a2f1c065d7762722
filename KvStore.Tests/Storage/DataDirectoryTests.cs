using KvStore.Storage;

namespace KvStore.Tests.Storage;

/// <summary>Damage to real files, and the setting aside of a store.</summary>
public sealed class DataDirectoryTests : IDisposable
{
    private readonly TemporaryFolder _folder = new();

    private string DatabasePath => Path.Combine(_folder.Path, DataDirectory.DatabaseName);

    private string SetAsidePath => Path.Combine(_folder.Path, DataDirectory.SetAsideName);

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void A_store_that_is_set_aside_replaces_the_previous_one_and_a_restart_remembers_the_rebuild()
    {
        var storeIds = new HashSet<string>();
        for (var i = 0; i < 2; i++)
        {
            var directory = CreateDirectory();
            using (var store = directory.Open(isDamaged: false))
            {
                Assert.True(storeIds.Add(store.StoreId));
            }

            directory.SetAside();
        }

        var restarted = CreateDirectory();
        Assert.True(restarted.IsRebuilding);
        Assert.Equal([SetAsidePath], Directory.GetDirectories(_folder.Path));

        restarted.EndRebuild();
        Assert.False(CreateDirectory().IsRebuilding);
    }

    [Fact]
    public void A_store_that_is_set_aside_is_deleted_when_space_is_short()
    {
        Directory.CreateDirectory(SetAsidePath);

        Assert.False(CreateDirectory().DeleteSetAsideIfShortOfSpace());
        Assert.True(CreateDirectory(reservedBytes: long.MaxValue / 2).DeleteSetAsideIfShortOfSpace());
        Assert.False(Directory.Exists(SetAsidePath));
    }

    [LinuxFact("sparse files")]
    public void Blob_files_raise_only_the_default_reserve()
    {
        Directory.CreateDirectory(SetAsidePath);
        Directory.CreateDirectory(DatabasePath);
        for (var i = 0; i < 2 * DiskUsage.BlobReserveDivisor; i++)
        {
            using var blob = File.Create(Path.Combine(DatabasePath, $"{i}.blob"));
            blob.SetLength(new DriveInfo(_folder.Path).AvailableFreeSpace);
        }

        Assert.False(CreateDirectory(reservedBytes: 0).DeleteSetAsideIfShortOfSpace());
        Assert.True(CreateDirectory(reservedBytes: null).DeleteSetAsideIfShortOfSpace());
    }

    [Fact]
    public async Task A_compaction_that_meets_a_flipped_bit_fails_writes_until_the_store_is_opened_as_damaged()
    {
        // Each opening persists the previous writes in a file. With compactions off, the files pile up.
        for (var i = 0; i < 10; i++)
        {
            using var writer = new RocksDbEngine(DatabasePath, isDamaged: true);
            WriteRows(writer, count: 100);
        }

        BitRot.FlipInState(_folder.Path);
        using (var engine = new RocksDbEngine(DatabasePath))
        {
            var error = await Eventually.WaitForAsync(
                () => Task.FromResult(Record.Exception(() => WriteRows(engine, count: 1))),
                error => error is not null,
                _ => "a successful write",
                "a write to fail");
            Assert.IsType<CorruptionException>(error);
        }

        using var damaged = new RocksDbEngine(DatabasePath, isDamaged: true);
        WriteRows(damaged, count: 100);
    }

    // The ingested file overlaps an older one, so it takes a sequence number, which the manifest records.
    [Fact]
    public void An_ingestion_does_not_hide_a_flipped_bit_in_the_write_ahead_log()
    {
        using (var engine = new RocksDbEngine(DatabasePath))
        {
            Ingest(engine);
            WriteRows(engine, count: 100);
            Ingest(engine);
            using var batch = engine.CreateBatch();
            batch.Put(ColumnFamily.Meta, "applied"u8, []);
            engine.Commit(batch, sync: false);
        }

        BitRot.FlipInFile(_folder.Path, "*.log");

        Assert.Throws<CorruptionException>(() => new RocksDbEngine(DatabasePath).Dispose());

        static void Ingest(RocksDbEngine engine)
        {
            using var sorted = engine.CreateSortedBatch(ColumnFamily.StateB, ElementRow.Marker);
            sorted.Put(ColumnFamily.StateB, "key"u8, "value"u8);
            engine.Commit(sorted, sync: true);
        }
    }

    private static void WriteRows(RocksDbEngine engine, int count)
    {
        var random = new Random(count);
        using var batch = engine.CreateBatch();
        for (var i = 0; i < count; i++)
        {
            var value = new byte[1_000];
            random.NextBytes(value);
            batch.Put(ColumnFamily.StateA, Encoding.ASCII.GetBytes($"key{i}"), value);
        }

        engine.Commit(batch, sync: true);
    }

    private DataDirectory CreateDirectory(long? reservedBytes = 0) =>
        new(_folder.Path, "leader", NodeStore.DefaultCacheBytes, reservedBytes);
}
