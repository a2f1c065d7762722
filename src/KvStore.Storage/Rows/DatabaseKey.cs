namespace KvStore.Storage;

/// <summary>A key as clients name it: the number of its database, and its bytes.</summary>
public readonly record struct DatabaseKey(int Database, ReadOnlyMemory<byte> Key)
{
    /// <inheritdoc/>
    public bool Equals(DatabaseKey other) => Database == other.Database && Key.Span.SequenceEqual(other.Key.Span);

    /// <inheritdoc/>
    public override int GetHashCode() => KeyComparer.Instance.GetHashCode(Key.Span) ^ Database;
}
