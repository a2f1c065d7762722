using KvStore.Storage;
using static KvStore.Node.Sharding.ShardRequest.Types;
using static KvStore.Node.Sharding.ShardResponse.Types;

namespace KvStore.Node.Sharding;

/// <summary>The source's side of a move, which alone decides between the handover and a cancellation.</summary>
/// <remarks>It sends only committed data, so a deposed leader that still answers does no harm. Thread-safe.</remarks>
internal sealed class SlotExporter(MoveContext context)
{
    // A pull covers this many pages of the log, because most of it concerns other slots, or is overwritten.
    private const int LogPagesPerPull = 8;

    // A change is sent in one piece. Beyond these sizes, the pages of another snapshot are the lesser evil.
    private const int MaxChangeRows = 500_000;
    private const int MaxChangeBytes = Limits.MaxRequestBytes;

    private SlotSizes? _measured;

    /// <summary>The snapshot that the target is reading.</summary>
    public ExportedSnapshot Snapshot { get; } = new(context);

    /// <summary>Logs the intent to move slots. The move then goes on by itself.</summary>
    public Task<SlotMap> StartAsync(string target, SlotSet slots, string traceParent)
    {
        var id = $"{context.Random.NextInt64():x16}";
        return context.UpdateAsync(map =>
        {
            var error = !map.IsConfirmed ? $"{map.Self} has yet to hear from all other shards. See kvstore status."
                : map.Move is not null ? $"{map.Self} takes part in another move. Wait until that has ended."
                : target == map.Self || !map.MemberNames.Contains(target)
                    ? "The target is no other shard of this cluster. Name one, or add it with kvstore shard add."
                : slots.Count == 0 || slots.Where(map.Owns) != slots ? $"Name slots that {map.Self} owns."
                : null;
            var epoch = map.Ranges.Max(range => range.Epoch) + 1;
            var move = new SlotMove(id, map.Self, target, slots, epoch, MovePhase.Exporting)
            {
                TraceParent = traceParent,
            };
            return error is null ? map with { Move = move, CancelReason = "" } : throw MoveException.Conflict(error);
        });
    }

    /// <summary>Cancels a move, unless it has ended or its slots have been handed over.</summary>
    /// <returns>Whether this call has canceled it.</returns>
    public async Task<bool> CancelAsync(string id, string reason)
    {
        var isCanceled = false;
        await context.UpdateAsync(map =>
        {
            isCanceled = map.Move is { Phase: MovePhase.Exporting } move && move.Id == id;
            return isCanceled ? map with { Move = null, CancelReason = reason } : map;
        });
        if (isCanceled)
        {
            context.Log.MoveCanceled(reason);
        }

        return isCanceled;
    }

    /// <summary>Offers the slots to the target, and acts on its answer. It is repeated until the move ends.</summary>
    public async Task OfferAsync(SlotMap map, CancellationToken cancellationToken)
    {
        var move = map.Move!;

        // Measuring the slots takes a scan, which is needless if the whole shard would fit.
        var isMeasured = _measured?.MoveId == move.Id;
        var request = new ShardRequest
        {
            Type = Kind.Offer,
            DatabaseBytes = { isMeasured ? _measured!.Sum(move.Slots, isVolatileOnly: false) : GetDatabaseBytes() },
            VolatileBytes = { isMeasured ? _measured!.Sum(move.Slots, isVolatileOnly: true) : [] },
            CompressionSavings = RoomCheck.GetCompressionSavings(context.Replica),
        };
        var response = await context.SendAsync(move.Target, map, request, cancellationToken);
        context.Problem = response is { Reason: not "", Status: not Outcome.NoRoom } ? response.Reason : null;
        if (response is { Status: Outcome.Ok, Reason: "" })
        {
            Snapshot.KeepAlive();
        }

        switch (response.Status, move.Phase)
        {
            case (Outcome.Owned, MovePhase.HandedOver):
                // If the clocks nearly agree, no restore to a time finds the deletion here without the ownership there.
                var targetTimeMs = context.Replica.Clock.Steps.ToClusterMs(response.TimeMs + response.UnixOffsetMs);
                var untilMs = Math.Min(targetTimeMs, context.Replica.NowMs + context.MaxClockSkewMs);
                await context.WaitForClockAsync(untilMs, cancellationToken);
                await context.ReplaceAsync(move, move with { Phase = MovePhase.Deleting });
                break;
            case (Outcome.Owned, MovePhase.Exporting):
                // After a restore, the target can know of epochs that this shard has lost.
                await context.ReplaceAsync(move, move with { Epoch = move.Epoch + 1 });
                break;
            case (Outcome.NoRoom, MovePhase.Exporting) when !isMeasured:
                _measured = await MeasureAsync(move, cancellationToken);
                break;
            case (Outcome.NoRoom, MovePhase.Exporting) when response.FitsInParts:
                // If the target accepts a late offer of all slots, the epoch tells it that this is another move.
                var half = move.Slots.Take(move.Slots.Count / 2);
                await context.ReplaceAsync(move, move with { Slots = half, Epoch = move.Epoch + 1 });
                break;
            case (Outcome.NoRoom or Outcome.Refused, MovePhase.Exporting):
                await CancelAsync(move.Id, response.Reason);
                break;
            default:
                await context.DelayAsync(cancellationToken);
                break;
        }
    }

