using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>Commands with many keys: how they read the disk, and when they conflict.</summary>
public sealed class ReadAheadTests : IDisposable
{
    private const int KeyCount = 300;

    private static readonly ReadOnlyMemory<byte>[] Keys =
        [.. Enumerable.Range(0, KeyCount).Select(i => (ReadOnlyMemory<byte>)Encoding.ASCII.GetBytes($"key{i:D4}"))];

    private readonly MemoryDisk _disk = new();
    private readonly NodeStore _store;

    public ReadAheadTests()
    {
        _store = NodeStore.Open(new MemoryEngine(_disk), "node", new Random(1), cacheBytes: 1 << 20);
        _store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
    }

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void Announced_keys_are_read_from_disk_once_and_in_batches(int database)
    {
        Append(Keys.Where((_, i) => i % 3 != 0), "applied", database);
        Apply();
        Append(Keys.Where((_, i) => i % 5 == 1), "unapplied", database);
        var txn = Begin(_store.State.Visible, database);
        _disk.ReadCount = 0;

        var first = Read(txn, Keys[0]);
        var readCountAfterFirst = _disk.ReadCount;
        string?[] values = [first, .. Keys[1..].Select(key => Read(txn, key))];

        Assert.InRange(readCountAfterFirst, 100, 128);
        Assert.Equal(KeyCount - (KeyCount / 5), _disk.ReadCount);
        Assert.Equal(Keys.Select((_, i) => i % 5 == 1 ? "unapplied" : i % 3 != 0 ? "applied" : null), values);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_write_to_a_key_that_was_read_ahead_is_a_conflict_and_is_not_hidden_by_the_cache(bool isLogTail)
    {
        Append(Keys, "old");
        Apply();
        var source = isLogTail ? _store.State.LogTail : _store.State.Visible;
        var txn = Begin(source);
        _disk.OnReadCompleted = () =>
        {
            _disk.OnReadCompleted = () => { };
            Append([Keys[0]], "new");
            Apply();
        };

        var values = Array.ConvertAll(Keys, key => Read(txn, key));

        Assert.Equal("old", values[0]);
        Assert.False(txn.Validate(nowMs: 1));
        Assert.Equal("new", Read(Begin(source), Keys[0]));
    }

    [Fact]
    public void Applying_the_entries_that_a_write_has_seen_is_no_conflict()
    {
        Append([Keys[0]], "seen");
        var txn = Begin(_store.State.LogTail);
        Array.ForEach(Keys[1..], key => Read(txn, key));

        // So many keys share the change tracker's stripes with those that were read.
        Append(Enumerable.Range(0, 10_000).Select(i => (ReadOnlyMemory<byte>)Encoding.ASCII.GetBytes($"o{i}")), "");
        _store.State.Apply(target: 1, int.MaxValue);

        Assert.True(txn.Validate(nowMs: 1));
    }

    [Fact]
    public void In_a_bulk_load_a_shared_thread_does_not_ask_the_storage_engine_for_many_keys()
    {
        var txn = new Transaction(_store.State.LogTail);
        txn.Begin(nowMs: 1);
        txn.Budget.IsCacheOnly = true;
        Assert.Null(Read(txn, Keys[0])); // The engine answers for keys of this length without the disk.

        txn.Expect(KeyCount, Keys, keys => keys);
        Assert.Null(Read(txn, Keys[2]));
        _disk.BulkLoad = BulkLoad.Blobs;
        txn.Expect(KeyCount, Keys, keys => keys);

        var error = Assert.Throws<ExecutionInterruptedException>(() => Read(txn, Keys[1]));
        Assert.Equal(Interruption.NeedsDisk, error.Reason);
    }

    [Fact]
    public void A_bulk_load_of_blobs_is_applied_in_larger_batches_once_it_has_a_backlog()
    {
        _disk.BulkLoad = BulkLoad.Blobs;
        var value = new string('v', 1_000);
        for (var i = 0; i < 100; i++)
        {
            Append(Keys, value);
            _store.Log.Append(new LogSlice(i + 1, 1, Google.Protobuf.ByteString.Empty));
        }

        _store.Commit(hardState: null);

        Assert.InRange(ApplyBatch(), 40, 60);
        ApplyBatch();
        Assert.Equal(2, ApplyBatch());

        long ApplyBatch()
        {
            var before = _store.State.AppliedIndex;
            _store.State.BeginApply(_store.State.LastIndex, int.MaxValue, out _)();
            _store.State.EndApply();
            return _store.State.AppliedIndex - before;
        }
    }

    private static Transaction Begin(KeySource source, int database = 0)
    {
        var txn = new Transaction(source);
        txn.Begin(nowMs: 1);
        txn.Select(database);
        txn.Expect(KeyCount, Keys, keys => keys);
        return txn;
    }

    private static string? Read(Transaction txn, ReadOnlyMemory<byte> key) =>
        txn.Read(key.Span).Value is { } value ? Encoding.ASCII.GetString(value.Span) : null;

    // Like a follower, which does not cache what it applies.
    private void Append(IEnumerable<ReadOnlyMemory<byte>> keys, string value, int database = 0)
    {
        var txn = new Transaction(_store.State.LogTail);
        txn.Begin(nowMs: 1);
        txn.Select(database);
        foreach (var key in keys)
        {
            txn.Put(key, Encoding.ASCII.GetBytes(value));
        }

        txn.CreateEntry();
        txn.Entry!.SetPosition(term: 1, _store.State.LastIndex + 1);
        txn.Entry.IsLocal = false;
        _store.State.Add(txn.Entry);
        _store.State.MakeVisible(txn.Entry.Index);
        _store.State.Cache.Table.Keys.Clear();
    }

    private void Apply() => _store.State.Apply(_store.State.LastIndex, int.MaxValue);
}
