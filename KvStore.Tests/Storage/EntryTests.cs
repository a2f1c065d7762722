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

        Assert.Equal(inline.ToByteArray(), listed.ListedMutations[0].ToByteArray());
        Assert.Equal(listed.GetMutations(), inline.GetMutations());
    }
}
