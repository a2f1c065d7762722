using KvStore.Storage;

namespace KvStore.Tests.Storage;

public sealed class EntryTests
{
    // Every watcher of a node goes through all keys of every entry.
    [Fact]
    public void The_keys_of_an_entry_are_enumerated_without_an_object_for_each()
    {
        const int Count = 10_000;
        var rows = Enumerable.Range(0, Count)
            .Select(i => new StateRow(Encoding.ASCII.GetBytes($"key{i}"), Index: 0, "value"u8.ToArray()));
        var keyRows = new Entry { PackedRows = RowBlock.Pack(rows) }.GetKeyRowsWithWholeStrings();
        var before = GC.GetAllocatedBytesForCurrentThread();

        var valueBytes = keyRows.Sum(row => row.Value.Length);

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, Count);
        Assert.Equal(5 * Count, valueBytes);
    }
}
