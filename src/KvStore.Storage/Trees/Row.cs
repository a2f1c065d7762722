namespace KvStore.Storage;

/// <summary>A row of a <see cref="RowTree"/>, or a deletion of one.</summary>
/// <param name="Key">The row's key within its tree. For a collection, this is the element's name.</param>
/// <param name="ExpiresAtMs">The expiry in cluster time, or 0 if the row has no TTL. Trees only store it.</param>
public readonly record struct Row(ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Value, long ExpiresAtMs = 0) : IKeyed
{
    private const long DeletedMs = long.MinValue;

    internal bool IsDeleted => ExpiresAtMs == DeletedMs;

    /// <summary>Whether a transaction that writes the row knows that it did not exist before.</summary>
    internal bool IsCreated { get; init; }

    internal static Row Deletion(ReadOnlyMemory<byte> key) => new(key, default, DeletedMs);
}
