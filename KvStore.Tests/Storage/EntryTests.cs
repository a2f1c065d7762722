using Google.Protobuf;
using KvStore.Storage;

namespace KvStore.Tests.Storage;

public sealed class EntryTests
{
    // The previous release nests an Entry for each mutation.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_mutation_is_encoded_like_an_entry_that_holds_it_inline(bool isDeletion)
    {
        var row = isDeletion
            ? StateRow.Deletion("key"u8.ToArray(), isExpiration: true)
            : new StateRow("key"u8.ToArray(), Index: 0, "value"u8.ToArray(), ExpiresAtMs: 9, DataType.Hash);
        var inline = Entry.FromRow(row);
        var listed = new Entry { ListedMutations = { Mutation.FromRow(row) } };

        inline.SetPosition(term: 2, index: 7);
        listed.SetPosition(term: 2, index: 7);
        (listed.ListedMutations[0].Term, listed.ListedMutations[0].Index) = (2, 7);

        Assert.Equal(inline.ToByteArray(), listed.ListedMutations[0].ToByteArray());
        Assert.Equal(listed.GetMutations(), inline.GetMutations());
    }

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
