using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>What a command has decided is looked at again when its turn comes.</summary>
public sealed class TransactionTests : IDisposable
{
    private readonly NodeStore _store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", new Random(1));

    private IKeySource Keys => _store.LogTail;

    public void Dispose() => _store.Dispose();

    [Fact]
    public void A_lifetime_counts_from_when_the_write_is_logged()
    {
        var txn = new Transaction(Keys);
        txn.Begin(nowMs: 10_000);
        txn.Put("k"u8.ToArray(), "v"u8.ToArray(), txn.NowMs + 1_000);

        Assert.True(txn.Validate(nowMs: 10_001));
        Assert.False(txn.Validate(nowMs: 11_000)); // It would have ended.
    }

    [Fact]
    public void What_takes_too_long_is_given_up_before_it_is_read()
    {
        var source = new ManyRows();
        var txn = new Transaction(source) { StepBudget = 10 };
        txn.Begin(nowMs: 10_000);

        Assert.Throws<OffloadRequiredException>(() =>
            txn.Scan("k"u8, ElementRow.GetRange(new byte[ElementRow.IdBytes])));
        Assert.Equal(11, source.RowsRead);
    }

    [Fact]
    public void Its_own_changes_count_among_what_it_reads()
    {
        var txn = new Transaction(Keys) { StepBudget = 100 };
        txn.Begin(nowMs: 10_000);
        var value = new byte[1 << 20];
        var collection = ElementRow.GetRange(new byte[ElementRow.IdBytes]);
        txn.Put("k"u8.ToArray(), value);
        Assert.Throws<OffloadRequiredException>(() => txn.Read("k"u8));

        txn.Begin(nowMs: 10_000);
        for (var i = 0; i < 10_000; i++)
        {
            txn.PutRow(
                (byte[])[.. collection.Start.Span, .. BitConverter.GetBytes(i)], value.AsMemory(0, 1), DataType.String);
        }

        Assert.Throws<OffloadRequiredException>(() =>
            txn.Scan("k"u8, ElementRow.GetRange(new byte[ElementRow.IdBytes], [0xFE])));
    }

    [Fact]
    public void A_read_of_one_key_that_is_on_disk_ends_without_an_exception_and_does_not_count()
    {
        var txn = new Transaction(Keys, isSingleKey: true) { IsCacheOnly = true };
        txn.Begin(nowMs: 10_000);

        Assert.Null(txn.Read("disk"u8).Value);
        Assert.False(txn.Validate(10_000));
        Assert.Throws<OffloadRequiredException>(() => txn.Read("disk"u8)); // Nor does it begin to search.
    }

    [Fact]
    public void What_does_not_ask_for_the_time_does_not_grow_old()
    {
        var txn = new Transaction(Keys);
        txn.Begin(nowMs: 10_000);
        txn.Put("k"u8.ToArray(), "v"u8.ToArray());

        Assert.True(txn.Validate(nowMs: 1_000_000));
    }

    // A collection that is larger than anybody can read.
    private sealed class ManyRows : IKeySource
    {
        public int RowsRead { get; private set; }

        public KeyChangeTracker Changes { get; } = new();

        public int Format => 0;

        public ReadResult Read(ReadOnlySpan<byte> key, bool cacheOnly) => default;

        public List<StateRow> Scan(in RowRange range, bool cacheOnly)
        {
            RowsRead += range.Limit;
            return [.. Enumerable.Repeat(default(StateRow), range.Limit)];
        }

        public IEnumerable<StateRow> ScanKeys(ReadOnlyMemory<byte> from, bool cacheOnly) => [];

        public void GenerateId(Span<byte> id) => id.Clear();
    }
}
