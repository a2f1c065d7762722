using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Http;
using KvStore.Node.Peers;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Mvc;

namespace KvStore.Node.Sharding;

/// <summary>The endpoints with which shards check on each other, and pass pub/sub messages on.</summary>
internal static class ShardEndpoints
{
    // The body, and the messages as they are encoded for the subscribers and for the other nodes.
    private const int MessageCopies = 3;

    public static void MapShardEndpoints(this IEndpointRouteBuilder app, RouteGroupBuilder admin)
    {
        admin.MapGet("/shard", DescribeAsync)
            .WithSummary("Get this shard's slot map, keys and load")
            .RequireLeader()
            .Produces<ShardInfo>();
        app.MapGet("/shards", List)
            .WithSummary("List all shards with their slots, keys and load, and find that of a key")
            .Produces<ShardsInfo>();
        admin.MapPost("/shard/messages", PublishAsync)
            .RequireLeader()
            .WithMetadata(RequestBodyMetadata.Binary)
            .ExcludeFromDescription();
    }

    // The read is linearizable, because another shard may copy the map, and no failover may then take it back.
    private static async Task<IResult> DescribeAsync(
        ShardRouter router,
        MoveContext moves,
        SlotMover mover,
        ReadExecutor reads,
        NodeStatus node,
        NodeOptions options,
        AdvertisedAddresses addresses,
        ServerStatistics statistics)
    {
        SlotMap? map = null;
        var keyCount = 0L;
        var read = await reads.ReadAsync(Read, ReadConsistency.Linearizable);
        if (read is not { Outcome: ReadOutcome.Ready, Ticket.IsLeader: true })
        {
            return ApiProblem.Unavailable("The node cannot confirm that it leads. Try again.").AsNotLeader();
        }

        var status = node.Current;
        return JsonResponse.Create(new ShardInfo(
            map?.Self ?? router.Options.Name,
            status.ClusterId,
            map?.Id,
            SetupReport.Describe(map?.Ranges ?? router.Options.InitialSlots),
            moves.Peers,
            status.NodeId,
            addresses.GetPeerUrl(),
            keyCount,
            statistics.Rates.Calls,
            router.Problem is { } problem ? router.Setup.Problem ?? moves.Problem ?? problem : null,
            [.. status.Peers.Where(peer => peer.State != NodeCondition.Healthy).Select(peer => peer.NodeId)])
        {
            Settings = SharedSettings.Describe(options),
            Address = router.Options.Find(router.Options.Name)!.Entry,
            ReaderAddress = router.Options.ReaderAddress?.Authority,
            IsConverted = moves.Replica.Store.State.Visible.Catalog.AllowsSharding,
            IsReplaced = map is { IsReplaced: true },
            Members = [.. map?.Shards ?? []],
            Bytes = moves.Replica.Store.State
                .GetTotals([.. Enumerable.Range(0, DatabaseCatalog.DatabaseCount)]).SizeBytes,
            Move = MoveEndpoints.Describe(map?.Move, mover, moves),
            CancelReason = map?.CancelReason is { Length: > 0 } reason ? reason : null,
            MapBase64 = map?.ToBytes().ToByteArray(),
        });

        void Read(Transaction txn)
        {
            map = txn.Catalog.Slots?.AsStoredBy(moves.ClusterId);
            keyCount = 0;
            for (var database = 0; database < DatabaseCatalog.DatabaseCount; database++)
            {
                txn.Select(database);
                keyCount += txn.Keyspace.RowCount;
            }
        }
    }

    private static IResult List(
        [FromQuery(Name = KeyEncoding.KeyParameter)] string? keyBase64, ShardRouter router, ShardMonitor monitor)
    {
        int? slot = keyBase64 is null
            ? null
            : HashSlot.Of(KeyEncoding.ParseBase64(KeyEncoding.KeyParameter, keyBase64));
        var shards =
            from address in router.Addresses
            let name = address.Name
            where router.IsMember(name) || name == router.Options.Name
            let poll = monitor.Polls.FirstOrDefault(poll => poll.Address == address) ?? new(address, null, null)
            let info = poll.Error is null ? poll.Info : null
            select new ShardSummary(
                name,
                poll.Address.RedisAddress,
                new Uri(poll.Address.Url),
                poll.Address.PeerUrl,
                string.Join(' ', router.Map?.GetRanges(name) ?? []),
                info?.Leader,
                info?.LeaderUrl,
                info?.Keys,
                info?.CommandsPerSecond,
                router.FindFault(name) ?? poll.Error ?? info?.Problem,
                info?.UnhealthyFollowers ?? [],
                info?.Move);
        var owner = slot is null ? null : router.Map?.GetOwner(slot.Value);
        return JsonResponse.Create(new ShardsInfo(router.Options.Name, [.. shards], slot, owner));
    }

    // A sender that was removed or replaced while it was down does not know that yet.
    private static bool IsCurrent(SlotMap map, string? sender, string? clusterId) => sender is not null
        && map.FindMember(sender) is { IsRemoved: false } known
        && (known.Incarnation == 0 || known.ClusterId == clusterId);

    private static async Task<IResult> PublishAsync(
        HttpContext context,
        [FromQuery(Name = "map_id")] string? mapId,
        string? sender,
        [FromQuery(Name = "cluster_id")] string? clusterId,
        long? term,
        bool? unplanned,
        ShardRouter router,
        NodeStatus node,
        MessageForwarder forwarder,
        PubSubBroker broker)
    {
        if (router is not { Membership: ShardMembership.Member, Map: { } map }
            || mapId != map.Id
            || !IsCurrent(map, sender, clusterId))
        {
            return new ApiProblem(StatusCodes.Status409Conflict, "The two shards are not members of one cluster.");
        }

        var body = await HttpMemory.Of(context).ReadBodyAsync(context, MessageCopies, isAdmitted: true);
        await Task.Yield(); // Delivering thousands of messages would hold up a socket thread.
        if (MessageForwarder.Decode(body) is not { } messages)
        {
            return ApiProblem.Unprocessable("The body is not a list of channels and messages.");
        }

        if (!forwarder.TryDeliver(clusterId, term, endsEarlierTerms: unplanned == true, Deliver))
        {
            return new ApiProblem(
                StatusCodes.Status409Conflict, "The sender's successor has already sent later messages.");
        }

        // The sender's next request can go to this node's successor, and must not overtake these messages there.
        if (!node.Current.IsWritableLeader)
        {
            await broker.FlushToPeersAsync();
        }

        return Results.NoContent();

        void Deliver() => messages.ForEach(message => broker.Broadcast(message));
    }
}
