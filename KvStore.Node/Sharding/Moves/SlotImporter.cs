using KvStore.Storage;
using static KvStore.Node.Sharding.ShardRequest.Types;
using static KvStore.Node.Sharding.ShardResponse.Types;

namespace KvStore.Node.Sharding;

/// <summary>The target's side of a move: it pulls the slots' rows, and logs them as its own writes.</summary>
/// <remarks>
/// The next leader resumes at the <see cref="SlotMove.SourceIndex"/>. Without one it starts a new attempt, which is
/// always possible, because the source keeps the rows until this shard owns them.
/// </remarks>
internal sealed class SlotImporter(MoveContext context)
{
    // If so many pulls in a row have not reduced the backlog, only the handover will.
    private const int MaxPullsWithoutGain = 20;
    private const int MaxCopies = 5;
    private const int MaxDeferrals = 5; // Of handovers that were asked for because the backlog did not shrink.

    // The quota counts fresh rows uncompressed, until the engine has written them to files within a few seconds.
    private const int MaxRetriesAtQuota = 25;

    // What may be left to send at the handover. If the backlog does not shrink, it is what arrives in that time.
    private const int MaxHandoverBytes = 1 << 20;
    private const int MaxHandoverTransferMs = 5_000;

    private (string MoveId, int Count) _copies; // Those that this node has started.

    private bool IsImporting => context.Replica.Status.IsLeader
        && context.LatestMap is { IsReplaced: false, Move: { IsImport: true, IsInterrupted: false } };

    /// <summary>Logs the intent to import slots, unless this shard has them or cannot take them. Thread-safe.</summary>
    /// <param name="source">The source's map, which has the export.</param>
    public async Task<ShardResponse> HandleOfferAsync(SlotMap source, ShardRequest request)
    {
        var offered = source.Move!;
        var shortage = offered.IsHandover
            ? null
            : await context.Loop.QueryAsync(replica => RoomCheck.FindShortage(replica, offered, request));
        var response = new ShardResponse();
        var catalogIndex = 0L;
        await context.ExecuteAsync((txn, map) =>
        {
            MoveException.ThrowUnlessPeers(map, source);
            catalogIndex = txn.Catalog.Index;
            response = map.Move is { IsImport: true } move && move.Id == offered.Id
                ? new ShardResponse { Reason = context.Problem ?? "" }
                : Accept(txn, map.WithHintsOf(source), offered, shortage);
        });

        // Otherwise a restore could find the rows deleted there, and not yet owned here.
        return response.Status == Outcome.Owned && !context.HasBackedUp(catalogIndex)
            ? new ShardResponse { Reason = $"{context.Shard} serves the slots, and has yet to back them up." }
            : response;
    }