    /// <summary>Answers a pull, and hands the slots over if the target is ready to hold their requests.</summary>
    /// <param name="pulled">The target's record of the move.</param>
    public async Task<ShardResponse> HandlePullAsync(SlotMove pulled, ShardRequest request)
    {
        var response = await AnswerPullAsync(pulled, request);
        var isRefused = response.Status == Outcome.Refused
            || response.Rows?.Keys.Any(key => key.Type.FirstFormat > request.Format) == true;
        if (response.IsHandedOver || !isRefused)
        {
            return response;
        }

        var reason = $"The slots have JSON documents. Upgrade all nodes of {pulled.Target}, and run the command again.";
        return new ShardResponse { Status = await CancelAsync(pulled.Id, reason) ? Outcome.Canceled : Outcome.Lost };
    }

    private async Task<ShardResponse> AnswerPullAsync(SlotMove pulled, ShardRequest request)
    {
        if (request.Page > 0)
        {
            var page = Snapshot.ReadPage(request.SnapshotId, request.Page, request.IsBusy);
            if (page.Status == Outcome.Lost)
            {
                await context.ReadMapAsync(); // This fails on a deposed leader, whose successor may have the snapshot.
            }

            return page;
        }

        // The intent was committed before the target heard of it, so a move that is missing now is over.
        if ((await context.ReadMapAsync())?.Move is not { IsExport: true } move
            || (move.Id, move.Epoch) != (pulled.Id, pulled.Epoch))
        {
            return new ShardResponse { Status = Outcome.Canceled };
        }

        if (pulled.SourceIndex == 0)
        {
            if (move.TimeShiftMs != pulled.TimeShiftMs)
            {
                move = (await context.ReplaceAsync(move, move with { TimeShiftMs = pulled.TimeShiftMs })).Move!;
            }

            var id = await Snapshot.OpenAsync(move, pulled.Slots, GetDatabaseBytes().Sum());
            return Snapshot.ReadPage(id, page: 0, request.IsBusy);
        }

        Snapshot.KeepLogAfter(pulled.SourceIndex);
        var changes = await ReadChangesAsync(pulled, request.Format);
        return (pulled.Phase, move.Phase) is (MovePhase.TakingOver, MovePhase.Exporting)
            ? await TryHandOverAsync(move, pulled, request, changes)
            : changes;
    }

