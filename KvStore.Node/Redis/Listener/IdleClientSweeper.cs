namespace KvStore.Node.Redis;

/// <summary>
/// Closes the clients that have been idle for <see cref="RedisServer.IdleTimeoutSeconds"/>. As in Redis, a client that
/// waits for the server is not idle: one with a command in progress or blocked, a subscriber, or a monitor.
/// </summary>
internal sealed class IdleClientSweeper(RedisServer server)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>Checks the clients once a second, until the node stops.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        using var timer = new PeriodicTimer(Interval, server.Time);
        while (await timer.WaitForNextTickAsync(stopping))
        {
            if (server.IdleTimeoutSeconds is > 0 and var seconds)
            {
                Sweep(TimeSpan.FromSeconds(seconds));
            }
        }
    }

    private void Sweep(TimeSpan timeout)
    {
        var now = server.Time.GetTimestamp();
        foreach (var (connection, _) in server.ServingTasks)
        {
            if (!connection.IsIdle || connection.HasSubscriptions)
            {
                connection.LastBusyAt = now;
            }
            else if (server.Time.GetElapsedTime(Math.Max(connection.LastBusyAt, connection.Calls.StartedAt), now)
                > timeout)
            {
                connection.Kill(); // A proxy would move its client to a new connection after any other close.
            }
        }
    }
}
