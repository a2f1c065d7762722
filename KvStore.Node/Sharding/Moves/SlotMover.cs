using KvStore.Storage;
using static KvStore.Node.Sharding.ShardRequest.Types;

namespace KvStore.Node.Sharding;

/// <summary>
/// Whenever this node leads, does what the committed slot map leaves to be done. All progress is in that map, so a move
/// survives the loss of either leader, and needs no tool. See "Moving slots" in Sharding/README.md. Thread-safe.
/// </summary>
internal sealed class SlotMover(MoveContext context)
{
    private readonly SlotImporter _importer = new(context);
    private SlotMove? _deletion; // The last one that this node has attempted.

    public SlotExporter Exporter { get; } = new(context);

    public MemberChanges Members { get; } = new(context);

    private bool HasWork => context.Replica.Status.IsLeader
        && context.LatestMap is { IsReplaced: false } map
        && (map.Move is not null || map.AcceptedLoss is not null || !map.IsConfirmed);

    /// <summary>Runs until it is canceled. The replication loop must run until the task completes.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        var snapshot = Exporter.Snapshot;
        string? loggedProblem = null;
        try
        {
            while (true)
            {
                await context.Loop.ReadWhenAsync(_ => HasWork || snapshot.IsOpen, _ => true, cancellationToken);
                if (!HasWork || context.LatestMap?.Move is not { IsExport: true } || snapshot.IsAbandoned)
                {
                    snapshot.Close();
                }

                try
                {
                    await (HasWork ? TakeStepAsync(cancellationToken) : context.DelayAsync(cancellationToken));
                }
                catch (Exception e) when (e is MoveException or StorageException)
                {
                    // After a conflict, the next step simply starts from the new map.
                    context.Problem = e is MoveException { IsConflict: true } ? null : e.Message;
                    await context.DelayAsync(cancellationToken);
                }

                if (!HasWork)
                {
                    context.Problem = loggedProblem = null;
                }
                else if (context.Problem is { } problem && problem != loggedProblem)
                {
                    loggedProblem = problem;
                    context.Log.MoveWaiting(problem);
                }
            }
        }
        finally
        {
            snapshot.Close(isStopping: true);
        }
    }

    /// <summary>Answers another shard.</summary>
    /// <exception cref="MoveException">The request is for another shard, or cannot be answered now.</exception>
    /// <exception cref="FormatException">Its map is malformed.</exception>
    public async Task<ShardResponse> HandleAsync(ShardRequest request)
    {
        var sender = SlotMap.Parse(request.Map.Span);
        var own = context.LatestMap;
        if (request.Receiver != context.Shard || (own is not null && own.Id != sender.Id))
        {
            throw MoveException.Conflict(
                $"The address leads to {context.Shard}, or to another cluster. Correct SHARDS.");
        }

        if (request.Type is Kind.Offer or Kind.Pull or Kind.Cancel)
        {
            MoveException.ThrowUnlessPeers(own, sender);
        }

        var response = (request.Type, sender.Move) switch
        {
            (Kind.Exchange, _) => await ExchangeAsync(sender),
            (Kind.Settings, _) => await ReadSettingsAsync(),
            (Kind.Offer, { IsExport: true }) => await _importer.HandleOfferAsync(sender, request),
            (Kind.Pull, { IsImport: true } move) => await Exporter.HandlePullAsync(move, request),
            (Kind.Cancel, { } move) => new ShardResponse
            {
                IsHandedOver = !await Exporter.CancelAsync(move.Id, request.Reason) && own!.Move?.Id == move.Id,
            },
            _ => throw MoveException.Conflict("The request is unknown. Upgrade all shards to the same release."),
        };
        response.Format = context.Replica.Store.State.LogTail.Format;
        response.Term = context.Replica.Status.Term;
        response.TimeMs = context.Replica.NowMs;
        response.UnixOffsetMs = context.Replica.Clock.Steps.OffsetMs;
        return response;
    }

    private async Task TakeStepAsync(CancellationToken cancellationToken)
    {
        switch (await context.ReadMapAsync())
        {
            case { IsReplaced: true }:
                break;
            case { Move: { Phase: MovePhase.Deleting } move } map:
                if (move != _deletion)
                {
                    _deletion = move;
                    context.Problem = null;
                }

                await context.DeleteForeignKeysAsync(map, cancellationToken);
                await context.ReplaceAsync(move, next: null);
                break;
            case { } map when map.Move?.IsInterrupted ?? (!map.IsConfirmed || map.AcceptedLoss is not null):
                await new MapConfirmation(context).RunAsync(map, cancellationToken);
                break;
            case { Move.IsExport: true } map:
                await Exporter.OfferAsync(map, cancellationToken);
                break;
            case { Move.IsImport: true } map:
                if (await _importer.RunAsync(map, cancellationToken) is { Move: null } owning)
                {
                    var ranges = owning.GetRanges(owning.Self);
                    context.Log.SlotsOwned(owning.Self, ranges);
                    await context.AnnounceAsync(owning, owning.Shards, cancellationToken);
                }

                break;
        }
    }

    private async Task<ShardResponse> ExchangeAsync(SlotMap sender)
    {
        if (context.LatestMap?.IsPeerOf(sender) == true)
        {
            await Members.LearnAsync(sender);
        }

        var map = await context.ReadMapAsync();
        return new ShardResponse
        {
            Map = map?.ToBytes() ?? ByteString.Empty,
            ClusterId = context.ClusterId,
            FoundClusterId = context.Peers.GetValueOrDefault(sender.Self) ?? "",
        };
    }

    private async Task<ShardResponse> ReadSettingsAsync()
    {
        var response = new ShardResponse();
        await context.ExecuteAsync((txn, _) => response.Settings = txn.ExportSettings());
        return response;
    }
}
