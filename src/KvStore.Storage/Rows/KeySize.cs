namespace KvStore.Storage;

/// <summary>
/// The size of a key, as a database's limit counts it. It is a function of the key's own row, so every node derives
/// the same totals from the log, and from a snapshot.
/// </summary>
/// <remarks>
/// A key counts its name, its value before compression, and <see cref="OverheadBytes"/>. So does each element of a
/// collection, and a member of a set or a sorted set counts twice, because it has two rows. The consumer groups of a
/// stream and the expiry indexes do not count.
/// </remarks>
public static class KeySize
{
    /// <summary>What a key or an element counts besides its bytes: about what it takes to store a row.</summary>
    public const int OverheadBytes = 48;

    /// <summary>Returns the size of a key's row without <see cref="OverheadBytes"/>; 0 for a tombstone.</summary>
    internal static long Of(in StateRow row) =>
        row.IsDeleted ? 0 : Of(row.Key.Length, row.Type.IsInline, row.Value.Span);

    /// <summary>Returns the size of a key without <see cref="OverheadBytes"/>; 0 if it is missing.</summary>
    internal static long Of(int storedKeyBytes, in ReadResult row) =>
        row.Value is { } value ? Of(storedKeyBytes, row.Type.IsInline, value.Span) : 0;

    /// <summary>Returns the size of a row in its stored form, without <see cref="OverheadBytes"/>.</summary>
    internal static long OfStored(ReadOnlySpan<byte> storedKey, ReadOnlySpan<byte> row) =>
        Of(storedKey.Length, StateRow.DecodeType(row).IsInline, row[StateRow.HeaderBytes..]);

    private static long Of(int storedKeyBytes, bool isInline, ReadOnlySpan<byte> value) =>
        storedKeyBytes + value.Length + (isInline ? 0 : CollectionMetadata.ReadElementBytes(value));
}
