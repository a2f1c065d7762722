namespace KvStore.Storage;

/// <summary>
/// Which elements of each collection are in memory, in their order. The loop changes it, and any thread reads it.
/// </summary>
internal sealed class UnappliedElementIndex
{
    private readonly ConcurrentDictionary<
        ByteString, SortedSet<ByteString>>.AlternateLookup<ReadOnlySpan<byte>> _collections =
        new ConcurrentDictionary<ByteString, SortedSet<ByteString>>(KeyComparer.Instance)
            .GetAlternateLookup<ReadOnlySpan<byte>>();

    /// <summary>
    /// The keys of a collection's elements in a range, without its limit. The loop waits until the reader has enough.
    /// </summary>
    public IEnumerable<ByteString> GetKeys(RowRange range)
    {
        var from = UnsafeByteOperations.UnsafeWrap(range.Start);
        var end = UnsafeByteOperations.UnsafeWrap(range.End);
        if (KeyComparer.Instance.Compare(from, end) < 0
            && _collections.TryGetValue(ElementRow.GetCollectionPrefix(range.Start.Span), out var elements))
        {
            lock (elements)
            {
                var within = elements.GetViewBetween(from, end); // With the end.
                foreach (var key in (range.IsReverse ? within.Reverse() : within)
                    .Where(key => range.Contains(key.Span)))
                {
                    yield return key;
                }
            }
        }
    }

    /// <summary>A key has come, or has gone.</summary>
    public void Change(ByteString key, bool isHere)
    {
        if (!ElementRow.IsElementKey(key.Span))
        {
            return;
        }

        var collection = ElementRow.GetCollectionPrefix(key.Span);
        if (!_collections.TryGetValue(collection, out var elements))
        {
            _collections[collection] = elements = new SortedSet<ByteString>(KeyComparer.Instance);
        }

        lock (elements)
        {
            _ = isHere ? elements.Add(key) : elements.Remove(key);
        }

        if (elements.Count == 0)
        {
            _collections.TryRemove(collection, out _);
        }
    }
}
