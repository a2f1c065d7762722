using Google.Protobuf;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>Entries whose many rows are one block.</summary>
public sealed class RowBlockTests
{
    private static readonly byte[] Id = [.. Enumerable.Range(0, ElementRow.IdBytes).Select(i => (byte)i)];

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Readers_find_the_same_whether_rows_are_a_block_or_entries_of_their_own(int seed)
    {
        var random = new Random(seed);
        MemoryDisk[] disks = [new(), new()];
        var stores = Array.ConvertAll(disks, Open);
        for (var (step, shown) = (0, 0L); step < 600; step++)
        {
            var index = stores[0].LastIndex + 1;
            var writes = Enumerable.Range(0, random.Next(1, 9))
                .Select(_ => WriteOf(index, random))
                .DistinctBy(write => write.Key)
                .ToList();
            Append(stores[0], new Entry { Index = index, Term = 1, Mutations = { writes } });
            Append(stores[1], random.Next(3) == 0
                ? new Entry { Index = index, Term = 1, Mutations = { writes } }
                : new Entry { Index = index, Term = 1, PackedRows = RowBlock.Pack(writes) });
            for (var last = shown + (random.Next(2) * random.NextInt64(index - shown + 1)); shown < last;)
            {
                shown++;
                Array.ForEach(stores, store => store.MakeVisible(shown));
            }

            var what = random.Next(20);
            if (what == 0 && shown > stores[0].AppliedIndex)
            {
                Array.ForEach(stores, store => store.Apply(shown, int.MaxValue));
            }
            else if (what == 1 && shown < index)
            {
                Array.ForEach(stores, store => store.Truncate(shown));
                Array.ForEach(stores, store => store.Commit(null));
            }
            else if (what == 2)
            {
                stores = Array.ConvertAll(disks, Open);
                shown = stores[0].LastIndex;
            }

            Assert.Equal(Read(stores[0]), Read(stores[1]));
        }
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(1, true)] // It is noted what is about to be applied.
    [InlineData(2, false)]
    [InlineData(2, true)] // The rows are in the state, and *applied* does not know it.
    public void A_crash_while_rows_go_into_the_state_loses_and_doubles_nothing(int sync, bool isSafe)
    {
        var disk = new MemoryDisk();
        var store = Open(disk);
        Append(store, Block(1, ("a", "1"), ("b", "1"), ("c", "1")));
        store.MakeVisible(1);
        store.Apply(1, int.MaxValue);
        Append(
            store,
            new Entry
            {
                Index = 2,
                Term = 1,
                Key = ByteString.CopyFromUtf8("b"),
                Value = ByteString.CopyFromUtf8("2")
            });
        Append(store, Block(3, ("a", "3"), ("b", "3"), ("d", "3")));
        Append(store, new Entry { Index = 4, Term = 1, Key = ByteString.CopyFromUtf8("d"), IsDelete = true });
        Array.ForEach([2L, 3L, 4L], store.MakeVisible);
        disk.NextSync = () =>
            --sync > 0 ? SyncOutcome.Succeeds : isSafe ? SyncOutcome.CrashesAfterSync : SyncOutcome.CrashesBeforeSync;
        Assert.Throws<SimulatedCrashException>(() => store.Apply(4, int.MaxValue));
        disk.Crash(new Random(1));
        disk.NextSync = () => SyncOutcome.Succeeds;

        var again = Open(disk);

        Assert.Equal(again.AppliedIndex, again.Bounds.AppliedIndex);
        using var applied = again.OpenAppliedView();
        Assert.All(applied.AllRows(), row => Assert.InRange(row.Index, 1, again.AppliedIndex));
        using var view = again.OpenView(again.LastIndex, prefixOnly: false, nowMs: 0);
        Assert.Equal(["a=3@3", "b=3@3", "c=1@1"], view.AllRows().Select(Describe));
    }

    [Fact]
    public void The_database_takes_many_rows_as_files_and_keeps_them()
    {
        using var folder = new TemporaryFolder();
        using (var store = NodeStore.Open(folder.Path, "node"))
        {
            store.MinIngestRows = 1;
            for (var index = 1; index <= 3; index++)
            {
                Append(
                    store,
                    Block(index, [.. Enumerable.Range(0, 500).Select(i => ($"k{(index * 100) + i}", $"{index}"))]));
                store.MakeVisible(index);
            }

            Assert.True(store.BlockBytes > 0);
            store.Apply(3, int.MaxValue);
            Assert.Equal((0, 3L), (store.BlockBytes, store.Visible.Read("k777"u8).Position.Index));
        }

        using var again = NodeStore.Open(folder.Path, "node");
        using var view = again.OpenAppliedView();
        Assert.Equal(700, view.Rows().Count());
        Assert.Equal(
            (1L, 2L, 3L),
            (again.Visible.Read("k100"u8).Position.Index,
                again.Visible.Read("k299"u8).Position.Index,
                again.Visible.Read("k300"u8).Position.Index));
    }

