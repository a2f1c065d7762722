using KvStore.Node.Redis;

namespace KvStore.Node.ExactlyOnce;

/// <summary>Does what the sessions of proxies need while they send nothing.</summary>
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
        else if (connection.IsBlocked)
        {
            connection.ScheduleWake(); // It then tells its proxy how far the log has got.
        }
        else if (connection.IsIdle)
        {
            receipts.ReleaseIfUnused();
        }
    }
}
