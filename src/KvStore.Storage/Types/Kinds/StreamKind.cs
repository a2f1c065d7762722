namespace KvStore.Storage;

/// <summary>The type of a <see cref="RedisStream"/>.</summary>
public sealed class StreamKind : ValueKind
{
    /// <inheritdoc/>
    public override string Name => "stream";

    /// <inheritdoc/>
    public override string ReadCommand => "xrange";

    internal override KeyspaceEventFlags EventClass => KeyspaceEventFlags.Stream;

    internal override bool MayBeEmpty => true;

    /// <inheritdoc/>
    public override string GetEncoding(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row) => "stream";
}
