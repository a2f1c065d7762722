using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// The immutable key prefixes of a client in broadcast mode. None overlap, so that no change is reported twice.
/// </summary>
/// <param name="sorted">The prefixes, in byte order. Only <see cref="Add"/> checks them.</param>
internal sealed class PrefixSet(ByteString[] sorted, long bytes)
{
    private const int PrefixOverheadBytes = 128; // An estimate of the objects that surround a prefix.

    private static readonly Comparer<ByteString> ByteOrder =
        Comparer<ByteString>.Create(static (first, second) => first.Span.SequenceCompareTo(second.Span));

    public static PrefixSet Empty { get; } = new([], bytes: 0);

    /// <summary>The prefixes, in byte order.</summary>
    public IReadOnlyList<ByteString> All => sorted;

    /// <summary>The memory that the prefixes occupy.</summary>
    public long Bytes => bytes;

    /// <summary>Returns a set with further prefixes. It compares each with O(log n) others.</summary>
    /// <exception cref="CommandException">One prefix starts with another.</exception>
    public PrefixSet Add(IReadOnlyList<ByteString> prefixes)
    {
        // If any prefixes overlap, then two neighbors do.
        var added = prefixes.Index().OrderBy(static prefix => prefix.Item, ByteOrder).ToList();
        foreach (var (first, second) in added.Zip(added.Skip(1)))
        {
            var (earlier, later) = first.Index < second.Index ? (first, second) : (second, first);
            ThrowIfOverlapping(later.Item, earlier.Item);
        }

        var merged = new List<ByteString>(sorted.Length + added.Count);
        var copiedCount = 0;
        foreach (var (_, prefix) in added)
        {
            var index = Array.BinarySearch(sorted, prefix, ByteOrder);
            if (index < 0)
            {
                index = ~index;
            }

            foreach (var neighbor in sorted[Math.Max(index - 1, 0)..Math.Min(index + 1, sorted.Length)])
            {
                ThrowIfOverlapping(prefix, neighbor);
            }

            merged.AddRange(sorted.AsSpan(copiedCount..index));
            merged.Add(prefix);
            copiedCount = index;
        }

        var totalBytes = bytes + prefixes.Sum(static prefix => (long)prefix.Length + PrefixOverheadBytes);
        return added.Count == 0 ? this : new PrefixSet([.. merged, .. sorted.AsSpan(copiedCount)], totalBytes);
    }

    /// <summary>Returns whether a key starts with one of the prefixes, in O(log n).</summary>
    public bool Matches(ByteString key)
    {
        // Only the last prefix that does not sort after the key can match.
        var index = Array.BinarySearch(sorted, key, ByteOrder);
        return index >= 0 || (~index > 0 && key.Span.StartsWith(sorted[~index - 1].Span));
    }

    private static void ThrowIfOverlapping(ByteString added, ByteString existing)
    {
        if (added.Span.StartsWith(existing.Span) || existing.Span.StartsWith(added.Span))
        {
            throw new CommandException(
                $"ERR Prefix '{Arguments.DecodeExcerpt(added.Span)}' overlaps with an existing prefix "
                + $"'{Arguments.DecodeExcerpt(existing.Span)}'. Prefixes for a single client must not overlap.");
        }
    }
}
