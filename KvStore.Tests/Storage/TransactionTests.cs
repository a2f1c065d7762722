using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>What a command has decided is looked at again when its turn comes.</summary>
public sealed class TransactionTests : IDisposable
{
    private readonly NodeStore _store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", new Random(1));

    private IKeySource Keys => _store.Newest;

    public void Dispose() => _store.Dispose();

    [Fact]
    public void A_lifetime_counts_from_when_the_write_is_logged()
    {
        var keys = new Transaction(Keys);
        keys.Begin(nowMs: 10_000);
        keys.Put("k"u8.ToArray(), "v"u8.ToArray(), keys.NowMs + 1_000);

        Assert.True(keys.IsCurrent(nowMs: 10_001));
        Assert.False(keys.IsCurrent(nowMs: 11_000)); // It would have ended.
    }

    [Fact]
    public void What_takes_too_long_is_given_up_before_it_is_read()
    {
        var source = new ManyRows();
        var keys = new Transaction(source) { StepsMax = 10 };
        keys.Begin(nowMs: 10_000);

        Assert.Throws<TooLongException>(() => keys.Scan("k"u8, ElementRow.RangeOf(new byte[ElementRow.IdBytes])));
        Assert.Equal(11, source.RowsRead);
    }

    [Fact]
    public void Its_own_changes_count_among_what_it_reads()
    {
        var keys = new Transaction(Keys) { StepsMax = 100 };
        keys.Begin(nowMs: 10_000);
        var (value, collection) = (new byte[1 << 20], ElementRow.RangeOf(new byte[ElementRow.IdBytes]));
        keys.Put("k"u8.ToArray(), value);
        Assert.Throws<TooLongException>(() => keys.Read("k"u8));

        keys.Begin(nowMs: 10_000);
        for (var i = 0; i < 10_000; i++)
        {
            keys.PutRow((byte[])[.. collection.From.Span, .. BitConverter.GetBytes(i)], value.AsMemory(0, 1), ValueKind.String);
        }

        Assert.Throws<TooLongException>(() => keys.Scan("k"u8, ElementRow.RangeOf(new byte[ElementRow.IdBytes], [0xFE])));
    }

    [Fact]
    public void A_read_of_one_key_that_is_on_disk_ends_without_an_exception_and_does_not_count()
    {
        var keys = new Transaction(Keys, isOfOneKey: true) { IsInMemory = true };
        keys.Begin(nowMs: 10_000);

        Assert.Null(keys.Read("disk"u8).Value);
        Assert.False(keys.IsCurrent(10_000));
        Assert.Throws<TooLongException>(() => keys.Read("disk"u8)); // Nor does it begin to search.
    }

    [Fact]
    public void What_does_not_ask_for_the_time_does_not_grow_old()
    {
        var keys = new Transaction(Keys);
        keys.Begin(nowMs: 10_000);
        keys.Put("k"u8.ToArray(), "v"u8.ToArray());

        Assert.True(keys.IsCurrent(nowMs: 1_000_000));
    }

    // A collection that is larger than anybody can read.
    private sealed class ManyRows : IKeySource
    {
        public int RowsRead { get; private set; }

        public KeyChanges Changes { get; } = new();

        public int Format => 0;

        public ReadResult Read(ReadOnlySpan<byte> key, bool isInMemory) => default;

        public List<StateRow> Scan(in RowRange range, bool isInMemory)
        {
            RowsRead += range.Limit;
            return [.. Enumerable.Repeat(default(StateRow), range.Limit)];
        }

        public IEnumerable<StateRow> Keys(ReadOnlyMemory<byte> from, bool isInMemory) => [];

        public void MakeId(Span<byte> id) => id.Clear();
    }
}
