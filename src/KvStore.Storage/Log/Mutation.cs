namespace KvStore.Storage;

// The serialized fields are generated from log.proto.
public sealed partial class Mutation
{
    /// <summary>Creates the mutation that writes a row or a tombstone, without a log position.</summary>
    internal static Mutation FromRow(StateRow row) => new()
    {
        Key = UnsafeByteOperations.UnsafeWrap(row.Key),
        Value = UnsafeByteOperations.UnsafeWrap(row.Value),
        IsDelete = row.IsDeleted,
        IsExpiration = row.IsExpiration,
        ExpiresAtMs = row.IsDeleted ? 0 : row.ExpiresAtMs,
        Type = row.Type,
    };

    /// <summary>Returns the row or the tombstone that the mutation produces.</summary>
    public StateRow ToRow() => IsDelete || IsExpiration
        ? StateRow.Deletion(Key.Memory, IsExpiration) with { Index = Index }
        : new StateRow(Key.Memory, Index, Value.Memory, ExpiresAtMs, Type);
}
