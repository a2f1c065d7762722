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
    public void The_usage_of_the_block_cache_includes_the_rows_of_the_state_machine()
    {
        const int ValueBytes = 100_000;
        using var engine = new RocksDbEngine(_folder.Path);
        using var batch = engine.CreateBatch();
        batch.Put(ColumnFamily.StateA, "key"u8, new byte[ValueBytes]);
        engine.Commit(batch, sync: false);
        engine.ListFiles(persistMemtables: true);

        engine.Get(ColumnFamily.StateA, "key"u8);

        Assert.InRange(engine.BlockCache.UsedBytes, ValueBytes, engine.BlockCache.CapacityBytes);
    }

    [Theory]
    [InlineData(true, 2)]
    [InlineData(false, 0)]
    public void Level_0_of_the_state_machine_can_be_made_large_and_small_again(bool endsLarge, int families)
    {
        using var database = new RocksDbDatabase(_folder.Path, 1 << 20, budgetBytes: 1 << 30, isDamaged: false);

        database.SetLevel0Large(!endsLarge);
        database.SetLevel0Large(endsLarge);

        var lines = File.ReadAllLines(Directory.GetFiles(_folder.Path, "OPTIONS-*").Max()!);
        var large = $"level0_file_num_compaction_trigger={RocksDbOptions.LargeLevel0Files}";
        Assert.Equal(families, lines.Count(line => line.Trim() == large));
    }
}
