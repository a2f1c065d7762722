namespace KvStore.Storage;

/// <summary>
/// A sorted, per-collection index of the element keys in <see cref="UnappliedEntries"/>, which makes range scans
/// possible. The replication loop is the only writer; any thread may read.
/// </summary>
internal sealed class UnappliedElementIndex
{
    private readonly ConcurrentDictionary<ByteString, SortedSet<ByteString>>.AlternateLookup<ReadOnlySpan<byte>>
        _collections = new ConcurrentDictionary<ByteString, SortedSet<ByteString>>(KeyComparer.Instance)
            .GetAlternateLookup<ReadOnlySpan<byte>>();

    /// <summary>
    /// Enumerates the element keys in a range, ignoring its limit. The enumerator holds the collection's lock, which
    /// can block the replication loop, so callers must dispose of it promptly.
    /// </summary>
    public IEnumerable<ByteString> GetKeys(RowRange range)
    {
        var start = UnsafeByteOperations.UnsafeWrap(range.Start);
        var end = UnsafeByteOperations.UnsafeWrap(range.End);
        if (KeyComparer.Instance.Compare(start, end) >= 0
            || !_collections.TryGetValue(ElementRow.GetCollectionPrefix(range.Start.Span), out var elements))
        {
            yield break;
        }

        lock (elements)
        {
            // The view includes its upper bound, and the range does not.
            var view = elements.GetViewBetween(start, end);
            foreach (var key in range.IsReverse ? view.Reverse() : view)
            {
                if (range.Contains(key.Span))
                {
                    yield return key;
                }
            }
        }
    }

    /// <summary>Adds a key to the index. Top-level keys are ignored.</summary>
    public void Add(ByteString key)
    {
        if (!ElementRow.IsElementKey(key.Span))
        {
            return;
        }

        var prefix = ElementRow.GetCollectionPrefix(key.Span);
        if (!_collections.TryGetValue(prefix, out var elements))
        {
            elements = new SortedSet<ByteString>(KeyComparer.Instance);
            _collections[prefix] = elements;
        }

        lock (elements)
        {
            elements.Add(key);
        }
    }

    /// <summary>Removes a key from the index. Top-level keys are ignored.</summary>
    public void Remove(ByteString key)
    {
        if (!ElementRow.IsElementKey(key.Span))
        {
            return;
        }

        var prefix = ElementRow.GetCollectionPrefix(key.Span);
        if (!_collections.TryGetValue(prefix, out var elements))
        {
            return;
        }

        lock (elements)
        {
            elements.Remove(key);
        }

        if (elements.Count == 0)
        {
            _collections.TryRemove(prefix, out _);
        }
    }
}
