using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// Limits the watchers of a node. A restricted user gets a slot only while it holds fewer than are free, so one user
/// can take half of them, and the next a half of the rest. Thread-safe.
/// </summary>
internal sealed class WatcherSlots
{
    private const int MaxWatchers = 100;

    private readonly Lock _lock = new();
    private readonly List<string?> _holders = [];

    /// <summary>Takes a slot, which the caller must pass to <see cref="Release"/>.</summary>
    /// <param name="userName">The watcher's user if that is restricted; otherwise null.</param>
    /// <exception cref="ApiException">503: there is no slot for this user.</exception>
    public void Acquire(string? userName)
    {
        lock (_lock)
        {
            var freeCount = MaxWatchers - _holders.Count;
            if (freeCount == 0)
            {
                throw new ApiException(ApiProblem.Unavailable(
                    $"This node already has {MaxWatchers} watchers. Use another node."));
            }

            if (userName is not null && _holders.Count(holder => holder == userName) >= freeCount)
            {
                throw new ApiException(ApiProblem.Unavailable(
                    $"User {userName} already has its share of this node's watchers. Close one, or use another node."));
            }

            _holders.Add(userName);
        }
    }

    /// <summary>Returns a slot that was acquired with the same <paramref name="userName"/>.</summary>
    public void Release(string? userName)
    {
        lock (_lock)
        {
            _holders.Remove(userName);
        }
    }
}
