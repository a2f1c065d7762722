using KvStore.Node.Redis;

namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// Looks after the relayed sessions that send nothing: closes those that a later attempt has replaced, lets blocked
/// ones report the commit index, and frees the reply buffers of idle ones.
/// </summary>
internal sealed class RelaySweeper(RedisServer server)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>Checks the sessions once a second, until the node stops.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        using var timer = new PeriodicTimer(Interval, server.Time);
        while (await timer.WaitForNextTickAsync(stopping))
        {
            foreach (var (connection, _) in server.ServingTasks)
            {
                Sweep(connection);
            }
        }
    }

    // Such a reader sends no request that could fail: it trusts its cache, or is in XREAD BLOCK.
    private static bool WaitsForWrites(RedisConnection connection) =>
        connection.IsReader && (connection.Tracking is not null || connection.BlockedRead is not null);

    private void Sweep(RedisConnection connection)
    {
        if (connection.Relay?.Receipts is not { } receipts)
        {
            return;
        }

        if (server.Fences.IsSuperseded(receipts.Attempt))
        {
            connection.Abort(); // Its tunnel has broken without this node noticing.
        }
        else if (WaitsForWrites(connection) && !server.Status.HasLeader)
        {
            connection.RequestClose(); // This node learns of no writes, and the proxy may know one that does.
        }
        else if (connection.IsBlocked)
        {
            // The session then sends its proxy the commit index, after which a recovery would start to read. Otherwise
            // the log could be compacted beyond the proxy's index while the client waits.
            connection.ScheduleWake();
        }
        else if (connection.IsIdle)
        {
            receipts.ReleaseIfUnused();
        }
    }
}
