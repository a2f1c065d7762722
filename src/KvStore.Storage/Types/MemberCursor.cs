using System.Collections;

namespace KvStore.Storage;

/// <summary>A lazy scan of a <see cref="RedisSortedSet"/>. <c>foreach</c> allocates nothing.</summary>
/// <remarks>The default value is an empty scan.</remarks>
public struct MemberCursor(RowCursor rows) : IEnumerable<ScoredMember>, IEnumerator<ScoredMember>
{
    private RowCursor _rows = rows;

    /// <inheritdoc/>
    public readonly ScoredMember Current => RedisSortedSet.Decode(_rows.Current);

    readonly object IEnumerator.Current => Current;

    /// <summary>Returns the cursor itself, so that <c>foreach</c> allocates nothing.</summary>
    public readonly MemberCursor GetEnumerator() => this;

    /// <inheritdoc/>
    public bool MoveNext() => _rows.MoveNext();

    readonly IEnumerator<ScoredMember> IEnumerable<ScoredMember>.GetEnumerator() => this;

    readonly IEnumerator IEnumerable.GetEnumerator() => this;

    readonly void IEnumerator.Reset() => throw new NotSupportedException();

    readonly void IDisposable.Dispose()
    {
    }
}