    /// <summary>Takes an import as far as it can: to its end, or to where the copy has to start over.</summary>
    /// <returns>The committed map afterwards.</returns>
    public async Task<SlotMap> RunAsync(SlotMap map, CancellationToken cancellationToken)
    {
        if (map.Move!.SourceIndex == 0)
        {
            map = await CopySnapshotAsync(map, cancellationToken);
        }

        var leastBacklog = long.MaxValue;
        var pullsWithoutGain = 0;
        var deferrals = 0;
        var transferableBytes = 0L;
        var isAnnounced = false;
        await AnnouncePhaseAsync();
        var comparedTerm = 0L;
        if (map.Move is { IsHandover: true, SourceIndex: > 0 } resumed)
        {
            // The next pull can cause the handover, and this leader may have started with another cluster time.
            var probe = await ProbeAsync(map, cancellationToken);
            comparedTerm = probe.Response.Term;
            if (HasClockJumped(resumed, probe))
            {
                map = await AbandonAsync(resumed, probe.Response);
                await AnnouncePhaseAsync();
            }
        }

        while (map.Move is { IsImport: true, SourceIndex: > 0 } move)
        {
            using var span = MoveContext.StartSpan(move.IsHandover ? "take over slots" : "copy changes", move);
            var request = new ShardRequest { IsFallingBehind = pullsWithoutGain > MaxPullsWithoutGain };
            request.MaxHandoverBytes = Math.Max(MaxHandoverBytes, request.IsFallingBehind ? transferableBytes : 0);
            request.ComparedTerm = comparedTerm;
            var pull = await PullAsync(map, request, cancellationToken);
            var response = pull.Response;
            if (response.Status != Outcome.Ok || HasClockJumped(move, pull))
            {
                map = await AbandonAsync(move, response);
                await AnnouncePhaseAsync();
                return map;
            }

            comparedTerm = response.Term;
            if (response.IsHandoverDeferred)
            {
                if (request.IsFallingBehind)
                {
                    pullsWithoutGain = 0; // Each attempt makes the source read its backlog.
                    leastBacklog = long.MaxValue;
                    deferrals++;
                }

                if (deferrals >= MaxDeferrals)
                {
                    var reason = $"The slots are written faster than {move.Target} can copy them. Run the command "
                        + "again when there are fewer writes, or the link between the shards is faster.";
                    await TryCancelAsync(map, reason, cancellationToken);
                }

                map = await context.ReplaceAsync(move, move with { Phase = MovePhase.Importing });
                await AnnouncePhaseAsync();
                continue;
            }

            if (response.IsHandedOver && !move.IsHandover)
            {
                // A late pull has caused that. From now on, no size limit may refuse the changes.
                map = await context.ReplaceAsync(move, move with { Phase = MovePhase.TakingOver });
                await AnnouncePhaseAsync();
                continue;
            }

            if (response is { IsHandedOver: true, Backlog: 0 })
            {
                // What the source has reported as expired must not come back.
                await context.WaitForClockAsync(GetServedUntilMs(move, response), cancellationToken);
                return await WriteAsync(map, response.Rows, next: null, cancellationToken);
            }

            transferableBytes = pull.EstimateBytes(MaxHandoverTransferMs);
            pullsWithoutGain = response.Backlog < leastBacklog ? 0 : pullsWithoutGain + 1;
            leastBacklog = Math.Min(leastBacklog, response.Backlog);
            var isLevel = response.Backlog == 0 || pullsWithoutGain > MaxPullsWithoutGain;
            var phase = response.IsHandedOver || isLevel ? MovePhase.TakingOver : MovePhase.Importing;
            var next = move with { SourceIndex = response.Index, Phase = phase };
            map = await WriteAsync(map, response.Rows, next, cancellationToken);
            if (map.Move is { IsHandover: true, SourceIndex: 0 } restarted && !response.IsHandedOver)
            {
                map = await context.ReplaceAsync(restarted, restarted with { Phase = MovePhase.Importing });
            }

            await AnnouncePhaseAsync();
        }

        return map;

        // The other shards redirect here during the handover. One that is down must not hold the move up.
        async Task AnnouncePhaseAsync()
        {
            if (map.Move!.IsHandover != isAnnounced)
            {
                isAnnounced = !isAnnounced;
                var announcing = context.AnnounceAsync(map, map.Shards.Except([map.Move.Source]), cancellationToken);
                await Task.WhenAny(announcing, context.DelayAsync(cancellationToken));
            }
        }
    }

    private static ShardResponse Accept(Transaction txn, SlotMap map, SlotMove offered, ShardResponse? shortage)
    {
        // No hint ever names this shard, so the epoch of a slot proves that it has been here.
        var slots = offered.Slots.Where(slot => map.Find(slot).Epoch < offered.Epoch && !map.Owns(slot));
        var (status, reason) = slots.Count == 0 || (!offered.IsHandover && slots != offered.Slots) ? (Outcome.Owned, "")
            : map.Move is { IsExport: true } ? (Outcome.Refused, $"{map.Self} is moving slots away. Try again later.")
            : map.Move is not null ? (Outcome.Ok, $"{map.Self} has yet to finish another move.")
            : !offered.IsHandover && !map.Shards.Contains(map.Self) ? (Outcome.Refused, $"{map.Self} has been removed.")
            : shortage is not null ? (Outcome.NoRoom, shortage.Reason)
            : (Outcome.Ok, "");
        if (status == Outcome.Ok && map.Move is null)
        {
            var phase = offered.IsHandover ? MovePhase.TakingOver : MovePhase.Importing;
            txn.PutSlots(map with { Move = offered with { Slots = slots, Phase = phase, Attempt = 0 } });
        }

        return new ShardResponse { Status = status, Reason = reason, FitsInParts = shortage?.FitsInParts == true };
    }

