using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// The immutable key prefixes of a client in broadcast mode. None overlap, so that no change is reported twice.
/// </summary>
internal sealed class PrefixSet
{
    private const int PrefixOverheadBytes = 128; // An estimate of the objects that surround a prefix.

    private static readonly Comparer<ByteString> ByteOrder =
        Comparer<ByteString>.Create(static (first, second) => first.Span.SequenceCompareTo(second.Span));

    private readonly ByteString[] _sorted;

    /// <summary>Creates the set in O(n log n).</summary>
    /// <exception cref="CommandException">One prefix starts with another.</exception>
    public PrefixSet(IEnumerable<ByteString> prefixes)
    {
        // If any prefixes overlap, then two neighbors do.
        var sorted = prefixes.Index().OrderBy(static prefix => prefix.Item, ByteOrder).ToList();
        foreach (var (first, second) in sorted.Zip(sorted.Skip(1)))
        {
            if (second.Item.Span.StartsWith(first.Item.Span))
            {
                var (earlier, later) = first.Index < second.Index ? (first, second) : (second, first);
                throw new CommandException(
                    $"ERR Prefix '{later.Item.ToStringUtf8()}' overlaps with an existing prefix "
                    + $"'{earlier.Item.ToStringUtf8()}'. Prefixes for a single client must not overlap.");
            }
        }

        _sorted = [.. sorted.Select(static prefix => prefix.Item)];
        Bytes = _sorted.Sum(static prefix => (long)prefix.Length + PrefixOverheadBytes);
    }

    /// <summary>The prefixes, in byte order.</summary>
    public IReadOnlyList<ByteString> All => _sorted;

    /// <summary>The memory that the prefixes occupy.</summary>
    public long Bytes { get; }

    /// <summary>Returns whether a key starts with one of the prefixes, in O(log n).</summary>
    public bool Matches(ByteString key)
    {
        // Only the last prefix that does not sort after the key can match.
        var index = Array.BinarySearch(_sorted, key, ByteOrder);
        return index >= 0 || (~index > 0 && key.Span.StartsWith(_sorted[~index - 1].Span));
    }
}
