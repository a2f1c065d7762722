namespace KvStore.Storage;

/// <summary>
/// Refuses an entry that the cache and the state machine could not process. Every node processes every entry on its
/// replication loop, and again after a restart, so such an entry would stop the whole cluster for good.
/// </summary>
/// <remarks>
/// Nodes treat keys and values as opaque, and the transaction bounds their size. They interpret only what is checked
/// here: types and times, which go into <see cref="KeySummary"/> and the expiry index, and collection IDs, which select
/// the ranges that are cached and deleted.
/// </remarks>
internal static class EntryValidator
{
    /// <summary>Checks an entry before it gets a log position, in time proportional to its number of rows.</summary>
    /// <exception cref="InvalidDataException">The entry must not be logged.</exception>
    public static void Validate(Entry entry)
    {
        var keyCount = entry.KeyCount;
        for (var i = 0; i < keyCount; i++)
        {
            var summary = KeySummary.Of(entry.GetRow(i));
            ThrowIf(summary.Type is { IsKnown: false }, "a key has an unknown type");
            ThrowIf(summary.ExpiresAtMs < 0 || summary.FieldExpiryMs < 0, "a key has a negative expiry");
        }

        foreach (var position in entry.KeyOrder.Span)
        {
            ThrowIf(position >= keyCount || entry.KeyOrder.Length != keyCount, "the order of the keys is invalid");
        }

        for (var i = keyCount; i < entry.RowCount; i++)
        {
            ThrowIf(entry.Block!.GetKey(i).Length < ElementRow.PrefixBytes, "an element has no collection ID");
        }

        for (var i = 0; i < entry.DroppedCollectionIds.Count; i++)
        {
            // A shorter ID would delete the elements of other collections, and a reserved one the users or the catalog.
            var isValid = ElementRow.IsCollectionId(entry.DroppedCollectionIds[i].Span);
            ThrowIf(!isValid, "a deleted collection has an invalid ID");
        }
    }

    private static void ThrowIf(bool isInvalid, string problem)
    {
        if (isInvalid)
        {
            throw new InvalidDataException($"The write was refused, because {problem}.");
        }
    }
}
