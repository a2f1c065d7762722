using System.Collections;
using System.Runtime.CompilerServices;

namespace KvStore.Storage;

/// <summary>
/// Enumerates the rows of a hash or a set: either the result of <see cref="InsertionOrder.Sort"/>, for which
/// <c>foreach</c> needs no interface call per row, or any other sequence.
/// </summary>
public struct ElementCursor : IEnumerable<Row>, IEnumerator<Row>
{
    private readonly RowLocation[]? _sorted;
    private readonly bool _skipsSequence;
    private readonly IEnumerator<Row>? _rows;
    private int _position = -1;

    /// <param name="skipsSequence">Whether to remove a sequence number from the start of each value.</param>
    internal ElementCursor(RowLocation[] sorted, bool skipsSequence)
    {
        _sorted = sorted;
        _skipsSequence = skipsSequence;
    }

    internal ElementCursor(IEnumerable<Row> rows) => _rows = rows.GetEnumerator();

    /// <inheritdoc/>
    public readonly Row Current
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        get
        {
            if (_sorted is null)
            {
                return _rows!.Current;
            }

            var location = _sorted[_position];
            var row = location.Row;
            if (!_skipsSequence)
            {
                return row;
            }

            InsertionOrder.Decode(location.ValueAndExpiry, out var length);
            return new Row(row.Key, row.Value[length..]);
        }
    }

    readonly object IEnumerator.Current => Current;

    /// <summary>Returns the cursor itself, so that <c>foreach</c> allocates nothing.</summary>
    public readonly ElementCursor GetEnumerator() => this;

    /// <inheritdoc/>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool MoveNext()
    {
        if (_sorted is null)
        {
            return _rows!.MoveNext();
        }

        do
        {
            _position++;
        }
        while (_position < _sorted.Length && _sorted[_position].Leaf is null);
        return _position < _sorted.Length;
    }

    /// <inheritdoc/>
    public readonly void Dispose() => _rows?.Dispose();

    readonly IEnumerator<Row> IEnumerable<Row>.GetEnumerator() => this;

    readonly IEnumerator IEnumerable.GetEnumerator() => this;

    readonly void IEnumerator.Reset() => throw new NotSupportedException();
}
