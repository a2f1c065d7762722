using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// The net effect of consecutive entries on the state machine: the last write to each row, including those of the
/// expiry index, and the key counts. A row that the entries create and delete again is left out.
/// </summary>
/// <remarks>The rows refer to the entries' bytes. One object serves all applies, and reuses its buffers.</remarks>
internal sealed class NetWrites
{
    private const int MinSlots = 1 << 6;
    private const int MaxRetainedRows = 1 << 18;
    private const int MaxSmallApplies = 8; // Each burst ends with one, and the next burst needs the buffers again.

    private readonly List<StateRow> _rows = [];
    private readonly List<bool> _isNew = []; // For each row, whether it is known not to be stored.
    private (int Hash, int Number)[] _slots = []; // An open-addressing index of the rows, which it numbers from 1.
    private NamespaceCounts _counts; // Outdated for the current namespace.
    private int _namespace;
    private int _smallApplyCount;
    private KeyCounts _countsOfNamespace;

    /// <summary>The counts after the entries.</summary>
    public NamespaceCounts Counts => _counts.With(_namespace, _countsOfNamespace);

    /// <summary>The number of keys that the entries delete because they have expired.</summary>
    public int ExpiredKeyCount { get; private set; }

    /// <summary>The part of the entries' <see cref="Entry.ReplacedBytes"/> that they have written themselves.</summary>
    public long SupersededBytes { get; private set; }

    /// <summary>Whether the sizes in <see cref="Counts"/> are off; see <see cref="ReplacedKeys.IsInexact"/>.</summary>
    public bool HasInexactSizes { get; private set; }

    /// <summary>Starts without writes.</summary>
    /// <param name="counts">The counts before the entries.</param>
    /// <param name="rowCount">The number of rows to expect, if that is known.</param>
    public void Begin(NamespaceCounts counts, int rowCount = 0)
    {
        _rows.EnsureCapacity(rowCount + (rowCount / 8));
        (_counts, _namespace, _countsOfNamespace) = (counts, 0, counts[0]);
        (ExpiredKeyCount, SupersededBytes, HasInexactSizes) = (0, 0, false);
    }

    /// <summary>Adds the only row of an entry.</summary>
    public void Add(in StateRow row, ReplacedKeys replaced) => AddKey(row, ref replaced);

    /// <summary>Adds the rows of the entry at an index.</summary>
    /// <param name="createdElements">See <see cref="Entry.CreatedElements"/>.</param>
    public void Add(RowBlock block, long index, ReplacedKeys replaced, ulong createdElements)
    {
        for (var i = 0; i < block.KeyCount; i++)
        {
            AddKey(block[i] with { Index = index }, ref replaced);
        }

        HasInexactSizes |= replaced.IsInexact;
        for (var i = block.KeyCount; i < block.Count; i++, createdElements >>= 1)
        {
            Set(block[i] with { Index = index }, isNew: (createdElements & 1) != 0);
        }
    }

    /// <summary>Counts the rows that <see cref="WriteTo"/> writes or deletes, and the size of the former.</summary>
    /// <returns>Also the <see cref="AppliedBytes.Blobs"/>.</returns>
    public (int Rows, long Bytes, long BlobBytes) Measure(int minBlobBytes)
    {
        var (count, bytes, blobBytes) = (0, 0L, 0L);
        var rows = CollectionsMarshal.AsSpan(_rows);
        for (var i = 0; i < rows.Length; i++)
        {
            ref readonly var row = ref rows[i];
            count += row.IsDeleted && _isNew[i] ? 0 : 1;
            bytes += row.IsDeleted ? 0 : row.Key.Length + row.Value.Length;

            // The elements of new collections come in key order, so RocksDB seldom rewrites them anyway.
            var isBlob = row.Value.Length >= minBlobBytes && !ElementRow.IsElementKey(row.Key.Span);
            blobBytes += isBlob ? row.Value.Length : 0;
        }

        return (count, bytes, blobBytes);
    }

