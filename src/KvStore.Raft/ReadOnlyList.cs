using System.Collections;

namespace KvStore.Raft;

/// <summary>
/// A live, read-only view of a list. Unlike an <see cref="IReadOnlyList{T}"/>, it is enumerated without an allocation
/// or an interface call, which matters for the lists that every step of the Raft core visits.
/// </summary>
public readonly struct ReadOnlyList<T>(List<T> items) : IReadOnlyList<T>
{
    /// <inheritdoc />
    public int Count => items.Count;

    /// <inheritdoc />
    public T this[int index] => items[index];

    /// <inheritdoc cref="List{T}.IndexOf(T)"/>
    public int IndexOf(T item) => items.IndexOf(item);

    /// <inheritdoc cref="List{T}.GetEnumerator"/>
    public List<T>.Enumerator GetEnumerator() => items.GetEnumerator();

    IEnumerator<T> IEnumerable<T>.GetEnumerator() => items.GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => items.GetEnumerator();
}
