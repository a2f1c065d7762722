using System.Numerics;
using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// The cached keys of the state machine, including those that are known to be missing. They are packed into a few large
/// arrays without references, so a key costs about 45 bytes beyond its name and value, and nothing in a garbage
/// collection. Thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// The records form a circular log with a hash index, as in MICA (H. Lim et al., 2014). A new record goes to the tail.
/// Space is freed at the head, where a record that has been read gets a second chance: it moves to the tail.
/// </para>
/// <para>
/// Writers share one lock. A reader takes none: it copies the value, and starts over if the <see cref="KeyIndex"/> for
/// its key has changed meanwhile. No caller ever holds a part of the log, so its memory can be reused at once.
/// </para>
/// </remarks>
internal sealed class KeyCache
{
    private const int HeaderBytes = 32;
    private const int MinSlabBytes = 128;
    private const int MinSlabCount = 32;
    private const int MaxSlabBytes = 4 << 20;

    // Dead records are squeezed out once there is one byte of them to so many that are alive.
    private const int LiveBytesPerDeadByte = 4;

    // Missing keys count as garbage beyond this fraction of the cache. A job queue looks up several for each job, and
    // never again, so they would fill any cache. At twice as many, they are removed however many keys exist.
    private const int BytesPerMissingByte = 16;

    private readonly Lock _lock = new();
    private readonly KeyIndex[] _indexes;
    private readonly byte[]?[] _slabs;
    private readonly int _slabBytes;
    private readonly int _slabShift;
    private readonly long _maxMissingBytes;
    private byte[]? _spareSlab;
    private long _head; // Positions only grow, and wrap around the slabs.
    private long _tail;
    private long _deadBytes;
    private long _missingBytes;
    private long _indexBytes;
    private long _bytes;

    /// <param name="maxBytes">The most that the owner lets the cache take, by calling <see cref="Evict"/>.</param>
    /// <param name="shardCount">A power of two, up to <see cref="KeyIndex.MaxShardCount"/>.</param>
    public KeyCache(long maxBytes, int shardCount)
    {
        _slabShift = BitOperations.Log2((ulong)Math.Clamp(maxBytes / MinSlabCount, MinSlabBytes, MaxSlabBytes));
        _slabBytes = 1 << _slabShift;
        _maxMissingBytes = maxBytes / BytesPerMissingByte;
        var slabCount = BitOperations.RoundUpToPowerOf2((ulong)(maxBytes >> _slabShift) + 4);
        _slabs = new byte[Math.Min((long)slabCount, KeyIndex.AddressLimit >> _slabShift)][];
        _indexes = [.. Enumerable.Range(0, shardCount).Select(_ => new KeyIndex())];
    }

    private enum RecordState : byte
    {
        Exists,
        Missing,
        Dead,
    }

    /// <summary>The memory of the records and the index. Up to three more slabs are allocated, but empty.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    private long CapacityBytes => (long)_slabs.Length << _slabShift;

    /// <summary>Returns a copy of a key's row, and marks it as used.</summary>
    /// <param name="hash">The <see cref="KeyComparer.HashKey"/> of the key.</param>
    /// <param name="omitsValue">Whether an empty value will do in place of the real one.</param>
    /// <param name="values">Where the copy of a string goes; null for the heap.</param>
    public bool TryRead(
        ReadOnlySpan<byte> key, int hash, out ReadResult row, bool omitsValue = false, ValueBuffer? values = null)
    {
        var index = GetIndex(hash);
        for (var wait = default(SpinWait); ; wait.SpinOnce(sleep1Threshold: -1))
        {
            var version = index.Version;
            var probe = index.Probe(hash);
            var isFound = TryFind(index, version, key, ref probe, out var header, out var value);
            row = isFound ? header.ToRow(omitsValue ? default : value, values) : default;
            if (index.IsUnchanged(version))
            {
                if (isFound)
                {
                    probe.MarkReferenced();
                }

                return isFound;
            }
        }
    }

    /// <summary>Brings the records with these hashes into the processor's cache.</summary>
    /// <remarks>
    /// A lookup in a large cache waits for main memory twice: for the index, and for the record. Here the loads of each
    /// pass do not depend on one another, so the processor overlaps them.
    /// </remarks>
    public void Prefetch(ReadOnlySpan<int> hashes)
    {
        const int CacheLineBytes = 64;
        var sum = 0L; // It keeps the compiler from dropping the loads.
        foreach (var hash in hashes)
        {
            sum += GetIndex(hash).Touch(hash);
        }

        foreach (var hash in hashes)
        {
            var probe = GetIndex(hash).Probe(hash);
            if (probe.MoveNext() && GetBytes(probe.Address) is { Length: > 3 * CacheLineBytes } record)
            {
                sum += record[0] + record[CacheLineBytes] + record[2 * CacheLineBytes] + record[3 * CacheLineBytes];
            }
        }

        Volatile.Write(ref sum, sum);
    }

