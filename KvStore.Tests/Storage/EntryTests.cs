using KvStore.Storage;
using KvStore.Tests.Redis;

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

    [Fact]
    public void A_key_that_a_transaction_creates_and_deletes_is_no_change_for_watchers()
    {
        using var store = new CommandHarness();
        store.Execute("SET", "deleted", "1", "EX", "100");

        store.ExecuteTransaction([["SET", "draft", "2"], ["RENAME", "draft", "final"], ["DEL", "deleted"]]);

        var keys = store.LastEntry!.GetKeyRowsWithWholeStrings().Select(row => Encoding.UTF8.GetString(row.Key.Span));
        Assert.Equal(["deleted", "final"], keys);
    }
}
