using System.IO.Hashing;

namespace KvStore.Storage;

/// <summary>Compares keys bytewise, and supports dictionary lookups by span without allocating a key.</summary>
public sealed class KeyComparer
    : IEqualityComparer<ByteString>,
    IEqualityComparer<ReadOnlyMemory<byte>>,
    IAlternateEqualityComparer<ReadOnlySpan<byte>, ByteString>,
    IAlternateEqualityComparer<ReadOnlySpan<byte>, ReadOnlyMemory<byte>>
{
    /// <summary>The comparer, which has no state.</summary>
    public static readonly KeyComparer Instance = new();

    private static long _seed;

    /// <summary>
    /// Makes hashes unpredictable, so that a client cannot prepare keys that collide. Call it before anything is
    /// hashed. The simulation does not, because the order of evictions must be reproducible.
    /// </summary>
    public static void RandomizeHashes() => _seed = Random.Shared.NextInt64();

    /// <summary>Computes the non-negative hash by which the cache and its change tracker identify a key.</summary>
    internal static int HashKey(ReadOnlySpan<byte> key) => Instance.GetHashCode(key) & int.MaxValue;

    /// <summary>Computes the hash by which the <see cref="AccessTable"/> identifies a client's key.</summary>
    /// <remarks>
    /// It must be the same in every process, because followers report it to the leader. Keys that collide cost no time
    /// there, and only blur each other's history.
    /// </remarks>
    internal static ulong HashLong(int ns, ReadOnlySpan<byte> key) => XxHash3.HashToUInt64(key, seed: ns);

    /// <inheritdoc/>
    public ByteString Create(ReadOnlySpan<byte> alternate) => ByteString.CopyFrom(alternate);

    /// <inheritdoc/>
    public bool Equals(ReadOnlySpan<byte> alternate, ByteString other) => alternate.SequenceEqual(other.Span);

    /// <inheritdoc/>
    public bool Equals(ByteString? x, ByteString? y) => x!.Span.SequenceEqual(y!.Span);

    /// <inheritdoc/>
    public int GetHashCode(ReadOnlySpan<byte> alternate) => (int)XxHash3.HashToUInt64(alternate, _seed);

    /// <inheritdoc/>
    public int GetHashCode(ByteString key) => GetHashCode(key.Span);

    ReadOnlyMemory<byte> IAlternateEqualityComparer<ReadOnlySpan<byte>, ReadOnlyMemory<byte>>.Create(
        ReadOnlySpan<byte> alternate) => alternate.ToArray();

    bool IAlternateEqualityComparer<ReadOnlySpan<byte>, ReadOnlyMemory<byte>>.Equals(
        ReadOnlySpan<byte> alternate, ReadOnlyMemory<byte> other) => alternate.SequenceEqual(other.Span);

    bool IEqualityComparer<ReadOnlyMemory<byte>>.Equals(ReadOnlyMemory<byte> x, ReadOnlyMemory<byte> y) =>
        x.Span.SequenceEqual(y.Span);

    int IEqualityComparer<ReadOnlyMemory<byte>>.GetHashCode(ReadOnlyMemory<byte> key) => GetHashCode(key.Span);
}
