using System.Text.Unicode;

namespace KvStore.Storage;

/// <summary>The limits on keys and values, shared by the HTTP API and the Redis protocol.</summary>
public static class Limits
{
    /// <summary>The size limit of a key.</summary>
    public const int MaxKeyBytes = 64 << 10;

    /// <summary>The limit on a text key, which is the only kind that HTTP clients can write.</summary>
    public const int MaxTextKeyBytes = 1024;

    /// <summary>
    /// The size limit of other names: of channels, tracking prefixes, clients, users, consumer groups, consumers and
    /// producers. The rows of a stream store the length of a name in 16 bits.
    /// </summary>
    public const int MaxNameBytes = ushort.MaxValue;

    /// <summary>The size limit of a string, a list element, and a value in a hash or a stream.</summary>
    public const int MaxValueBytes = 64 << 20;

    /// <summary>
    /// The size limit of a member of a set or a sorted set, and of the name of a hash field. Such a name is part of a
    /// RocksDB key, which RocksDB copies into its indexes and its manifest while the replication loop waits.
    /// </summary>
    public const int MaxMemberBytes = 8 << 20;

    /// <summary>
    /// The size limit of a Redis request. It leaves room for other arguments beside the largest value.
    /// </summary>
    public const int MaxRequestBytes = MaxValueBytes + (16 << 20);

    /// <summary>
    /// The size above which a request, a reply or a write is <i>large</i>: too large to be copied on a shared thread,
    /// sent to a peer in one piece, or held in memory for every client at once.
    /// </summary>
    public const int LargeBytes = 2 << 20;

    /// <summary>Returns whether a key is 1 to <see cref="MaxTextKeyBytes"/> bytes of UTF-8 without U+0000.</summary>
    public static bool IsTextKey(ReadOnlySpan<byte> key) =>
        key.Length is > 0 and <= MaxTextKeyBytes && !key.Contains((byte)0) && Utf8.IsValid(key);
}