    // After the handover, the source's clock no longer concerns the keys, and this shard's applies as to its own.
    private bool HasClockJumped(SlotMove move, RoundTrip trip) =>
        !trip.Response.IsHandedOver && !trip.AgreesWith(move.TimeShiftMs, context.MaxClockSkewMs);

    // The source has served reads until the handover was committed, and the clocks agreed then. If its time is now
    // further ahead than that explains, it has jumped since. The result is in this shard's cluster time.
    private long GetServedUntilMs(SlotMove move, ShardResponse response)
    {
        var latestMs = Math.Max(context.Replica.NowMs, response.HandedOverAtMs + move.TimeShiftMs);
        return Math.Min(response.TimeMs + move.TimeShiftMs, latestMs + context.MaxClockSkewMs);
    }

    // If the shards nearly agree on the Unix time, absolute expiry times stay exactly as the clients have set them.
    private async Task<SlotMap> MeasureTimeShiftAsync(SlotMap map, CancellationToken cancellationToken)
    {
        var probe = await ProbeAsync(map, cancellationToken);
        if (probe.Response.IsHandedOver)
        {
            return map;
        }

        var unixShiftMs = probe.Response.UnixOffsetMs - context.Replica.Clock.Steps.OffsetMs;
        var shiftMs = probe.AgreesWith(unixShiftMs, context.MaxClockSkewMs / 2) ? unixShiftMs : probe.MaxShiftMs;
        return await context.ReplaceAsync(map.Move!, map.Move! with { TimeShiftMs = shiftMs });
    }

    private async Task<SlotMap> CopySnapshotAsync(SlotMap map, CancellationToken cancellationToken)
    {
        var previous = map.Move!;
        _copies = (previous.Id, _copies.MoveId == previous.Id ? _copies.Count + 1 : 1);
        if (_copies.Count > MaxCopies)
        {
            var reason = $"The copy had to start over {MaxCopies} times, for flushes, failovers, clock changes "
                + "or too many writes. Run the command again when the shards are less busy.";
            await TryCancelAsync(map, reason, cancellationToken);
        }

        using var span = MoveContext.StartSpan("copy snapshot", previous);
        map = await context.ReplaceAsync(previous, previous with { Attempt = context.Random.NextInt64(1, 1L << 62) });
        context.Log.CopyStarted(previous.Slots, previous.Source);
        if (previous.Attempt != 0)
        {
            await context.DeleteForeignKeysAsync(map, cancellationToken);
        }

        map = await MeasureTimeShiftAsync(map, cancellationToken);
        var response = (await PullAsync(map, new ShardRequest(), cancellationToken)).Response;
        for (var page = 1; response.Status == Outcome.Ok; page++)
        {
            var phase = response.IsHandedOver ? MovePhase.TakingOver : MovePhase.Importing;
            var next = map.Move! with { SourceIndex = response.Index, Phase = phase };
            if (response.Index > 0)
            {
                return await context.ReplaceAsync(map.Move, next);
            }

            var startedAt = context.Time.GetTimestamp();
            var pulling = PullAsync(map, new() { Page = page, SnapshotId = response.SnapshotId }, cancellationToken);
            var writing = WriteAsync(map, response.Rows, next, cancellationToken);
            await Task.WhenAll(pulling, writing);
            map = await writing;
            response = (await pulling).Response;
            if (response.IsThrottled)
            {
                await context.RestAsync(startedAt, cancellationToken);
            }
        }

        return await AbandonAsync(map.Move!, response);
    }

    private Task<SlotMap> AbandonAsync(SlotMove move, ShardResponse response)
    {
        // The answer for a lost page does not tell whether the source still serves the slots.
        var phase = response.Status == Outcome.Canceled ? MovePhase.Deleting
            : move.SourceIndex > 0 && !response.IsHandedOver ? MovePhase.Importing
            : move.Phase;
        return context.ReplaceAsync(move, move with { Phase = phase, SourceIndex = 0 });
    }

