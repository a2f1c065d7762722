using System.Runtime.InteropServices;
using KvStore.Storage;
using KvStore.Tests.Harness;

namespace KvStore.Tests.Storage;

public sealed class RocksDbEngineTests : IDisposable
{
    private readonly TemporaryFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData(false, "disable_auto_compactions=false")]
    [InlineData(true, "disable_auto_compactions=true")]
    public void Every_column_family_gets_the_options_for_compactions(bool isDamaged, string setting)
    {
        using var engine = new RocksDbEngine(_folder.Path, isDamaged: isDamaged);

        var lines = File.ReadAllLines(Directory.GetFiles(_folder.Path, "OPTIONS-*").Max()!);

        var familyCount = CountLines("[CFOptions");
        Assert.Equal(familyCount, CountLines(setting));
        Assert.Equal(familyCount, CountLines("CompactOnDeletionCollector"));

        int CountLines(string text) => lines.Count(line => line.Contains(text, StringComparison.Ordinal));
    }

    [Fact]
    public void Closing_leaves_a_database_alone_that_has_been_restored_to_its_path()
    {
        if (OperatingSystem.IsWindows())
        {
            Assert.Skip("Windows does not move a directory with open files.");
        }

        var path = Path.Combine(_folder.Path, "db");
        var restored = Path.Combine(_folder.Path, "restored");
        using (var other = new RocksDbEngine(restored))
        {
            using var batch = other.CreateBatch();
            batch.Put(ColumnFamily.StateA, "a"u8, "1"u8);
            other.Commit(batch, sync: true);
        }

        new RocksDbEngine(restored).Dispose(); // Its manifest now differs from that of a new database.
        var engine = new RocksDbEngine(path);
        Directory.Move(path, $"{path}.old");
        Directory.Move(restored, path);
        var before = ReadFiles();

        engine.Dispose();

        Assert.Equal(before, ReadFiles());

        Dictionary<string, byte[]> ReadFiles() =>
            Directory.GetFiles(path).ToDictionary(file => file, File.ReadAllBytes);
    }

    [Theory]
    [InlineData("a", "a\0", "a=1")]
    [InlineData("b", "b\0", "b=")]
    [InlineData("c", "c\0", "")]
    [InlineData("a", "b\0", "a=1 a\0=2 b=")]
    public void A_scan_of_the_narrowest_range_finds_its_one_row(string start, string end, string expected)
    {
        using var engine = new RocksDbEngine(_folder.Path);
        using var batch = engine.CreateBatch();
        batch.Put(ColumnFamily.StateA, "a"u8, "1"u8);
        batch.Put(ColumnFamily.StateA, "a\0"u8, "2"u8);
        batch.Put(ColumnFamily.StateA, "b"u8, ""u8);
        engine.Commit(batch, sync: false);
        var (from, to) = (Encoding.ASCII.GetBytes(start), Encoding.ASCII.GetBytes(end));
        var rows = new List<string>();

        engine.Scan(ColumnFamily.StateA, from, to, isReverse: false, cacheOnly: true, (key, value) =>
        {
            rows.Add($"{Encoding.ASCII.GetString(key)}={Encoding.ASCII.GetString(value)}");
            return true;
        });

        Assert.Equal(expected, string.Join(' ', rows));
    }

    [Theory]
    [InlineData("While pread offset 4096 len 512: /db/000012.sst: EIO", typeof(CorruptionException))]
    [InlineData("While pread offset 4096 len 512: /db/000012.sst: Cannot allocate memory", typeof(StorageException))]
    [InlineData("While open a file for random read: 14.blob: No such file or directory", typeof(CorruptionException))]
    [InlineData("While open a file for random read: 14.blob: Too many open files", typeof(StorageException))]
    [InlineData(
        "No such file or directory: NewRandomAccessFile failed to Create/Open: 14.blob", typeof(CorruptionException))]
    [InlineData("While fdatasync: /db/000013.log: EIO", typeof(StorageException))]
    public void A_failed_write_is_corruption_if_a_compaction_has_met_an_unreadable_sector(string error, Type type)
    {
        var message = error.Replace("EIO", CreateSystemError(unix: 5, windows: 1117).Message, StringComparison.Ordinal);

        Assert.IsType(type, RocksDbErrors.FromWrite($"IO error: {message}"));
    }

    [Theory]
    [InlineData(28, 28, 112)]
    [InlineData(28, 28, 39)]
    [InlineData(122, 69, 1295)]
    public void A_full_disk_and_an_exceeded_quota_are_recognized(int linux, int macOS, int windows)
    {
        var error = CreateSystemError(OperatingSystem.IsMacOS() ? macOS : linux, windows);

        Assert.True(DiskFullException.IsCauseOf(error));
        Assert.IsType<DiskFullException>(RocksDbErrors.FromWrite($"IO error: 13.log: {error.Message}"));
    }

    [Theory]
    [InlineData(23)]
    [InlineData(1117)]
    public void An_unreadable_sector_is_recognized(int windows)
    {
        var error = CreateSystemError(unix: 5, windows);

        Assert.True(CorruptionException.IsCauseOf(error));
        Assert.IsType<CorruptionException>(RocksDbErrors.FromRead($"IO error: 12.sst: {error.Message}"));
        Assert.IsType<CorruptionException>(RocksDbErrors.FromWrite($"IO error: ReadFile failed: {error.Message}"));
    }

    [Fact]
    public void A_database_opens_in_a_folder_whose_name_is_not_ASCII()
    {
        var path = Directory.CreateDirectory(Path.Combine(_folder.Path, "José", "db")).FullName;

        using var engine = new RocksDbEngine(path);

        Assert.True(File.Exists(Path.Combine(path, "CURRENT")));
    }

    [LinuxTheory("a read error from /proc/self/mem")]
    [InlineData("CURRENT")]
    [InlineData("MANIFEST-*")]
    [InlineData("synced")]
    public void A_database_with_an_unreadable_file_is_corrupt(string file)
    {
        new RocksDbEngine(_folder.Path).Dispose();
        foreach (var path in Directory.GetFiles(_folder.Path, file))
        {
            File.Delete(path);
            File.CreateSymbolicLink(path, "/proc/self/mem"); // Address 0 is not mapped, so a read fails with EIO.
        }

        Assert.Throws<CorruptionException>(() => new RocksDbEngine(_folder.Path).Dispose());
    }

    [Fact]
    public void A_refused_attempt_to_open_a_database_leaves_the_files_that_await_ingestion()
    {
        using var engine = new RocksDbEngine(_folder.Path);
        using var batch = engine.CreateSortedBatch(ColumnFamily.StateA, splitAt: 0);
        batch.Put(ColumnFamily.StateA, "key"u8, "value"u8);

        Assert.Throws<DatabaseLockedException>(() => new RocksDbEngine(_folder.Path).Dispose());

        engine.Commit(batch, sync: false);
        Assert.Equal("value"u8.ToArray(), engine.Get(ColumnFamily.StateA, "key"u8));
    }

    [Fact]
    public void Opening_a_database_deletes_the_files_that_a_crash_has_left_before_their_ingestion()
    {
        var incoming = Directory.CreateDirectory(Path.Combine(_folder.Path, "incoming"));
        File.WriteAllText(Path.Combine(incoming.FullName, "left"), "rows");

        using var engine = new RocksDbEngine(_folder.Path);

        Assert.Empty(incoming.GetFiles());
    }

    [Fact]
    public void The_usage_of_the_block_cache_includes_the_rows_of_the_state_machine()
    {
        const int ValueBytes = 100_000;
        using var engine = new RocksDbEngine(_folder.Path);
        using var batch = engine.CreateBatch();
        batch.Put(ColumnFamily.StateA, "key"u8, new byte[ValueBytes]);
        engine.Commit(batch, sync: false);
        engine.ListFiles(persistMemtables: true);

        engine.Get(ColumnFamily.StateA, "key"u8);

        var memory = engine.MeasureMemory();
        Assert.InRange(memory.BlockCacheBytes, ValueBytes, memory.BlockCacheCapacityBytes);
    }

    [Theory]
    [InlineData(true, 2)]
    [InlineData(false, 0)]
    public void Level_0_of_the_state_machine_can_be_made_large_and_small_again(bool endsLarge, int families)
    {
        using var database = new RocksDbDatabase(_folder.Path, 1 << 20, budgetBytes: 1 << 30, isDamaged: false);

        database.TrySetLevel0Files(endsLarge ? RocksDbOptions.Level0Files : RocksDbOptions.LargeLevel0Files);
        database.TrySetLevel0Files(endsLarge ? RocksDbOptions.LargeLevel0Files : RocksDbOptions.Level0Files);

        var lines = File.ReadAllLines(Directory.GetFiles(_folder.Path, "OPTIONS-*").Max()!);
        var large = $"level0_file_num_compaction_trigger={RocksDbOptions.LargeLevel0Files}";
        Assert.Equal(families, lines.Count(line => line.Trim() == large));
    }

    private static IOException CreateSystemError(int unix, int windows) => OperatingSystem.IsWindows()
        ? new IOException(Marshal.GetPInvokeErrorMessage(windows), unchecked((int)0x80070000) | windows)
        : new IOException(Marshal.GetPInvokeErrorMessage(unix), unix);
}
