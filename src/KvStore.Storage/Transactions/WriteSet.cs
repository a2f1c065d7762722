using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>A transaction's last write to each key, in the order in which the keys were first written.</summary>
/// <param name="capacity">The number of writes that most commands make.</param>
internal sealed class WriteSet<T>(int capacity)
    where T : struct, IKeyed
{
    private const int MaxUnindexedCount = 16; // Most commands write a few rows, for which a linear search is faster.
    private const int MaxReusedCount = 32;

    private readonly List<T> _items = new(capacity);
    private Dictionary<ReadOnlyMemory<byte>, int>? _positions;

    public ReadOnlySpan<T> Items => CollectionsMarshal.AsSpan(_items);

    /// <summary>Removes all writes, unless the set has become too large to be kept for another transaction.</summary>
    public bool TryClear()
    {
        if (_items.Capacity > MaxReusedCount)
        {
            return false;
        }

        _items.Clear();
        _positions?.Clear();
        return true;
    }

    public bool TryFind(ReadOnlySpan<byte> key, out T write)
    {
        var position = IndexOf(key);
        write = position >= 0 ? _items[position] : default;
        return position >= 0;
    }

    /// <returns>The earlier write to the same key, or null if there is none.</returns>
    public T? Set(in T write)
    {
        var position = IndexOf(write.Key.Span);
        if (position >= 0)
        {
            var earlier = _items[position];
            _items[position] = write;
            return earlier;
        }

        _items.Add(write);
        if (_items.Count > MaxUnindexedCount)
        {
            _positions ??= new(KeyComparer.Instance);
            for (var i = _positions.Count; i < _items.Count; i++)
            {
                _positions[_items[i].Key] = i;
            }
        }

        return null;
    }

    private int IndexOf(ReadOnlySpan<byte> key)
    {
        if (_positions is { Count: > 0 })
        {
            return _positions.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(key, out var found) ? found : -1;
        }

        var items = Items;
        for (var i = 0; i < items.Length; i++)
        {
            if (key.SequenceEqual(items[i].Key.Span))
            {
                return i;
            }
        }

        return -1;
    }
}
