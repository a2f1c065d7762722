namespace KvStore.Storage;

/// <summary>A key of a <see cref="SlotSnapshot"/>, without its value.</summary>
/// <param name="Bytes">Its size; see <see cref="KeySize"/>.</param>
public readonly record struct ListedKey(DatabaseKey Key, long Bytes, bool HasExpiry);