    /// <summary>Stores a copy of a key's row. If it does not fit, the key is no longer cached.</summary>
    /// <param name="onlyIfCached">Whether to do nothing for a key that is not cached.</param>
    public void Put(ReadOnlySpan<byte> key, int hash, in ReadResult row, bool onlyIfCached = false)
    {
        var value = row.Value.GetValueOrDefault().Span;
        var header = Header.Of(key, row);
        var index = GetIndex(hash);
        if (onlyIfCached && !index.MayContain(hash))
        {
            return;
        }

        lock (_lock)
        {
            var probe = index.Probe(hash);
            var isCached = TryFind(index, index.Version, key, ref probe, out var old, out _);
            if (isCached && old.RecordBytes == header.RecordBytes)
            {
                index.BeginChange();
                Write(probe.Address, header, key, value);
                index.EndChange();
                _missingBytes += header.MissingBytes - old.MissingBytes;
                return;
            }

            if (isCached)
            {
                Unlink(index, probe, old);
            }

            if ((isCached || !onlyIfCached) && key.Length <= ushort.MaxValue)
            {
                _indexBytes += index.Reserve(); // First, so that a lack of memory leaves no record without a slot.
                if (TryAppend(header.RecordBytes) is { } address)
                {
                    Write(address, header, key, value);
                    index.Add(hash, address, isReferenced: isCached);
                    _missingBytes += header.MissingBytes;
                }
            }

            Compact((isCached ? old.RecordBytes : 0) + header.MissingBytes);
        }
    }

    /// <summary>Forgets a key, if it is cached.</summary>
    public void Remove(ReadOnlySpan<byte> key, int hash)
    {
        var index = GetIndex(hash);
        if (!index.MayContain(hash))
        {
            return;
        }

        lock (_lock)
        {
            var probe = index.Probe(hash);
            if (TryFind(index, index.Version, key, ref probe, out var header, out _))
            {
                Unlink(index, probe, header);
                Compact(header.RecordBytes);
            }
        }
    }

    /// <summary>Goes through the oldest records, and evicts those that have not been read since it last did.</summary>
    /// <param name="bytes">How far to go. About an eighth of it is freed even if all records have been read.</param>
    /// <returns>The number of evicted keys.</returns>
    public int Evict(long bytes)
    {
        lock (_lock)
        {
            return Sweep(bytes, maxKeptBytes: bytes - (bytes / 8));
        }
    }

    /// <summary>Forgets all keys, and frees their memory.</summary>
    public void Clear()
    {
        lock (_lock)
        {
            Array.ForEach(_indexes, static index => index.Clear());
            Array.Clear(_slabs);
            (_head, _tail, _deadBytes, _missingBytes, _indexBytes) = (0, 0, 0, 0, 0);
            Volatile.Write(ref _bytes, 0);
        }
    }

    private KeyIndex GetIndex(int hash) => _indexes[hash & (_indexes.Length - 1)];

    // Returns the rest of the slab at a position, which is empty if a writer has just freed the slab.
    private Span<byte> GetBytes(long position) => _slabs[(position >> _slabShift) & (_slabs.Length - 1)] is { } slab
        ? slab.AsSpan((int)(position & (_slabBytes - 1)))
        : default;

    // Without the lock, the result means nothing unless the index still has the version afterwards.
    private bool TryFind(
        KeyIndex index,
        int version,
        ReadOnlySpan<byte> key,
        scoped ref KeyIndex.Cursor probe,
        out Header header,
        out ReadOnlySpan<byte> value)
    {
        while (probe.MoveNext())
        {
            var record = GetBytes(probe.Address);
            if (!MemoryMarshal.TryRead(record, out header) || !index.IsUnchanged(version))
            {
                break;
            }

            if (key.SequenceEqual(record.Slice(HeaderBytes, header.KeyBytes)))
            {
                value = record.Slice(HeaderBytes + header.KeyBytes, header.ValueBytes);
                return true;
            }
        }

        header = default;
        value = default;
        return false;
    }

    private void Write(long address, in Header header, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        var record = GetBytes(address);
        MemoryMarshal.Write(record, header);
        key.CopyTo(record[HeaderBytes..]);
        value.CopyTo(record[(HeaderBytes + key.Length)..]);
    }

    private void Unlink(KeyIndex index, in KeyIndex.Cursor probe, in Header header)
    {
        _indexBytes += index.Remove(probe);
        MemoryMarshal.Write(GetBytes(probe.Address), header with { State = RecordState.Dead });
        _deadBytes += header.RecordBytes;
        _missingBytes -= header.MissingBytes;
    }

