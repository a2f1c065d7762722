namespace KvStore.Storage;

/// <summary>Converts stored rows to the parts of <see cref="SlotRows"/>, without copying their bytes.</summary>
internal static class MovedRows
{
    public static MovedKey ToKey(DatabaseKey key, in StateRow row) => new()
    {
        Database = key.Database,
        Key = UnsafeByteOperations.UnsafeWrap(key.Key),
        Value = UnsafeByteOperations.UnsafeWrap(row.Value),
        Type = row.Type,
        ExpiresAtMs = row.IsDeleted ? 0 : row.ExpiresAtMs,
        IsDeleted = row.IsDeleted,
    };

    public static MovedElement ToElement(in StateRow row, bool isExpiryIndex) => new()
    {
        Name = UnsafeByteOperations.UnsafeWrap(ElementRow.GetElement(row.Key)),
        Value = UnsafeByteOperations.UnsafeWrap(row.Value),
        ExpiresAtMs = row.IsDeleted ? 0 : row.ExpiresAtMs,
        IsDeleted = row.IsDeleted,
        IsExpiryIndex = isExpiryIndex,
    };

    /// <param name="rows">Rows under <see cref="ElementRow.ScriptsId"/>, in order.</param>
    public static IEnumerable<MovedScript> ToScripts(IEnumerable<StateRow> rows)
    {
        var evictable = new HashSet<ReadOnlyMemory<byte>>(KeyComparer.Instance);
        foreach (var row in rows.Where(row => !row.IsDeleted))
        {
            var name = ElementRow.GetElement(row.Key);
            if (name.Span is [ScriptRow.EvictableTag, ..])
            {
                evictable.Add(name[1..]);
            }
            else if (name.Length == ScriptRow.Sha1HexLength)
            {
                yield return new MovedScript
                {
                    Sha1 = Encoding.ASCII.GetString(name.Span),
                    Source = UnsafeByteOperations.UnsafeWrap(row.Value),
                    IsEvictable = evictable.Contains(name),
                };
            }
        }
    }

    /// <summary>Returns the IDs under which a key has rows: none, its elements, and perhaps its expiry index.</summary>
    public static ByteString[] GetCollectionIds(in StateRow row) =>
        row.IsDeleted || row.Type.IsInline ? [] : GetIds(CollectionMetadata.Parser.ParseFrom(row.Value.Span));

    /// <inheritdoc cref="GetCollectionIds"/>
    public static ByteString[] GetIds(CollectionMetadata metadata) =>
        metadata.ExpiryIndexId.IsEmpty ? [metadata.Id] : [metadata.Id, metadata.ExpiryIndexId];

    /// <summary>Returns whether an idempotency key goes with some slots. One without a slot goes with all.</summary>
    public static bool Covers(this SlotSet slots, IdempotencyRow row) => !row.HasSlot || slots.Contains(row.Slot);
}
