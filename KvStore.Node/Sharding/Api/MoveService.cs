using KvStore.Client;
using KvStore.Node.Redis;

namespace KvStore.Node.Sharding;

/// <summary>Runs the <see cref="SlotMover"/> of a real node, and tells its Redis clients of moved slots.</summary>
internal sealed class MoveService(SlotMover mover, ShardRouter router, RedisServer server) : BackgroundService
{
    /// <summary>Sends a request to the primary endpoint of its receiver.</summary>
    /// <exception cref="MoveException">There is no answer.</exception>
    public static async Task<ShardResponse> SendAsync(
        ShardRouter router,
        ShardClient client,
        MoveContext context,
        ShardRequest request,
        CancellationToken cancellationToken)
    {
        var address = router.FindAddress(request.Receiver)
            ?? throw new MoveException(router.FindFault(request.Receiver)!);
        try
        {
            return ShardResponse.Parser.ParseFrom(await client.SendAsync(
                address.PeerUrl, request.ToByteArray(), () => context.OnReceiving(request), cancellationToken));
        }
        catch (Exception e) when (e is NodeException or InvalidProtocolBufferException)
        {
            throw new MoveException($"A request to {request.Receiver} has failed. {e.Message}");
        }
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var stopping = CancellationTokenSource.CreateLinkedTokenSource(stoppingToken, server.Stopping);
        Task[] tasks = [NotifyClientsAsync(stopping.Token), mover.RunAsync(stopping.Token)];
        await Task.WhenAny(tasks);
        await stopping.CancelAsync();
        try
        {
            await Task.WhenAll(tasks);
        }
        catch (OperationCanceledException) when (
            stoppingToken.IsCancellationRequested || server.Stopping.IsCancellationRequested)
        {
            // The node is stopping.
        }
    }

    private async Task NotifyClientsAsync(CancellationToken stopping)
    {
        for (var map = router.Map; !stopping.IsCancellationRequested;)
        {
            var previous = map;
            map = await server.Loop.ReadWhenAsync(
                _ => !ReferenceEquals(router.Map, previous), _ => router.Map, stopping);
            router.OnMapChanged();
            if (previous is null || map is null || map.Ranges.SequenceEqual(previous.Ranges))
            {
                continue;
            }

            // StackExchange.Redis then reads the slots again, before a transaction of its own is redirected.
            server.PubSub.Announce(PubSubBroker.StackExchangeChannel, "*");
            foreach (var connection in server.Connections.Where(connection => connection.Subscriber is not null))
            {
                connection.ScheduleWake();
            }
        }
    }
}
