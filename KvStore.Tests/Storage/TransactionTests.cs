using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>Tests validation, the step budget and cache-only reads of transactions.</summary>
public sealed class TransactionTests : IDisposable
{
    private readonly NodeStore _store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", new Random(1));

    private KeySource Source => _store.State.LogTail;

    public void Dispose() => _store.Dispose();

    [Fact]
    public void A_transaction_that_read_the_time_fails_validation_once_the_time_is_stale()
    {
        var txn = new Transaction(Source);
        txn.Begin(nowMs: 10_000);
        txn.Put("k"u8.ToArray(), "v"u8.ToArray(), txn.NowMs + 1_000);

        Assert.True(txn.Validate(nowMs: 10_001));
        Assert.False(txn.Validate(nowMs: 11_000)); // The key would be logged already expired.
    }

    [Fact]
    public void A_scan_stops_reading_as_soon_as_it_exceeds_the_step_budget()
    {
        var txn = new Transaction(Source);
        txn.Begin(nowMs: 10_000);
        var rows = CreateRows(txn, count: 1_000);
        Assert.Equal(1_000, rows.Count(KeyRange.All));
        var rowsReadBefore = txn.Budget.RowsRead;
        txn.Budget.MaxSteps = txn.Budget.Steps + 10;

        Assert.Throws<ExecutionInterruptedException>(() => rows.Scan(KeyRange.All).ToList());
        Assert.Equal(11, txn.Budget.RowsRead - rowsReadBefore);
    }

    [Fact]
    public void Reading_own_writes_counts_against_the_step_budget()
    {
        var txn = new Transaction(Source);
        txn.Budget.MaxSteps = 100;
        txn.Begin(nowMs: 10_000);
        txn.Put("k"u8.ToArray(), new byte[1 << 20]);
        Assert.Throws<ExecutionInterruptedException>(() => txn.Read("k"u8, DataType.String));

        txn.Budget.MaxSteps = long.MaxValue;
        txn.Begin(nowMs: 10_000);
        var rows = CreateRows(txn, count: 10_000);
        txn.Budget.MaxSteps = txn.Budget.Steps + 100;

        Assert.Throws<ExecutionInterruptedException>(() => rows.Scan(KeyRange.All, limit: 1).ToList());
    }

    [Fact]
    public void A_single_key_cache_miss_fails_validation_instead_of_throwing()
    {
        var txn = new Transaction(Source) { ContinuesAfterCacheMiss = true };
        txn.Budget.IsCacheOnly = true;
        txn.Begin(nowMs: 10_000);

        // MemoryEngine reports a cache miss for every key of even length.
        Assert.Null(txn.Read("disk"u8).Value);
        Assert.False(txn.Validate(10_000));
        Assert.Throws<ExecutionInterruptedException>(() => txn.Read("cold"u8)); // Only the first miss is tolerated.
    }

    [Fact]
    public void A_transaction_that_never_read_the_time_stays_valid()
    {
        var txn = new Transaction(Source);
        txn.Begin(nowMs: 10_000);
        txn.Put("k"u8.ToArray(), "v"u8.ToArray());

        Assert.True(txn.Validate(nowMs: 1_000_000));
    }

    [Fact]
    public void Collection_metadata_is_written_when_collections_are_saved()
    {
        var txn = new Transaction(Source);
        txn.Begin(nowMs: 10_000);
        var key = "set"u8.ToArray();
        var set = RedisSet.FindOrCreate(txn, key);
        set.Add("a"u8.ToArray());
        set.Add("b"u8.ToArray());
        Assert.Null(RedisSet.Find(txn, key));

        txn.SaveCollections();

        Assert.Equal(2, RedisSet.Find(txn, key)!.Count);
    }

    private static OrderedRows CreateRows(Transaction txn, int count)
    {
        var rows = txn.OpenRows(txn.CreateCollectionId(), version: 0);
        for (var i = 0; i < count; i++)
        {
            rows.Put(BitConverter.GetBytes(i), default);
        }

        return rows;
    }
}
