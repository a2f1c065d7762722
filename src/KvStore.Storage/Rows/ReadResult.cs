namespace KvStore.Storage;

/// <summary>The result of reading one row.</summary>
/// <param name="Value">
/// The value, or null if the row does not exist. A collection's value is its encoded <see cref="CollectionMetadata"/>.
/// </param>
/// <param name="Position">
/// The log position of the write that produced the value or, for a missing row, a position at which it was missing.
/// </param>
/// <param name="ExpiresAtMs">The expiry in cluster time (milliseconds), or 0 if there is no TTL.</param>
public readonly record struct ReadResult(
    ReadOnlyMemory<byte>? Value, LogPosition Position, long ExpiresAtMs = 0, DataType Type = DataType.String)
{
    /// <summary>The result of a cache-only read that would have needed the disk.</summary>
    internal static ReadResult NotCached { get; } = new(null, new LogPosition(0, -1));

    internal bool IsNotCached => Position.Index < 0;

    /// <summary>Whether the row exists and holds a string, inline or chunked.</summary>
    public bool IsString => Value is not null && Type.IsString;

    /// <summary>Returns the result of reading a row or a tombstone.</summary>
    public static ReadResult FromRow(in StateRow row, LogPosition position) =>
        row.IsDeleted ? new ReadResult(null, position) : new ReadResult(row.Value, position, row.ExpiresAtMs, row.Type);

    /// <summary>Applies the TTL: returns a missing row if this one has expired at <paramref name="nowMs"/>.</summary>
    internal ReadResult AsOf(long nowMs) =>
        ExpiresAtMs > 0 && ExpiresAtMs <= nowMs ? new ReadResult(null, Position) : this;
}
