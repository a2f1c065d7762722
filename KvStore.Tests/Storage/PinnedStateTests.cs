using KvStore.Storage;

namespace KvStore.Tests.Storage;

/// <summary>Reads a <see cref="PinnedState"/> of RocksDB after the store has moved on.</summary>
public sealed class PinnedStateTests : IDisposable
{
    private static readonly byte[] Key = "a set"u8.ToArray();

    private readonly TemporaryFolder _folder = new();
    private readonly NodeStore _store;
    private readonly Transaction _read;
    private PinnedState? _pinned;

    public PinnedStateTests()
    {
        _store = NodeStore.Open(new RocksDbEngine(_folder.Path), "node", Random.Shared, cacheBytes: 20_000);
        _store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        _read = new Transaction(_store.State.Visible);
    }

    [Fact]
    public void Later_writes_and_the_deletion_of_all_keys_are_invisible()
    {
        const int MemberCount = 12_000; // More than the mebibyte that a scan retains.
        PinSet(MemberCount);
        Apply(txn => AddMembers(txn, MemberCount, 1));
        Apply(txn => AddMembers(txn, MemberCount + 1, MemberCount));
        Apply(txn => txn.DeleteAll());
        Apply(txn => txn.Put("other"u8.ToArray(), Key));

        Assert.Equal(MemberCount, RedisSet.Find(_read, Key)!.Enumerate().Count());
        Assert.Null(_read.Read("other"u8).Value);
        Assert.Single(_read.Keyspace.Scan(_read.Keyspace.GetRange()));
    }

    [Theory]
    [InlineData(0, false)]
    [InlineData(0, true)]
    [InlineData(3, false)]
    public void A_search_of_many_keys_bypasses_the_cache_and_finds_what_a_scan_does(int database, bool isFlushed)
    {
        const int KeyCount = 6_000; // With their values, they take more than one batch.
        Apply(txn => Put(txn, database: 1, first: 0, count: 10));
        Apply(txn => Put(txn, database, first: 0, KeyCount));
        Apply(txn => PutSpecialKeys(txn, "applied"));
        if (isFlushed)
        {
            Append(txn => txn.DeleteAll());
        }

        Append(txn => Put(txn, database, first: KeyCount - 300, count: 400));
        Append(txn => PutSpecialKeys(txn, "unapplied"));
        _pinned = _store.State.Visible.Pin();
        Apply(txn => Put(txn, database, first: 2 * KeyCount, count: 10));
        _read.BeginAt(nowUs: 5_000, _pinned);
        _read.Select(database);
        var rowsLoaded = _store.State.CacheUsage.RowsLoaded;

        var found = Search(_read.Keyspace.GetRange());

        Assert.InRange(_store.State.CacheUsage.RowsLoaded - rowsLoaded, 0, 100);
        Assert.Equal(isFlushed ? 360 + 1 : ((KeyCount + 100) / 10 * 9) - 1 + 2, found.Count);
        Assert.Equal(Scan(_read.Keyspace.GetRange()), found);
        var withPrefix = _read.Keyspace.GetRange(CreateMember(KeyCount).AsMemory(..^2));
        Assert.Equal(Scan(withPrefix), Search(withPrefix));

        static bool IsMatch(ReadOnlySpan<byte> key) => key[^1] != '9';

        List<string> Search(KeyRange range) =>
            [.. _read.Keyspace.Search(range, IsMatch).Select(key => Convert.ToHexString(key.Span))];

        List<string> Scan(KeyRange range) =>
        [
            .. _read.Keyspace.Scan(range)
                .Where(item => IsMatch(item.Key.Span))
                .Select(item => Convert.ToHexString(item.Key.Span)),
        ];

        static void Put(Transaction txn, int database, int first, int count)
        {
            txn.Select(database);
            var value = new byte[1_000];
            Enumerable.Range(first, count).ToList().ForEach(number => txn.Put(CreateMember(number), value));
        }

        void PutSpecialKeys(Transaction txn, string name)
        {
            txn.Select(database);
            txn.Put((byte[])[0xFF, .. Encoding.ASCII.GetBytes(name)], Key); // It is stored with an escape.
            txn.Put(Encoding.ASCII.GetBytes($"expired {name}"), Key, expiresAtMs: 3);
            if (name == "unapplied")
            {
                txn.Delete(CreateMember(0));
            }
        }
    }

    [Fact]
    public void Ranks_are_counted_only_once()
    {
        const int MemberCount = 40_000;
        PinSet(MemberCount);
        Apply(txn => AddMembers(txn, MemberCount, 1));
        var rows = StoredCollection.Open(_read, Key, _read.Read(Key)).Rows;
        var random = new Random(1);

        for (var i = 0; i < 50; i++)
        {
            var rank = random.Next(MemberCount);
            var row = rows.Scan(KeyRange.All, skip: rank, limit: 1).Single();
            Assert.True(row.Key.Span.EndsWith(CreateMember(rank)), $"Rank {rank}");
        }

        // More than one pass, because the rows are not retained, but not one pass for each rank.
        Assert.InRange(_store.State.CacheUsage.RowsLoaded, MemberCount + 1, 3 * MemberCount);
    }

    [Fact]
    public void Closing_the_store_ends_the_read()
    {
        const int MemberCount = 2_000; // More than the cache holds.
        PinSet(MemberCount);
        Apply(txn => AddMembers(txn, MemberCount, 1));

        _store.Dispose();

        Assert.Throws<StorageException>(() => RedisSet.Find(_read, Key)!.Enumerate().Count());
    }

    public void Dispose()
    {
        _pinned?.Dispose();
        _store.Dispose();
        _folder.Dispose();
    }

    private static byte[] CreateMember(int number) => Encoding.ASCII.GetBytes($"m{number:D99}");

    private static void AddMembers(Transaction txn, int first, int count)
    {
        var set = RedisSet.FindOrCreate(txn, Key);
        for (var number = first; number < first + count; number++)
        {
            set.Add(CreateMember(number));
        }
    }

    // The last member is not applied yet.
    private void PinSet(int memberCount)
    {
        Apply(txn => AddMembers(txn, 0, memberCount - 1));
        Append(txn => AddMembers(txn, memberCount - 1, 1));
        _pinned = _store.State.Visible.Pin();
        _read.BeginAt(nowUs: 1_000, _pinned);
    }

    private void Apply(Action<Transaction> write)
    {
        Append(write);
        while (_store.State.AppliedIndex < _store.State.LastIndex)
        {
            _store.State.Apply(_store.State.LastIndex, int.MaxValue);
        }
    }

    private void Append(Action<Transaction> write)
    {
        var txn = new Transaction(_store.State.LogTail);
        txn.Begin(nowMs: 1);
        write(txn);
        txn.CreateEntry();
        txn.Entry!.SetPosition(term: 1, _store.State.LastIndex + 1);
        _store.State.Add(txn.Entry);
        _store.State.MakeVisible(txn.Entry.Index);
    }
}
