using System.Collections;

namespace KvStore.Storage;

/// <summary>
/// A lazy scan of <see cref="OrderedRows"/>. <c>foreach</c> allocates nothing, and the rows refer to the memory of the
/// tree, which never changes. Writes made during the scan may or may not be seen.
/// </summary>
/// <remarks>The default value is an empty scan.</remarks>
public struct RowCursor(OrderedRows rows, Transaction txn, KeyRange range, bool isReverse, long limit)
    : IEnumerable<Row>, IEnumerator<Row>
{
    private const int IndexRowsPerStep = 32;

    private KeyRange _rest = range; // What lies beyond the current leaf.
    private long _remaining = limit; // How many rows may follow those of the current leaf.
    private bool _isCollection; // Only elements count toward the read limit: a keyspace scan discards many keys.
    private bool _isIndex; // The rows of a search index are paid for by the leaf, and never become a reply.
    private RowLeaf? _leaf;
    private int _position;
    private int _leftInLeaf;

    /// <inheritdoc/>
    public readonly Row Current => _leaf![_position];

    internal readonly RowLocation Location => new(_leaf!, _position);

    readonly object IEnumerator.Current => Current;

    /// <summary>Returns the cursor itself, so that <c>foreach</c> allocates nothing.</summary>
    public readonly RowCursor GetEnumerator() => this;

    /// <inheritdoc/>
    public bool MoveNext()
    {
        if (_leftInLeaf == 0 && !MoveToNextLeaf())
        {
            return false;
        }

        _leftInLeaf--;
        _position += isReverse ? -1 : 1;
        if (_isIndex)
        {
            return true;
        }

        var offsets = _leaf!.Offsets;
        var bytes = offsets[(2 * _position) + 2] - offsets[2 * _position];
        var overheadBytes = txn.Budget.IsSearching ? 0 : ExecutionBudget.ElementOverheadBytes;
        txn.Budget.ChargeScannedRow(_isCollection ? overheadBytes + bytes : 0);
        return true;
    }

    /// <summary>Returns the first row of a new scan, or null if it has none.</summary>
    internal Row? FirstOrNull() => MoveNext() ? Current : null;

    /// <summary>Runs a new scan to its end without reading its rows, in one step for each leaf.</summary>
    /// <param name="maxBytes">The result beyond which to stop.</param>
    /// <returns>The size of the rows' keys, values and expiry times.</returns>
    internal long CountBytes(long maxBytes)
    {
        var bytes = 0L;
        while (bytes <= maxBytes && MoveToNextLeaf())
        {
            var first = isReverse ? _position - _leftInLeaf : _position + 1;
            bytes += _leaf!.Offsets[2 * (first + _leftInLeaf)] - _leaf.Offsets[2 * first];
            txn.Budget.Steps++;
        }

        return bytes;
    }

    readonly IEnumerator<Row> IEnumerable<Row>.GetEnumerator() => this;

    readonly IEnumerator IEnumerable.GetEnumerator() => this;

    readonly void IEnumerator.Reset() => throw new NotSupportedException();

    readonly void IDisposable.Dispose()
    {
    }

    private bool MoveToNextLeaf()
    {
        while (_remaining > 0 && !_rest.IsEmpty && !txn.Budget.IsTooLarge)
        {
            var tree = rows.GetLeaf(_rest, isReverse, out var leafEnd);
            _isCollection = rows.Id.IsCollection;
            _leaf = tree.Leaf!;
            var first = _leaf.CountBefore(_rest.Start.Span);
            var end = _leaf.CountBelow(_rest.End);
            _position = isReverse ? end : first - 1;
            _leftInLeaf = (int)Math.Min(end - first, _remaining);
            _remaining -= _leftInLeaf;
            _isIndex = rows.Id.IsIndex;
            if (_isIndex)
            {
                txn.Budget.Steps += 1 + (_leftInLeaf / IndexRowsPerStep);
            }

            if (isReverse)
            {
                _rest = _rest with { End = tree.Start };
            }
            else if (leafEnd is not null)
            {
                _rest = _rest with { Start = leafEnd };
            }
            else
            {
                _remaining = 0;
            }

            if (_leftInLeaf > 0)
            {
                return true;
            }
        }

        return false;
    }
}
