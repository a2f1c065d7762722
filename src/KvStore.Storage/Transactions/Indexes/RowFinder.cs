namespace KvStore.Storage;

/// <summary>
/// Looks up many rows of a search index, which must not be written meanwhile. A key that is in the same leaf as the
/// previous one needs no descent from the root, so keys in order cost little more than a scan.
/// </summary>
public sealed class RowFinder(Transaction txn, OrderedRows rows)
{
    private const int LookupsPerStep = 8;

    private RowLeaf? _leaf;
    private byte[] _start = [];
    private byte[]? _end;
    private byte[] _key = [];
    private int _lookups;

    /// <summary>Returns the value of the row whose key consists of two parts, or null if there is none.</summary>
    public ReadOnlyMemory<byte>? Find(ReadOnlySpan<byte> prefix, ReadOnlySpan<byte> suffix)
    {
        var length = prefix.Length + suffix.Length;
        if (_key.Length < length)
        {
            _key = new byte[2 * length];
        }

        prefix.CopyTo(_key);
        suffix.CopyTo(_key.AsSpan(prefix.Length));
        var key = _key.AsSpan(0, length);
        if (_leaf is null || key.SequenceCompareTo(_start) < 0 || !KeyRange.IsBefore(key, _end))
        {
            txn.Budget.Steps++;
            var found = rows.GetLeaf(key, out _end);
            _leaf = found.Leaf!;
            _start = found.Start;
        }
        else if (++_lookups % LookupsPerStep == 0)
        {
            txn.Budget.Steps++;
        }

        return _leaf.Search(key) is >= 0 and var position ? _leaf[position].Value : (ReadOnlyMemory<byte>?)null;
    }
}