    [Fact]
    public void A_command_decides_anew_when_a_block_has_changed_what_it_read_and_not_for_other_keys()
    {
        var store = Open(new MemoryDisk());
        var touched = new Transaction(store.LogTail);
        var other = new Transaction(store.LogTail);
        touched.Begin(0);
        other.Begin(0);
        touched.Read("k5"u8);
        Assert.Null(other.Read("other"u8).Value);

        Append(store, Block(1, [.. Enumerable.Range(0, 5_000).Select(i => ($"k{i}", "x"))]));

        Assert.False(touched.Validate(0));
        Assert.True(other.Validate(0));
    }

    [Fact]
    public void A_block_that_is_not_whole_is_refused()
    {
        var bytes = Block(1, ("a", "1"), ("b", "2")).PackedRows.ToByteArray();
        for (var length = 0; length < bytes.Length; length++)
        {
            Assert.Throws<StorageException>(() => new RowBlock(bytes.AsMemory(0, length), index: 1));
        }

        Assert.Equal(2, new RowBlock(bytes, index: 1).Count);
    }

    private static NodeStore Open(MemoryDisk disk)
    {
        var store = NodeStore.Open(new MemoryEngine(disk), "node", new Random(1));
        store.MinIngestRows = 3;
        return store;
    }

    private static Entry Block(long index, params (string Key, string Value)[] writes) => new()
    {
        Index = index,
        Term = 1,
        PackedRows = RowBlock.Pack(writes.Select(write =>
            new Entry { Key = ByteString.CopyFromUtf8(write.Key), Value = ByteString.CopyFromUtf8(write.Value) })),
    };

    private static Entry WriteOf(long index, Random random)
    {
        var name = Encoding.UTF8.GetBytes($"{random.Next(30):d2}");
        var isDelete = random.Next(3) == 0;
        return new Entry
        {
            Index = index,
            Term = 1,
            Key = ByteString.CopyFrom(random.Next(2) == 0 ? name : ElementRow.CreateKey(Id, name)),
            Value = ByteString.CopyFromUtf8(isDelete ? "" : $"v{index}"),
            IsDelete = isDelete,
        };
    }

    private static void Append(NodeStore store, Entry entry)
    {
        store.Add(entry);
        store.AppendRow(new LogSlice(entry.Index, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
        store.Commit(null);
    }

    // In every way in which there are readers.
    private static List<string> Read(NodeStore store)
    {
        var found = new List<string>();
        var elements = ElementRow.GetRange(Id);
        foreach (var (name, source) in new[] { ("shown", store.Visible), ("newest", store.LogTail) })
        {
            for (var i = 0; i < 30; i++)
            {
                var key = Encoding.UTF8.GetBytes($"{i:d2}");
                Add(name, key, source.Read(key));
                Add(name, key, source.Read(ElementRow.CreateKey(Id, key)));
            }

            found.AddRange(source.ScanKeys("07"u8.ToArray()).Select(row => $"{name} key {Describe(row)}"));
            found.AddRange(source.Scan(elements with { Limit = 9 }).Select(row => $"{name} element {Describe(row)}"));
            found.AddRange(source.Scan(elements with { Limit = 9, IsReverse = true })
                .Select(row => $"{name} reverse {Describe(row)}"));
        }

        using var view = store.OpenView(store.LastIndex, prefixOnly: false, nowMs: 0);
        found.AddRange(view.AllRows().Select(row => $"state {Describe(row)}"));
        return found;

        void Add(string name, byte[] key, ReadResult read) => found.Add(
            $"{name} {Encoding.UTF8.GetString(key)} {(read.Value is { } value ? $"{Encoding.UTF8.GetString(value.Span)}@{read.Position.Index}" : "-")}");
    }

    private static string Describe(StateRow row) =>
        $"{Encoding.UTF8.GetString(row.Key.Span[(ElementRow.IsElementKey(row.Key.Span) ? 1 + ElementRow.IdBytes : 0)..])}="
        + $"{Encoding.UTF8.GetString(row.Value.Span)}@{row.Index}";
}