    /// <summary>
    /// Writes the rows in key order, which SST files need. It also halves the time that a memtable takes for them.
    /// </summary>
    public void WriteTo(IStorageBatch batch, ColumnFamily family)
    {
        var rows = CollectionsMarshal.AsSpan(_rows);
        var order = ArrayPool<int>.Shared.Rent(rows.Length);
        var buffer = new ArrayBufferWriter<byte>();
        foreach (var position in WriteSorter.GetOrder<StateRow>(rows, order))
        {
            ref readonly var row = ref rows[position];
            var key = row.Key.Span;
            if (!row.IsDeleted)
            {
                buffer.ResetWrittenCount();
                if (key[0] != ExpiryIndexRow.Marker)
                {
                    row.Encode(buffer);
                }

                batch.Put(family, key, buffer.WrittenSpan);
            }
            else if (!_isNew[position])
            {
                batch.Delete(family, key);
            }
        }

        ArrayPool<int>.Shared.Return(order);
    }

    /// <summary>Lets go of the entries, and of more memory than the next apply is likely to need.</summary>
    public void Clear()
    {
        _smallApplyCount = _slots.Length > 64 * (_rows.Count + MinSlots) ? _smallApplyCount + 1 : 0;
        var isOversized = _rows.Capacity > MaxRetainedRows || _smallApplyCount > MaxSmallApplies;
        _rows.Clear();
        _isNew.Clear();
        if (isOversized)
        {
            _rows.TrimExcess();
            _isNew.TrimExcess();
            _slots = [];
        }

        Array.Clear(_slots);
    }

    private void AddKey(in StateRow row, ref ReplacedKeys replaced)
    {
        var key = row.Key.Span;
        var (before, replacedBytes) = replaced.Read(key);
        SupersededBytes += Set(row, isNew: !before.Exists);
        ExpiredKeyCount += row.IsExpiration ? 1 : 0;
        var after = KeySummary.Of(row);
        var addedBytes = KeySize.Of(row) - replacedBytes;
        if (before == after && addedBytes == 0)
        {
            return;
        }

        if (StoredKey.GetNamespace(key) is var ns && ns != _namespace)
        {
            _counts = Counts;
            (_namespace, _countsOfNamespace) = (ns, _counts[ns]);
        }

        _countsOfNamespace = _countsOfNamespace.Replace(before, after, addedBytes);
        if (before.NextExpiryMs != after.NextExpiryMs && before.NextExpiryMs > 0)
        {
            Set(StateRow.Deletion(ExpiryIndexRow.CreateKey(before.NextExpiryMs, key)), isNew: false);
        }

        if (before.NextExpiryMs != after.NextExpiryMs && after.NextExpiryMs > 0)
        {
            Set(new StateRow(ExpiryIndexRow.CreateKey(after.NextExpiryMs, key), row.Index, default), isNew: true);
        }
    }

    // Returns the size of the row of an earlier entry that it replaces, if any.
    private int Set(in StateRow row, bool isNew)
    {
        if (2 * _rows.Count >= _slots.Length)
        {
            Grow();
        }

        var key = row.Key.Span;
        var hash = KeyComparer.HashKey(key);
        var rows = CollectionsMarshal.AsSpan(_rows);
        for (var i = hash; ; i++)
        {
            ref var slot = ref _slots[i & (_slots.Length - 1)];
            if (slot.Number == 0)
            {
                _rows.Add(row);
                _isNew.Add(isNew);
                slot = (hash, _rows.Count);
                return 0;
            }

            if (slot.Hash == hash && key.SequenceEqual(rows[slot.Number - 1].Key.Span))
            {
                ref var stored = ref rows[slot.Number - 1];
                var bytes = stored.IsDeleted ? 0 : key.Length + stored.Value.Length;
                stored = row;
                return bytes;
            }
        }
    }

    private void Grow()
    {
        var slots = new (int Hash, int Number)[Math.Max(2 * _slots.Length, MinSlots)];
        foreach (var slot in _slots)
        {
            var i = slot.Hash;
            while (slot.Number != 0 && slots[i & (slots.Length - 1)].Number != 0)
            {
                i++;
            }

            if (slot.Number != 0)
            {
                slots[i & (slots.Length - 1)] = slot;
            }
        }

        _slots = slots;
    }
}
