using KvStore.Node.Sharding;

namespace KvStore.Node.Redis;

/// <summary>Wakes or disconnects the connected clients when there is a change in whom the node may serve.</summary>
internal sealed class ClientAccessMonitor(RedisServer server)
{
    /// <summary>Starts the tasks, which run until the node stops.</summary>
    public Task[] Start(CancellationToken stopping) =>
    [
        WakeRefusedClientsAsync(stopping),
        CloseClientsOfFormerShardAsync(stopping),
        CloseUnauthorizedClientsAsync(stopping),
    ];

    // A client that needs no password may stay silent, and must not be closed for having connected too early.
    private async Task WakeRefusedClientsAsync(CancellationToken stopping)
    {
        var catchUp = server.Node.CatchUp;
        while (true)
        {
            await server.Loop.ReadWhenAsync(_ => !catchUp.IsCatchingUp, static _ => true, stopping);
            foreach (var connection in server.Connections.Where(static client => !client.Ticket.IsAdmitted))
            {
                connection.ScheduleWake();
            }

            await server.Loop.ReadWhenAsync(_ => catchUp.IsCatchingUp, static _ => true, stopping);
        }
    }

    // A subscriber would wait in vain on a shard that has left. The other clients stay to be redirected, but only until
    // the shard is added again, because the cluster may have revoked their logins meanwhile.
    private async Task CloseClientsOfFormerShardAsync(CancellationToken stopping)
    {
        while (server.Shards is { } router)
        {
            await server.Loop.ReadWhenAsync(_ => HasLeft(), static _ => true, stopping);
            Close(static client => client.Subscriber is { IsActive: true });
            await server.Loop.ReadWhenAsync(_ => !HasLeft(), static _ => true, stopping);
            Close(static client => !client.Session.IsOperator);

            bool HasLeft() => router.Membership == ShardMembership.Former;
        }

        void Close(Func<RedisConnection, bool> predicate) =>
            server.Connections.Where(predicate).ToList().ForEach(connection => connection.Kill());
    }

    // As in Redis, a client is disconnected when its user is deleted or loses access to a subscribed channel.
    private async Task CloseUnauthorizedClientsAsync(CancellationToken stopping)
    {
        while (true)
        {
            var snapshot = server.Users.Current;
            foreach (var connection in server.Connections.Where(client => !client.Session.IsValidIn(snapshot)))
            {
                connection.Kill();
            }

            await server.Loop.ReadWhenAsync(_ => !server.Users.IsCurrent(snapshot), static _ => true, stopping);
        }
    }
}
