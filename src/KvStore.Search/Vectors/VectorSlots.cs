using System.IO.Hashing;
using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics.X86;

namespace KvStore.Search;

/// <summary>The vectors of one field in memory, back to back, each in a numbered slot with its key.</summary>
/// <remarks>A free slot keeps its last vector, so that paths of the graph can still lead through it.</remarks>
internal sealed class VectorSlots(VectorSpace space)
{
    private const int MaxPageBytes = 256 << 10;
    private const int CacheLineBytes = 64;
    private const int MaxPrefetchedBytes = 2 << 10; // The processor goes on by itself from there.
    private const int MaxStartedVectors = 32;
    private const int PrefetchDistance = 2;

    private static readonly long Seed = Random.Shared.NextInt64();

    private readonly int _pageShift = int.Log2(Math.Max(1, MaxPageBytes / space.VectorBytes));
    private readonly List<byte[]> _pages = [];
    private readonly List<byte[]?> _keys = [];
    private readonly Dictionary<UInt128, int> _slotsByKey = [];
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

    /// <summary>Returns a hash that stands for a key, so that a lookup need not load the key to compare it.</summary>
    public static UInt128 Identify(ReadOnlyMemory<byte> key) => XxHash128.HashToUInt128(key.Span, Seed);

    /// <summary>Starts to load the vectors that are read next, so that the waits for main memory overlap.</summary>
    /// <param name="position">That of the slot that is about to be read. Each must have its turn, in order.</param>
    public void Prefetch(ReadOnlySpan<int> slots, int position)
    {
        if (position == 0)
        {
            foreach (var slot in slots[..Math.Min(slots.Length, MaxStartedVectors)])
            {
                Prefetch(this[slot], maxBytes: CacheLineBytes);
            }
        }

        var end = Math.Min(slots.Length, position + PrefetchDistance + 1);
        for (var i = position == 0 ? 0 : position + PrefetchDistance; i < end; i++)
        {
            Prefetch(this[slots[i]], MaxPrefetchedBytes);
        }
    }

    /// <summary>Returns the key in a slot, or null if it is free.</summary>
    public byte[]? GetKey(int slot) => _keys[slot];

    public int? Find(ReadOnlyMemory<byte> key) => _slotsByKey.TryGetValue(Identify(key), out var slot) ? slot : null;

    /// <summary>Returns the slots of those keys that have one.</summary>
    /// <param name="keys">From <see cref="Identify"/>.</param>
    public ReadOnlySpan<int> FindAll(ReadOnlySpan<UInt128> keys, Span<int> buffer)
    {
        var count = 0;
        foreach (var key in keys)
        {
            count += _slotsByKey.TryGetValue(key, out buffer[count]) ? 1 : 0;
        }

        return buffer[..count];
    }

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
        _slotsByKey.Add(Identify(key), slot);
        _keyBytes += key.Length;
        return slot;
    }

    public void Free(int slot)
    {
        var key = _keys[slot]!;
        _keys[slot] = null;
        _slotsByKey.Remove(Identify(key));
        _keyBytes -= key.Length;
        _free.Push(slot);
    }

    private static unsafe void Prefetch(ReadOnlySpan<byte> vector, int maxBytes)
    {
        for (var i = 0; Sse.IsSupported && i < Math.Min(vector.Length, maxBytes); i += CacheLineBytes)
        {
            Sse.Prefetch1(Unsafe.AsPointer(in vector[i]));
        }
    }
}
