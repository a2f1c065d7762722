using System.Collections.Concurrent;

namespace KvStore.Search;

/// <summary>The results of aggregations that clients have yet to read from this node. Thread-safe.</summary>
internal sealed class Cursors(TimeProvider time)
{
    // A linearizable read on a follower can use an index that is not visible there yet.
    private static readonly TimeSpan MaxIdleWithoutIndex = TimeSpan.FromSeconds(5);

    private readonly ConcurrentDictionary<long, Cursor> _cursors = [];
    private long _bytes;

    /// <summary>The memory that all cursors hold.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>Returns a free ID. It has 31 bits, because Redis OM for .NET keeps it in an <c>int</c>.</summary>
    /// <remarks>It is random, so that after a failover a client is unlikely to continue another one's cursor.</remarks>
    public long CreateId()
    {
        long id;
        do
        {
            id = Random.Shared.Next(1, int.MaxValue);
        }
        while (_cursors.ContainsKey(id));
        return id;
    }

    public int Count(ByteString indexId) => _cursors.Count(item => item.Value.IndexId == indexId);

    public Cursor? Find(long id) => _cursors.GetValueOrDefault(id);

    /// <summary>Stores a cursor, and starts its idle time.</summary>
    public void Put(long id, Cursor cursor)
    {
        Remove(id);
        if (_cursors.TryAdd(id, cursor with { UsedAt = time.GetTimestamp() }))
        {
            Interlocked.Add(ref _bytes, cursor.Bytes);
        }
    }

    public void Remove(long id)
    {
        if (_cursors.TryRemove(id, out var cursor))
        {
            Interlocked.Add(ref _bytes, -cursor.Bytes);
        }
    }

    /// <param name="hasIndex">Tells whether an index still exists. Without it, no client can delete a cursor.</param>
    public void RemoveIdle(Func<ByteString, bool> hasIndex)
    {
        foreach (var (id, cursor) in _cursors)
        {
            var idle = time.GetElapsedTime(cursor.UsedAt);
            if (idle > cursor.MaxIdle || (idle > MaxIdleWithoutIndex && !hasIndex(cursor.IndexId)))
            {
                Remove(id);
            }
        }
    }

    /// <param name="User">The only one who may read it, from <see cref="ISearchCaller.DescribeUser"/>.</param>
    /// <param name="Rows">Those that remain, each a map.</param>
    /// <param name="PageSize">The number of rows for a read that names none.</param>
    public sealed record Cursor(
        ByteString IndexId, string User, ArraySegment<Reply> Rows, int PageSize, TimeSpan MaxIdle, long Bytes)
    {
        public long UsedAt { get; init; }
    }
}