    // No shard serves the slots until the rest has arrived, so that must be small, and must not need another snapshot.
    private async Task<ShardResponse> TryHandOverAsync(
        SlotMove move, SlotMove pulled, ShardRequest request, ShardResponse changes)
    {
        var maxBytes = request.MaxHandoverBytes > 0 ? request.MaxHandoverBytes : long.MaxValue;
        long restBytes = changes.CalculateSize();
        if (changes.Backlog > 0 && !request.IsFallingBehind && restBytes <= maxBytes)
        {
            return changes;
        }

        var largeBytesBefore =
            await context.Loop.QueryAsync(static replica => replica.Writes.Proposer.LargeExportBytes);

        // This entry commits after the writes in flight, which count too. It also keeps an earlier pull that is still
        // running from handing over, when this one makes the target stop holding requests.
        var format = Math.Max(request.Format, FormatVersions.OldestPeer);
        var attempt = move with { Attempt = move.Attempt + 1, TargetFormat = format };
        move = (await context.ReplaceAsync(move, attempt)).Move!;
        var lastIndex = await context.Loop.QueryAsync(static replica => replica.Raft.ApplicableIndex);
        var rest = changes;
        while (rest.Status == Outcome.Ok && rest.Index < lastIndex && restBytes <= maxBytes)
        {
            rest = await ReadChangesAsync(pulled with { SourceIndex = rest.Index }, request.Format);
            restBytes += rest.CalculateSize();
        }

        if (rest.Status != Outcome.Ok)
        {
            return rest;
        }

        if (restBytes > maxBytes)
        {
            return new ShardResponse { IsHandoverDeferred = true };
        }

        using var span = MoveContext.StartSpan("hand over slots", move);
        var isAllowed = true;
        try
        {
            await context.StepAsync(move, HandOver, CheckAgain);
        }
        catch (MoveException) when (!isAllowed)
        {
            return new ShardResponse { IsHandoverDeferred = true };
        }

        context.Log.SlotsHandedOver(move.Slots, move.Target);
        return await ReadChangesAsync(pulled, request.Format);

        void HandOver(Transaction txn, SlotMap map)
        {
            var handedOver = move with { Phase = MovePhase.HandedOver, HandedOverAtMs = txn.NowMs };
            txn.PutSlots(map.Assign(move) with { Move = handedOver });
        }

        // Clients have kept writing while the rest was measured, and a new term can have another cluster time.
        bool CheckAgain()
        {
            isAllowed = restBytes + context.Replica.Writes.Proposer.LargeExportBytes - largeBytesBefore <= maxBytes
                && (request.ComparedTerm == 0 || request.ComparedTerm == context.Replica.Raft.Term);
            return isAllowed;
        }
    }

    private long[] GetDatabaseBytes() =>
    [
        .. Enumerable.Range(0, DatabaseCatalog.DatabaseCount)
            .Select(database => context.Replica.Store.State.GetTotals([database]).SizeBytes),
    ];

    private async Task<SlotSizes> MeasureAsync(SlotMove move, CancellationToken cancellationToken)
    {
        var sizes = new SlotSizes(move.Id);
        await context.VisitKeysAsync(move, move.Slots, AddAsync, cancellationToken);
        return sizes;

        Task AddAsync(ListedKey[] keys)
        {
            Array.ForEach(keys, sizes.Add);
            return Task.CompletedTask;
        }
    }

    private async Task<ShardResponse> ReadChangesAsync(SlotMove pulled, int targetFormat)
    {
        var (catalog, log) = await context.Loop.QueryAsync(replica => (
            context.GetCommittedCatalog(),
            replica.Views.OpenCommittedLog(pulled.SourceIndex + 1, replica.Raft.ApplicableIndex)));
        using var reader = log;
        var isHandedOver = catalog.Slots?.Move is { Phase: MovePhase.HandedOver } move && move.Id == pulled.Id;
        var lost = new ShardResponse { Status = Outcome.Lost, IsHandedOver = isHandedOver };

        // After a flush, the catalog no longer tells the databases of earlier entries.
        var flushIndex = Enumerable.Range(0, DatabaseCatalog.DatabaseCount).Max(catalog.GetAssignedIndex);
        if (reader is null || flushIndex > pulled.SourceIndex)
        {
            return lost;
        }

        using var encoded = new MemoryStream();
        var index = reader.CopyTo(encoded, LogPagesPerPull * context.Limits.MaxMessageBytes)?.Index
            ?? pulled.SourceIndex;
        var changes = new SlotChanges(pulled.Slots, catalog);
        foreach (var entry in EntryBatch.Parser.ParseFrom(encoded.GetBuffer(), 0, (int)encoded.Length).Entries)
        {
            if (!context.Replica.Store.Log.TryReadFragments(entry)
                || entry.AffectsUnlistedKeys
                || (entry is { RowCount: > MaxChangeRows } or { DataBytes: > MaxChangeBytes }
                    && changes.Concerns(entry)))
            {
                return lost;
            }

            changes.Add(entry);
        }

        // Even a document that was deleted again counts: after the handover, a page could end before its deletion.
        if (!isHandedOver && changes.FirstFormat > targetFormat)
        {
            return new ShardResponse { Status = Outcome.Refused };
        }

        // No entry after the handover concerns the slots.
        var backlog = Math.Max(0, (isHandedOver ? catalog.Index : reader.LastIndex) - index);
        return new ShardResponse
        {
            Rows = changes.ToRows(),
            Index = index,
            Backlog = backlog,
            IsHandedOver = isHandedOver,
            HandedOverAtMs = catalog.Slots?.Move?.HandedOverAtMs ?? 0,
        };
    }
}