    // Returns the address of room for a record at the tail, or null if there is none. No record spans two slabs.
    private long? TryAppend(int bytes)
    {
        var restBytes = (int)(-_tail & (_slabBytes - 1));
        if (bytes > restBytes)
        {
            if (bytes > _slabBytes || _tail + restBytes + _slabBytes - _head > CapacityBytes)
            {
                return null;
            }

            if (restBytes >= HeaderBytes)
            {
                var filler = new Header { ValueBytes = restBytes - HeaderBytes, State = RecordState.Dead };
                MemoryMarshal.Write(GetBytes(_tail), filler);
            }

            _tail += restBytes;
            _deadBytes += restBytes;

            // On the pinned heap a slab is never copied, and does not raise how much garbage generation 2 may hold.
            var slab = _spareSlab ?? GC.AllocateUninitializedArray<byte>(_slabBytes, pinned: true);
            _slabs[(_tail >> _slabShift) & (_slabs.Length - 1)] = slab;
            _spareSlab = null;
        }

        _tail += bytes;
        return (_tail - bytes) & (CapacityBytes - 1);
    }

    // Compaction is incremental: each call advances the head in proportion to the garbage that it added.
    private void Compact(int addedBytes)
    {
        var garbageBytes = _deadBytes + Math.Max(0, _missingBytes - _maxMissingBytes);
        var isDue = garbageBytes * (LiveBytesPerDeadByte + 1) > _tail - _head + _slabBytes
            || _missingBytes > 2 * _maxMissingBytes;
        Sweep(isDue ? 2L * (LiveBytesPerDeadByte + 1) * addedBytes : 0, maxKeptBytes: null);
    }

    // Advances the head, and returns the number of evicted keys. Without a limit, all existing keys stay.
    private int Sweep(long bytes, long? maxKeptBytes)
    {
        var evictedCount = 0;
        var keptBytes = 0L;
        for (var end = Math.Min(_head + bytes, _tail); _head < end;)
        {
            var record = GetBytes(_head);
            var hasHeader = MemoryMarshal.TryRead(record, out Header header);
            if (hasHeader)
            {
                record = record[..header.RecordBytes];
            }

            if (hasHeader && header.State != RecordState.Dead)
            {
                var hash = KeyComparer.HashKey(record.Slice(HeaderBytes, header.KeyBytes));
                var index = GetIndex(hash);
                var probe = index.Locate(hash, _head & (CapacityBytes - 1));
                var isEvictable = maxKeptBytes is not null
                    || (header.State == RecordState.Missing && _missingBytes > _maxMissingBytes);
                var isKept = !isEvictable || (probe.IsReferenced && keptBytes < (maxKeptBytes ?? long.MaxValue));
                if (isKept && TryAppend(record.Length) is { } address)
                {
                    record.CopyTo(GetBytes(address));
                    index.Move(probe, address, isReferenced: probe.IsReferenced && !isEvictable);
                    keptBytes += record.Length;
                }
                else
                {
                    _indexBytes += index.Remove(probe);
                    _missingBytes -= header.MissingBytes;
                    evictedCount++;
                }
            }
            else
            {
                _deadBytes -= record.Length;
            }

            _head += record.Length;
            if ((_head & (_slabBytes - 1)) == 0)
            {
                ref var slab = ref _slabs[((_head - 1) >> _slabShift) & (_slabs.Length - 1)];
                (_spareSlab, slab) = (slab, null);
            }
        }

        Invariant.Check(
            _deadBytes >= 0 && _missingBytes >= 0 && _deadBytes + _missingBytes <= _tail - _head,
            $"Bounded Resources: of {_tail - _head} cached bytes, {_deadBytes} are dead and {_missingBytes} missing.");
        Volatile.Write(ref _bytes, _tail - _head + _indexBytes);
        return evictedCount;
    }

    /// <summary>The start of a record. The key and the value follow it.</summary>
    [StructLayout(LayoutKind.Sequential, Size = HeaderBytes)]
    private readonly record struct Header(
        long Term, long Index, long ExpiresAtMs, int ValueBytes, ushort KeyBytes, byte Type, RecordState State)
    {
        public int RecordBytes => (HeaderBytes + KeyBytes + ValueBytes + KeyIndex.Alignment - 1) & -KeyIndex.Alignment;

        public int MissingBytes => State == RecordState.Missing ? RecordBytes : 0;

        public static Header Of(ReadOnlySpan<byte> key, in ReadResult row) => new(
            row.Position.Term,
            row.Position.Index,
            row.ExpiresAtMs,
            row.Value?.Length ?? 0,
            (ushort)key.Length,
            (byte)row.Type,
            row.Value is null ? RecordState.Missing : RecordState.Exists);

        public ReadResult ToRow(ReadOnlySpan<byte> value, ValueBuffer? values)
        {
            var position = new LogPosition(Term, Index);
            if (State != RecordState.Exists)
            {
                return new ReadResult(null, position);
            }

            var copy = values is not null && (DataType)Type == DataType.String ? values.Copy(value) : value.ToArray();
            return new ReadResult(copy, position, ExpiresAtMs, (DataType)Type);
        }
    }
}
