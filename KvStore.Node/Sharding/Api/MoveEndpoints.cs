using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Http;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Sharding;

/// <summary>The endpoints that change a cluster's shards, and the one over which slots move.</summary>
internal static class MoveEndpoints
{
    public static void MapMoveEndpoints(this RouteGroupBuilder admin)
    {
        var shard = admin.MapGroup("/shard").AddEndpointFilter(ReportErrorsAsync);
        shard.MapPost("/moves", StartAsync)
            .WithSummary("Start to move some of this shard's slots to another")
            .RequireLeader()
            .Produces<MoveInfo>();
        shard.MapDelete("/moves/{id}", CancelAsync)
            .WithSummary("Cancel a move from this shard, before its handover")
            .RequireLeader();
        shard.MapPost("/members", AddAsync).WithSummary("Add a shard without slots").RequireLeader();
        shard.MapDelete("/members/{name}", RemoveAsync).WithSummary("Remove a shard without slots").RequireLeader();
        shard.MapPost("/lost-members", DeclareLostAsync)
            .WithSummary("Remove a shard that is lost for good, whatever slots it has")
            .RequireLeader();
        shard.MapPost("/lost-slots", AcceptLossAsync)
            .WithSummary("Let this shard serve slots empty if no shard has their keys")
            .RequireLeader();
        shard.MapPost("/requests", AnswerAsync)
            .RequireLeader()
            .WithMetadata(RequestBodyMetadata.Binary)
            .ExcludeFromDescription();
    }

    /// <summary>Maps the one endpoint that a cluster without shards has.</summary>
    public static void MapConversionEndpoint(this RouteGroupBuilder admin) =>
        admin.MapPost("/shard/convert", ConvertAsync).RequireLeader().ExcludeFromDescription();

    /// <summary>Converts a move to its form in the HTTP API.</summary>
    public static MoveInfo? Describe(SlotMove? move, SlotMover mover, MoveContext context) => move is null
        ? null
        : new MoveInfo(
            move.Id,
            move.Source,
            move.Target,
            move.Slots.ToString(),
            move.IsHandover ? MoveInfo.HandingOver
                : move.Phase == MovePhase.Deleting ? MoveInfo.Deleting
                : MoveInfo.Copying,
            move.Phase is MovePhase.Exporting or MovePhase.Importing
                ? Math.Round(mover.Exporter.Snapshot.Progress, 3)
                : 1,
            context.Problem)
        {
            Stall = MoveHealth.DescribeStall(move, context),
        };

    private static async ValueTask<object?> ReportErrorsAsync(
        EndpointFilterInvocationContext context, EndpointFilterDelegate next)
    {
        try
        {
            return await next(context);
        }
        catch (MoveException e)
        {
            return e.IsConflict
                ? new ApiProblem(StatusCodes.Status409Conflict, e.Message)
                : ApiProblem.Unavailable(e.Message);
        }
        catch (Exception e) when (e is FormatException or InvalidProtocolBufferException)
        {
            return ApiProblem.Unprocessable(e.Message);
        }
    }

    private static async Task<IResult> StartAsync(string? target, string? slots, SlotMover mover, MoveContext context)
    {
        var span = Activity.Current is { Recorded: true } recorded ? recorded : null;
        var map = await mover.Exporter.StartAsync(target ?? "", SlotSet.Parse(slots ?? ""), span?.Id ?? "");
        return JsonResponse.Create(Describe(map.Move, mover, context)!);
    }

    private static async Task<IResult> CancelAsync(string id, SlotMover mover) =>
        await mover.Exporter.CancelAsync(id, "An operator has canceled it.")
            ? Results.NoContent()
            : throw MoveException.Conflict(
                "The move has ended, or its slots have been handed over and cannot go back. Let it end. Then "
                + "kvstore shard remove or kvstore shard rebalance can move slots off its target.");

    private static async Task<IResult> AddAsync(
        string? address, SlotMover mover, ShardRouter router, NodeOptions options, CancellationToken cancellationToken)
    {
        var shard = ShardOptions.TryParseAddress(address ?? "")
            ?? throw new FormatException("The parameter 'address' must be an entry of SHARDS: NAME=HOST:PORT URL.");
        if (options.PeerUrl.Scheme == Uri.UriSchemeHttps && shard.PeerUrl.Scheme != Uri.UriSchemeHttps)
        {
            throw new FormatException("The shard needs an https URL, because the others use TLS.");
        }

        var others = router.Addresses.Where(other => other.Name != shard.Name && router.IsMember(other.Name));
        if (others.Any(other => other.RedisAddress == shard.RedisAddress || other.PeerUrl == shard.PeerUrl))
        {
            throw MoveException.Conflict(
                $"Another shard has the address of {shard.Name}. Correct SHARDS on its nodes.");
        }

        await mover.Members.AddAsync(shard.Name, shard.Entry, cancellationToken);
        return Results.NoContent();
    }

    private static async Task<IResult> RemoveAsync(string name, SlotMover mover, CancellationToken cancellationToken)
    {
        await mover.Members.RemoveAsync(name, cancellationToken);
        return Results.NoContent();
    }

    private static async Task<IResult> DeclareLostAsync(
        string? name, SlotMover mover, ShardMonitor monitor, CancellationToken cancellationToken)
    {
        // The operator's machine may be the only one that cannot reach it.
        if (await monitor.IsCurrentAsync(
            name ?? throw new FormatException("The parameter 'name' must be that of a shard."), cancellationToken))
        {
            throw MoveException.Conflict($"{name} is running with its data. Run kvstore shard remove {name} instead.");
        }

        await mover.Members.DeclareLostAsync(name);
        return Results.NoContent();
    }

    private static async Task<IResult> AcceptLossAsync(string? slots, SlotMover mover)
    {
        await mover.Members.AcceptLossAsync(SlotSet.Parse(slots ?? ""));
        return Results.NoContent();
    }

    private static async Task<IResult> AnswerAsync(HttpContext context, SlotMover mover, ShardMonitor monitor)
    {
        var body = await HttpMemory.Of(context).ReadBodyAsync(context, copies: 2, isAdmitted: true);
        await Task.Yield(); // A page is read from the disk.
        var request = ShardRequest.Parser.ParseFrom(body.Span);
        monitor.OnRequest(request); // The answers can end in another order.
        return Results.Bytes((await mover.HandleAsync(request)).ToByteArray());
    }

    private static async Task<IResult> ConvertAsync(CommandQueue commands)
    {
        var isAllowed = true;
        var command = new PendingCommand(key: default, arrivedAt: 0)
        {
            Execute = txn => isAllowed = txn.TryAllowSharding(),
            RequiresCommit = true,
        };
        return await commands.RunAsync(command) is WriteResult.Success ? Results.NoContent()
            : !isAllowed ? ApiProblem.Unprocessable(ShardMonitor.HasIndexProblem)
            : ApiProblem.Unavailable("The change was not confirmed. Try again.");
    }
}
