using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics.X86;

namespace KvStore.Search;

/// <summary>The vectors of one field in memory, back to back, each in a numbered slot with its key.</summary>
/// <remarks>A free slot keeps its last vector, so that paths of the graph can still lead through it.</remarks>
internal sealed class VectorSlots(VectorSpace space)
{
    private const int MaxPageBytes = 256 << 10;
    private const int CacheLineBytes = 64;
    private const int PrefetchedBytes = 8 * CacheLineBytes; // The processor goes on by itself from there.

    private readonly int _pageShift = int.Log2(Math.Max(1, MaxPageBytes / space.VectorBytes));
    private readonly List<byte[]> _pages = [];
    private readonly List<byte[]?> _keys = [];
    private readonly Dictionary<ReadOnlyMemory<byte>, int> _slotsByKey = new(KeyComparer.Instance);
    private readonly Stack<int> _free = new();
    private long _keyBytes;

    public VectorSpace Space => space;

    /// <summary>The number of slots, free ones included.</summary>
    public int Count => _keys.Count;

    public int KeyCount => _slotsByKey.Count;

    public long Bytes =>
        (((long)_pages.Count * space.VectorBytes) << _pageShift) + _keyBytes + (Count * (long)Meter.ItemBytes);

    public Span<byte> this[int slot] =>
        _pages[slot >> _pageShift].AsSpan((slot & ((1 << _pageShift) - 1)) * space.VectorBytes, space.VectorBytes);

    /// <summary>Starts to load a vector, so that the waits for several overlap.</summary>
    public unsafe void Prefetch(int slot)
    {
        var vector = this[slot];
        for (var i = 0; Sse.IsSupported && i < Math.Min(vector.Length, PrefetchedBytes); i += CacheLineBytes)
        {
            Sse.Prefetch1(Unsafe.AsPointer(ref vector[i]));
        }
    }

    /// <summary>Returns the key in a slot, or null if it is free.</summary>
    public byte[]? GetKey(int slot) => _keys[slot];

    public int? Find(ReadOnlyMemory<byte> key) => _slotsByKey.TryGetValue(key, out var slot) ? slot : null;

    /// <summary>Gives a key that has none a slot, which the caller fills.</summary>
    public int Add(byte[] key)
    {
        if (!_free.TryPop(out var slot))
        {
            slot = Count;
            _keys.Add(null);
            if (slot >> _pageShift == _pages.Count)
            {
                _pages.Add(new byte[space.VectorBytes << _pageShift]);
            }
        }

        _keys[slot] = key;
        _slotsByKey.Add(key, slot);
        _keyBytes += key.Length;
        return slot;
    }

    public void Free(int slot)
    {
        var key = _keys[slot]!;
        _keys[slot] = null;
        _slotsByKey.Remove(key);
        _keyBytes -= key.Length;
        _free.Push(slot);
    }
}
