using System.Collections.Concurrent;

namespace KvStore.Search;

/// <summary>A node's <see cref="VectorCopy"/> of each field that has been searched on it. Thread-safe.</summary>
/// <param name="store">The visible state.</param>
internal sealed class VectorCopies(KeySource store, TimeProvider time)
{
    // Finding out that a field does not fit costs about as much as a query without a copy.
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan MaxLinkTime = TimeSpan.FromSeconds(5);

    private readonly ConcurrentDictionary<(ByteString Index, int Field), (VectorCopy Copy, long At)> _copies = [];

    /// <summary>Returns the copy of a field if it has one. The caller must dispose it.</summary>
    public VectorCopy? Find(StoredIndex index, Field field) =>
        _copies.TryGetValue((index.Id, field.Number), out var found) && found.Copy.TryAddUser() ? found.Copy : null;

    /// <summary>Like <see cref="Find"/>, but gives a field that has no copy an empty one.</summary>
    public VectorCopy? FindOrCreate(StoredIndex index, Field field)
    {
        var created = new VectorCopy(field, store);
        if (!_copies.TryAdd((index.Id, field.Number), (created, time.GetTimestamp())))
        {
            created.Dispose();
        }

        return Find(index, field);
    }

    /// <summary>Frees the copies that are no longer worth their memory. Only one thread may call it.</summary>
    /// <returns>Whether <see cref="Link"/> has something to do.</returns>
    public bool Tidy()
    {
        foreach (var (id, (copy, createdAt)) in _copies)
        {
            if (!store.Catalog.Indexes.Any(index => index.Id == id.Index)
                || (copy.IsRefused && time.GetElapsedTime(createdAt) > RetryInterval)
                || copy.Slots.KeyCount < copy.Slots.Count / 4)
            {
                _copies.TryRemove(id, out _);
                copy.Dispose();
            }
        }

        return _copies.Any(item => item.Value.Copy.Graph is { UnlinkedCount: > 0 });
    }

    /// <summary>Links vectors into their graphs for a few seconds, on the thread of <see cref="Tidy"/>.</summary>
    public void Link(CancellationToken cancellationToken)
    {
        var startedAt = time.GetTimestamp();
        var copies = _copies.Select(item => item.Value.Copy).ToList();
        while (copies.Count > 0
            && !cancellationToken.IsCancellationRequested
            && time.GetElapsedTime(startedAt) < MaxLinkTime)
        {
            copies.RemoveAll(copy => !copy.TryLinkNext());
        }
    }
}
