using Google.Protobuf;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>Tests entries whose writes are packed into a <see cref="RowBlock"/>.</summary>
public sealed class RowBlockTests
{
    [Theory]
    [InlineData(1, false)]
    [InlineData(1, true)] // The intent to apply is durable, and the rows are not.
    [InlineData(2, false)]
    [InlineData(2, true)] // The rows are ingested, and the applied index is not updated.
    public void A_crash_during_ingestion_neither_loses_nor_repeats_writes(int crashAtSync, bool isAfterSync)
    {
        var disk = new MemoryDisk();
        var store = Open(disk);
        Append(store, CreatePackedEntry(1, ("a", "1"), ("b", "1"), ("c", "1")));
        store.State.MakeVisible(1);
        store.State.Apply(1, int.MaxValue);
        var put = new Entry { Key = ByteString.CopyFromUtf8("b"), Value = ByteString.CopyFromUtf8("2") };
        Append(store, new Entry(put) { Index = 2, Term = 1 });
        Append(store, CreatePackedEntry(3, ("a", "3"), ("b", "3"), ("d", "3")));
        Append(store, new Entry { Index = 4, Term = 1, Key = ByteString.CopyFromUtf8("d"), IsDelete = true });
        Array.ForEach([2L, 3L, 4L], store.State.MakeVisible);
        var syncCount = 0;
        var crash = isAfterSync ? SyncOutcome.CrashesAfterSync : SyncOutcome.CrashesBeforeSync;
        disk.NextSync = () =>
        {
            syncCount++;
            return syncCount < crashAtSync ? SyncOutcome.Succeeds : crash;
        };
        Assert.Throws<SimulatedCrashException>(() => store.State.Apply(4, int.MaxValue));
        disk.Crash(new Random(1));
        disk.NextSync = () => SyncOutcome.Succeeds;

        var reopened = Open(disk);

        Assert.Equal(reopened.State.AppliedIndex, reopened.Bounds.AppliedIndex);
        using var applied = reopened.State.OpenAppliedView();
        Assert.All(applied.AllRows(), row => Assert.InRange(row.Index, 1, reopened.State.AppliedIndex));
        using var view = reopened.State.OpenView(reopened.State.LastIndex, prefixOnly: false, nowMs: 0);
        Assert.Equal(["a=3@3", "b=3@3", "c=1@1"], view.AllRows().Select(Describe));
        var txn = new Transaction(reopened.State.LogTail);
        txn.Begin(nowMs: 0);
        Assert.Equal(3, txn.Keyspace.Count().Keys);
    }

    [Fact]
    public void Rows_ingested_into_RocksDB_survive_a_restart()
    {
        using var folder = new TemporaryFolder();
        using (var store = NodeStore.Open(folder.Path, "node"))
        {
            store.State.MinIngestRows = 1;
            for (var index = 1; index <= 3; index++)
            {
                var writes = Enumerable.Range(0, 500).Select(i => ($"k{(index * 100) + i}", $"{index}"));
                Append(store, CreatePackedEntry(index, [.. writes]));
                store.State.MakeVisible(index);
            }

            Assert.True(store.State.HasBulkWrites);
            store.State.Apply(3, int.MaxValue);
            Assert.Equal((false, 3L), (store.State.HasBulkWrites, store.State.Visible.Read("k777"u8).Position.Index));
        }

        using var reopened = NodeStore.Open(folder.Path, "node");
        using var view = reopened.State.OpenAppliedView();
        Assert.Equal(700, view.Rows().Count());
        Assert.Equal(1, reopened.State.Visible.Read("k100"u8).Position.Index);
        Assert.Equal(2, reopened.State.Visible.Read("k299"u8).Position.Index);
        Assert.Equal(3, reopened.State.Visible.Read("k300"u8).Position.Index);
    }

    [Fact]
    public void A_block_invalidates_only_the_transactions_that_read_its_keys()
    {
        var store = Open(new MemoryDisk());
        var conflicting = new Transaction(store.State.LogTail);
        var unrelated = new Transaction(store.State.LogTail);
        conflicting.Begin(0);
        unrelated.Begin(0);
        conflicting.Read("k5"u8);
        Assert.Null(unrelated.Read("other"u8).Value);

        Append(store, CreatePackedEntry(1, [.. Enumerable.Range(0, 5_000).Select(i => ($"k{i}", "x"))]));

        Assert.False(conflicting.Validate(0));
        Assert.True(unrelated.Validate(0));
    }

    [Fact]
    public void A_truncated_block_is_rejected()
    {
        var bytes = CreatePackedEntry(1, ("a", "1"), ("b", "2")).PackedRows.ToByteArray();
        for (var length = 0; length < bytes.Length; length++)
        {
            Assert.Throws<StorageException>(() => new RowBlock(bytes.AsMemory(0, length)));
        }

        Assert.Equal(2, new RowBlock(bytes).Count);
    }

    [Theory]
    [InlineData(3, "key2")] // Blocked clients are served in this order.
    [InlineData(RowBlock.MinLargeRows, "key0")]
    public void A_write_to_several_keys_is_packed_and_keeps_their_order_unless_it_is_large(int keyCount, string first)
    {
        using var store = Open(new MemoryDisk());
        var txn = new Transaction(store.State.LogTail);
        txn.Begin(nowMs: 1);
        for (var i = keyCount - 1; i >= 0; i--)
        {
            txn.Put(Encoding.UTF8.GetBytes($"key{i}"), new byte[10]);
        }

        txn.CreateEntry();

        var received = Entry.Parser.ParseFrom(txn.Entry!.ToByteString());
        Assert.False(received.PackedRows.IsEmpty);
        Assert.Equal(first, Encoding.UTF8.GetString(received.GetKeyRows().First().Key.Span));
        Assert.Equal(keyCount, received.GetKeyRows().DistinctBy(row => Convert.ToHexString(row.Key.Span)).Count());
    }

    private static NodeStore Open(MemoryDisk disk)
    {
        var store = NodeStore.Open(new MemoryEngine(disk), "node", new Random(1));
        store.State.MinIngestRows = 3;
        return store;
    }

    private static Entry CreatePackedEntry(long index, params (string Key, string Value)[] writes) => new()
    {
        Index = index,
        Term = 1,
        PackedRows = RowBlock.Pack(writes.Select(write =>
            new StateRow(Encoding.UTF8.GetBytes(write.Key), Index: 0, Encoding.UTF8.GetBytes(write.Value)))),
    };

    private static void Append(NodeStore store, Entry entry)
    {
        store.State.Add(entry.WithReplaced(store));
        store.Log.Append(new LogSlice(entry.Index, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
        store.Commit(null);
    }

    private static string Describe(StateRow row) =>
        $"{Encoding.UTF8.GetString(row.Key.Span)}={Encoding.UTF8.GetString(row.Value.Span)}@{row.Index}";
}
