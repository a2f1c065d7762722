namespace KvStore.Storage;

/// <summary>What a key holds.</summary>
/// <param name="Value">Null when it has none.</param>
/// <param name="Position">
/// The write that this is of; without one, a place in the log where the key has no value.
/// </param>
/// <param name="ExpiresAtMs">When the value ends, in the cluster's time; 0 for never.</param>
/// <param name="Type">What the value is; of a collection it is a <see cref="CollectionMetadata"/>.</param>
internal readonly record struct ReadResult(
    ReadOnlyMemory<byte>? Value, LogPosition Position, long ExpiresAtMs = 0, DataType Type = DataType.String)
{
    /// <summary>Only the disk knows, and it was not to be asked.</summary>
    public static ReadResult NotCached { get; } = new(null, new LogPosition(0, -1));

    public bool IsNotCached => Position.Index < 0;

    /// <summary>What a write leaves behind.</summary>
    public static ReadResult FromWrite(Entry write)
    {
        ReadOnlyMemory<byte>? value = write.Value.Memory;
        // An untyped null would become an empty value.
        return new ReadResult(
            write.IsDelete ? null : value, new LogPosition(write.Term, write.Index), write.ExpiresAtMs, write.Type);
    }

    /// <summary>What is left of it at a later time, in milliseconds since 1970.</summary>
    public ReadResult AsOf(long nowMs) =>
        ExpiresAtMs > 0 && ExpiresAtMs <= nowMs ? new ReadResult(null, Position) : this;
}
