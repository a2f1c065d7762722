using KvStore.Storage;
using static KvStore.Node.Sharding.ShardRequest.Types;

namespace KvStore.Node.Sharding;

/// <summary>
/// Whenever this node leads, does what the committed slot map leaves to be done. All progress is in that map, so a move
/// survives the loss of either leader, and needs no tool. See "Moving slots" in docs/partitioning.md. Thread-safe.
/// </summary>
internal sealed class SlotMover(MoveContext context)
{
    private readonly SlotImporter _importer = new(context);

    public SlotExporter Exporter { get; } = new(context);

    private bool HasWork => context.Replica.Status.IsLeader
        && context.LatestMap is { } map
        && (map.Move is not null || map.ConfirmedBy != context.ClusterId);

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
                    context.Problem = e.Message;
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

        var response = (request.Type, sender.Move) switch
        {
            (Kind.Exchange, _) => await ExchangeAsync(sender),
            (Kind.Settings, _) => await ReadSettingsAsync(),
            _ when own?.ConfirmedBy != context.ClusterId =>
                throw new MoveException($"{context.Shard} has yet to hear from all other shards."),
            (Kind.Offer, { IsExport: true } move) => await _importer.HandleOfferAsync(move, request),
            (Kind.Pull, { IsImport: true } move) => await Exporter.HandlePullAsync(move, request),
            (Kind.Cancel, { } move) => new ShardResponse
            {
                IsHandedOver = !await Exporter.CancelAsync(move.Id, request.Reason) && own.Move?.Id == move.Id,
            },
            _ => throw MoveException.Conflict("The request is unknown. Upgrade all shards to the same release."),
        };
        response.TimeMs = context.Replica.NowMs;
        return response;
    }

    /// <summary>Logs what another shard's committed map adds to this one's, if anything.</summary>
    public async Task LearnAsync(SlotMap other, CancellationToken cancellationToken)
    {
        if (context.LatestMap is not { } own || !Trusts(own))
        {
            return;
        }

        if (own.Learn(other) != own || own.IsOutdatedBy(other))
        {
            await context.ExecuteAsync(Learn);
        }

        // It may have been restored to a time when this shard was no member, and would then never ask.
        if (other.IsOutdatedBy(own)
            && !other.Shards.Contains(own.Self)
            && await context.ReadMapAsync() is { } committed)
        {
            await context.SendAsync(other.Self, committed, new ShardRequest(), cancellationToken);
        }

        bool Trusts(SlotMap map) =>
            map.Id == other.Id && map.ConfirmedBy == context.ClusterId && other.ConfirmedBy != "";

        void Learn(Transaction txn, SlotMap map)
        {
            var learned = Trusts(map) ? map.Learn(other) : map;
            var isBack = learned.FindMember(map.Self) is { IsRemoved: false } self
                && self.Version > map.FindMember(map.Self)?.Version
                && !map.HasSlots(map.Self);
            learned = isBack && map.Move is not null ? map : learned; // It first ends the move from its earlier life.
            txn.PutSlots(map.IsOutdatedBy(other) ? learned with { ConfirmedBy = "" } : learned);
            if (isBack && map.Move is null)
            {
                txn.Rejoin();
            }
        }
    }

    /// <summary>Adds a shard to the members or removes it, and tells the other shards.</summary>
    /// <param name="address">Its entry in <c>SHARDS</c>; null to remove it.</param>
    public async Task SetMemberAsync(string name, string? address, CancellationToken cancellationToken)
    {
        var changed = await context.UpdateAsync(map =>
        {
            var isInUse = map.HasSlots(name) || map.Move?.Source == name || map.Move?.Target == name;
            var old = map.FindMember(name) ?? new ShardMember(name, "");
            if (map.Shards.Contains(name) != (address is null))
            {
                return map;
            }

            if (address is not null && name == map.Self)
            {
                throw MoveException.Conflict("Ask a shard that is a member.");
            }

            if (address is null && isInUse)
            {
                throw MoveException.Conflict($"{name} has slots, or takes part in a move. Run kvstore shard remove.");
            }

            return map.WithMembers(new ShardMember(name, address ?? old.Address, old.Version + 1, address is null));
        });
        await context.AnnounceAsync(changed, changed.Shards, cancellationToken);
    }

    private async Task TakeStepAsync(CancellationToken cancellationToken)
    {
        switch (await context.ReadMapAsync())
        {
            case { Move: { Phase: MovePhase.Deleting } move } map:
                context.Problem = null;
                await context.DeleteForeignKeysAsync(map, cancellationToken);
                await context.ReplaceAsync(move, next: null);
                break;
            case { } map when map.ConfirmedBy != context.ClusterId:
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
        await LearnAsync(sender, CancellationToken.None);
        var map = await context.ReadMapAsync();
        return new ShardResponse
        {
            Map = map is null ? ByteString.Empty : context.Share(map),
            ClusterId = context.ClusterId,
        };
    }

    private async Task<ShardResponse> ReadSettingsAsync()
    {
        var response = new ShardResponse();
        await context.ExecuteAsync((txn, _) => response.Settings = txn.ExportSettings());
        return response;
    }
}
