using KvStore.Node.Replication;

namespace KvStore.Node.Redis;

/// <summary>Helpers for background tasks that follow the state of the replication loop.</summary>
internal static class ReplicationLoopExtensions
{
    // The loop adds the timeout to a timestamp, so it needs a finite one.
    private static readonly TimeSpan NoTimeout = TimeSpan.FromDays(100_000);

    /// <summary>
    /// Waits without a timeout until <paramref name="condition"/> holds, then calls <paramref name="read"/>. Both run
    /// on the replication loop.
    /// </summary>
    public static Task<T> ReadWhenAsync<T>(
        this ReplicationLoop loop,
        Func<RaftNode, bool> condition,
        Func<Replica, T> read,
        CancellationToken cancellationToken) =>
        loop.ReadWhenAsync(condition, NoTimeout, read).WaitAsync(cancellationToken);
}
