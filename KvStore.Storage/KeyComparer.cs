using System.IO.Hashing;

namespace KvStore.Storage;

/// <summary>Compares keys bytewise, and supports dictionary lookups by span without allocating a key.</summary>
internal sealed class KeyComparer
    : IEqualityComparer<ByteString>, IAlternateEqualityComparer<ReadOnlySpan<byte>, ByteString>, IComparer<ByteString>
{
    public static readonly KeyComparer Instance = new();

    public ByteString Create(ReadOnlySpan<byte> alternate) => ByteString.CopyFrom(alternate);

    public bool Equals(ReadOnlySpan<byte> alternate, ByteString other) => alternate.SequenceEqual(other.Span);

    public bool Equals(ByteString? x, ByteString? y) => x!.Span.SequenceEqual(y!.Span);

    public int Compare(ByteString? x, ByteString? y) => x!.Span.SequenceCompareTo(y!.Span);

    public int GetHashCode(ReadOnlySpan<byte> alternate) => (int)XxHash3.HashToUInt64(alternate);

    public int GetHashCode(ByteString key) => GetHashCode(key.Span);
}