    private Task<RoundTrip> PullAsync(SlotMap map, ShardRequest request, CancellationToken cancellationToken)
    {
        request.Type = Kind.Pull;
        request.IsBusy = context.Pacer.IsBusy;
        request.Format = context.Replica.Store.State.LogTail.Format;
        return RetryAsync(map, _ => AskSourceAsync(map, request, cancellationToken), cancellationToken);
    }

    // Reads the source's clock without causing a handover.
    private Task<RoundTrip> ProbeAsync(SlotMap map, CancellationToken cancellationToken)
    {
        return RetryAsync(map, _ => ExchangeAsync(), cancellationToken);

        async Task<RoundTrip> ExchangeAsync()
        {
            var probe = await AskSourceAsync(map, new ShardRequest(), cancellationToken);
            var source = probe.Response.Map.IsEmpty ? null : SlotMap.Parse(probe.Response.Map.Span);

            // The clock of an empty replacement is no reason to give up what may be the only copy.
            MoveException.ThrowUnlessPeers(source, map);
            probe.Response.IsHandedOver = source?.Move is { IsHandover: true } move && move.Id == map.Move!.Id;
            return probe;
        }
    }

    private async Task<RoundTrip> AskSourceAsync(SlotMap map, ShardRequest request, CancellationToken cancellationToken)
    {
        var sentAtMs = context.Replica.NowMs;
        var response = await context.SendAsync(map.Move!.Source, map, request, cancellationToken);
        return new RoundTrip(response, sentAtMs, context.Replica.NowMs);
    }

    /// <param name="next">The move afterwards; null if the shard then owns the slots.</param>
    private async Task<SlotMap> WriteAsync(
        SlotMap map, SlotRows rows, SlotMove? next, CancellationToken cancellationToken)
    {
        var move = map.Move!;
        if (rows is { Idempotency.Count: > 0, Keys.Count: > 0 })
        {
            // A retried write gets the ETag of that entry, which must not be the ETag of a later value.
            await WriteAsync(map, new SlotRows { Idempotency = { rows.Idempotency } }, move, cancellationToken);
            rows = new SlotRows { Keys = { rows.Keys }, Scripts = { rows.Scripts } };
        }

        rows = new TimeShift(move.TimeShiftMs).Apply(rows);
        return await RetryAsync(map, StepAsync, cancellationToken);

        Task<SlotMap> StepAsync(bool isRepeated) =>
            context.StepAsync(move, (txn, current) => Write(txn, current, isRepeated));

        void Write(Transaction txn, SlotMap current, bool isRepeated)
        {
            foreach (var script in rows.Scripts)
            {
                context.AddScript(txn, script);
            }

            // The last changes may exceed even the quota, because the source may have given the slots up.
            txn.Growth.HasAddedData = rows.Keys.Count > 0 && move is not { IsHandover: true, SourceIndex: > 0 };
            txn.Import(rows, (next is null ? current.Assign(move) : current) with { Move = next }, isRepeated);
            if (txn.Budget.IsTooLarge)
            {
                txn.ThrowIfInconsistent();
                txn.Rollback(); // The pages of a snapshot always fit.
                txn.PutSlots(current with { Move = move with { SourceIndex = 0 } });
            }
        }
    }

    // The next pull finds the move canceled, unless its slots have been handed over.
    private async Task<bool> TryCancelAsync(SlotMap map, string reason, CancellationToken cancellationToken)
    {
        var request = new ShardRequest { Type = Kind.Cancel, Reason = reason };
        return !(await context.SendAsync(map.Move!.Source, map, request, cancellationToken)).IsHandedOver;
    }

    // Giving up would waste the pages so far.
    private async Task<T> RetryAsync<T>(SlotMap map, Func<bool, Task<T>> step, CancellationToken cancellationToken)
    {
        for (var retries = 0; ; retries++)
        {
            try
            {
                var result = await step(retries > 0);
                context.Problem = null;
                return result;
            }
            catch (MoveException e) when (!e.IsConflict && IsImporting)
            {
                context.Problem = e.Message;
                var isFull = e.ExceedsSizeLimit || (e.IsOutOfSpace && retries >= MaxRetriesAtQuota);
                if (isFull && await TryCancelAsync(map, e.Message, cancellationToken))
                {
                    throw;
                }
            }

            await context.DelayAsync(cancellationToken);
        }
    }
}
