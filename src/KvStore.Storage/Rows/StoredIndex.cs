namespace KvStore.Storage;

/// <content>The members of a search index that are not generated from rows.proto.</content>
public sealed partial class StoredIndex
{
    /// <summary>What the indexer has made of the <see cref="Arguments"/>. It is neither stored nor cloned.</summary>
    public object? Schema { get; set; }

    /// <summary>What the rows of each tree start with, in the order of <see cref="IndexTree"/>.</summary>
    internal byte[][] TreePrefixes => field ??=
        [.. Enum.GetValues<IndexTree>().Select(tree => (byte[])[ElementRow.Marker, .. Id.Span[..^1], (byte)tree])];

    internal bool IsValid => Id.Span is [ElementRow.IndexMarker, ..] && Id.Length == ElementRow.IdBytes;

    /// <summary>Returns whether a key has the namespace and a prefix of the index, whatever it holds.</summary>
    /// <param name="key">The key as clients name it.</param>
    public bool Covers(int ns, ReadOnlySpan<byte> key)
    {
        for (var i = 0; ns == Namespace && i < Prefixes.Count; i++)
        {
            if (key.StartsWith(Prefixes[i].Span))
            {
                return true;
            }
        }

        return false;
    }
}
