using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>
/// The commands that inspect and change a consumer group's pending entries list: the entries that were delivered but
/// not yet acknowledged.
/// </summary>
internal static class PendingEntryCommands
{
    // XAUTOCLAIM's default COUNT, its largest valid COUNT, and how many pending entries it scans per unit of COUNT.
    // All three are as in Redis.
    private const int DefaultAutoClaimCount = 100;
    private const long MaxAutoClaimCount = long.MaxValue / 16;
    private const int AutoClaimScanFactor = 10;

    public static DataCommand[] All { get; } =
    [
        new("xpending", arity: -3, ReadOnly, AclCategories.Stream, KeySpec.One(KeyAccess.Read), XPending),
        new("xack", arity: -4, Write | Fast, AclCategories.Stream, KeySpec.One(KeyAccess.Write), XAck),
        new("xnack", arity: -7, Write | Fast, AclCategories.Stream, KeySpec.One(KeyAccess.Write), XNack),
        new("xclaim", arity: -6, Write | Fast, AclCategories.Stream, KeySpec.One(KeyAccess.Write), XClaim),
        new("xautoclaim", arity: -6, Write | Fast, AclCategories.Stream, KeySpec.One(KeyAccess.Write), XAutoClaim),
    ];

    /// <summary><c>XPENDING key group [[IDLE min-idle-time] start end count [consumer]]</c></summary>
    private static Reply XPending(Transaction txn, Arguments request)
    {
        if (request.Count == 3)
        {
            return Summarize(ConsumerGroupCommands.GetStreamAndGroup(txn, request[1], request[2]).Group);
        }

        var hasIdle = request.Count > 4 && request.Is(3, "IDLE"u8);
        var startIndex = hasIdle ? 5 : 3;
        CommandException.ThrowIf(request.Count < startIndex + 3 || request.Count > 9);
        var minIdleMs = hasIdle ? request.GetInteger(4) : 0;
        var count = request.GetInteger(startIndex + 2);
        var start = StreamArguments.ParseBound(request, startIndex, isUpper: false);
        var end = StreamArguments.ParseBound(request, startIndex + 1, isUpper: true);
        var consumerIndex = startIndex + 3;

        var (_, group) = ConsumerGroupCommands.GetStreamAndGroup(txn, request[1], request[2]);
        var inRange = consumerIndex < request.Count
            ? group.Pending.ScanConsumer(request[consumerIndex], start, end)
            : group.Pending.Scan(start, end);
        return Reply.Array(inRange
            .Where(item => GetIdleMs(item.Entry) >= minIdleMs)
            .Take(int.CreateSaturating(count))
            .Select(item => Format(item.Id, item.Entry)));

        long GetIdleMs(PendingEntry pending) => Math.Max(0, txn.NowMs - pending.DeliveryTimeMs);

        // An entry that XNACK released has no delivery time.
        Reply Format(StreamId id, PendingEntry pending) => new Reply[]
        {
            $"{id}",
            pending.Consumer.Memory,
            pending.DeliveryTimeMs == 0 ? -1 : GetIdleMs(pending),
            pending.DeliveryCount,
        };
    }

    /// <summary><c>XACK key group id [id ...]</c></summary>
    private static Reply XAck(Transaction txn, Arguments request)
    {
        if (RedisStream.Find(txn, request[1]) is not { } stream
            || ConsumerGroup.Find(stream, request[2]) is not { } group)
        {
            return 0;
        }

        // All IDs are parsed first, so an invalid one acknowledges nothing.
        var ids = request.Rest.Skip(2).Select(StreamArguments.ParseId).ToList();
        return ids.Count(group.Pending.Remove);
    }

    /// <summary>
    /// <c>XNACK key group SILENT | FAIL | FATAL IDS numids id [id ...] [RETRYCOUNT count] [FORCE]</c>
    /// </summary>
    /// <remarks>A released entry has no owner and a delivery time of 0, so any consumer can claim it at once.</remarks>
    private static Reply XNack(Transaction txn, Arguments request)
    {
        var (stream, group) = ConsumerGroupCommands.GetStreamAndGroup(txn, request[1], request[2]);
        var mode = request.GetExcerpt(3).ToUpperInvariant();
        CommandException.ThrowIf(
            mode is not ("SILENT" or "FAIL" or "FATAL"), "ERR mode must be SILENT, FAIL, or FATAL");
        var (ids, retryCount, isForced) = ParseNackArguments(request);

        var released = 0;
        foreach (var id in ids)
        {
            var pending = group.Pending.Find(id);
            if (pending is null && !(isForced && stream.Contains(id)))
            {
                continue;
            }

            var oldCount = pending?.DeliveryCount ?? 0;
            var newCount = retryCount ?? mode switch
            {
                "SILENT" => Math.Max(0, oldCount - 1),
                "FATAL" => long.MaxValue,
                _ => oldCount,
            };
            group.Pending.Put(id, new PendingEntry { DeliveryCount = newCount });
            released++;
        }

        return released;
    }

    /// <summary>
    /// <c>XCLAIM key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-milliseconds] [RETRYCOUNT count]
    /// [FORCE] [JUSTID] [LASTID id]</c>
    /// </summary>
    private static Reply XClaim(Transaction txn, Arguments request)
    {
        var consumer = request[3];
        StreamArguments.ValidateName(consumer);
        var nowMs = txn.NowMs;
        var (stream, group) = ConsumerGroupCommands.GetStreamAndGroup(txn, request[1], request[2]);
        var minIdleMs = Math.Max(0, request.GetInteger(4, "ERR Invalid min-idle-time argument for XCLAIM"));
        var ids = request.Rest
            .Skip(4)
            .TakeWhile(argument => StreamId.Parse(argument.Span) is not null)
            .Select(StreamArguments.ParseId)
            .ToList();
        var options = new RequestOptions(
            request, 5 + ids.Count, "JUSTID", "FORCE", "IDLE 1", "TIME 1", "RETRYCOUNT 1", "LASTID 1");
        options.ThrowIfAnyRemain(argument => $"ERR Unrecognized XCLAIM option '{argument}'");
        var deliveryTimeMs = ParseDeliveryTime(options, nowMs, txn.Catalog.Clock);
        var retryCount = options.GetInteger("RETRYCOUNT");
        var justIds = options.Has("JUSTID");
        var lastId = options["LASTID"] is { } text ? StreamArguments.ParseId(text) : StreamId.Min;

        var claimed = new List<(StreamId Id, ReadOnlyMemory<byte>? Entry)>();
        foreach (var id in ids)
        {
            var pending = group.Pending.Find(id);
            if (stream.Get(id) is not { } entry)
            {
                group.Pending.Remove(id); // The entry was deleted, so no consumer can process it.
            }
            else if (pending is null ? options.Has("FORCE") : nowMs - pending.DeliveryTimeMs >= minIdleMs)
            {
                var deliveryCount = retryCount >= 0 ? retryCount.Value : GetCountAfterClaim(pending, justIds);
                ConsumerGroupCommands.RecordDelivery(group, id, consumer, deliveryTimeMs, deliveryCount);
                claimed.Add((id, entry));
            }
        }

        if (lastId > group.LastDeliveredId)
        {
            group.LastDeliveredId = lastId;
            group.Save();
        }

        group.TouchConsumer(consumer, nowMs, isActive: claimed.Count > 0);
        return FormatClaimed(stream, claimed, justIds);
    }

    /// <summary><c>XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID]</c></summary>
    /// <returns>The next start ID, the claimed entries, and the IDs of pending entries that no longer exist.</returns>
    private static Reply XAutoClaim(Transaction txn, Arguments request)
    {
        const string InvalidCount = "ERR COUNT must be > 0";
        var consumer = request[3];
        StreamArguments.ValidateName(consumer);
        var nowMs = txn.NowMs;
        var minIdleMs = Math.Max(0, request.GetInteger(4, "ERR Invalid min-idle-time argument for XAUTOCLAIM"));
        var start = StreamArguments.ParseBound(request, 5, isUpper: false);
        var options = request.ParseOptions(6, "JUSTID", "COUNT 1");
        var justIds = options.Has("JUSTID");
        var count = options.GetInteger("COUNT", InvalidCount, min: 1) ?? DefaultAutoClaimCount;
        CommandException.ThrowIf(count > MaxAutoClaimCount, InvalidCount);
        var (stream, group) = ConsumerGroupCommands.GetStreamAndGroup(txn, request[1], request[2]);

        // One extra entry is read to find the next start ID, which stays 0-0 if the scan reaches the end of the list.
        var maxScanned = count * AutoClaimScanFactor;
        var nextStart = StreamId.Min;
        var claimed = new List<(StreamId Id, ReadOnlyMemory<byte>? Entry)>();
        var deletedIds = new List<Reply>();
        var quota = new DeliveryQuota(txn, request[2], consumer);
        foreach (var (scanned, (id, pending)) in group.Pending.Scan(start).Index())
        {
            var resultCount = claimed.Count + deletedIds.Count;
            var isDone = scanned == maxScanned || resultCount == count;
            var found = isDone ? null : stream.Get(id);
            if (isDone || !quota.TryAdd(id, found, scanned))
            {
                nextStart = id;
                break;
            }

            if (found is not { } entry)
            {
                group.Pending.Remove(id);
                deletedIds.Add($"{id}");
            }
            else if (nowMs - pending.DeliveryTimeMs >= minIdleMs)
            {
                ConsumerGroupCommands.RecordDelivery(group, id, consumer, nowMs, GetCountAfterClaim(pending, justIds));
                claimed.Add((id, entry));
            }
        }

        group.TouchConsumer(consumer, nowMs, isActive: claimed.Count > 0);
        return new Reply[] { $"{nextStart}", FormatClaimed(stream, claimed, justIds), deletedIds.ToArray() };
    }

    // The summary form of XPENDING: the total, the lowest and highest ID, and a count per consumer.
    private static Reply Summarize(ConsumerGroup group)
    {
        var count = group.Pending.Count();
        if (count == 0)
        {
            return new Reply[] { 0, Reply.Null, Reply.Null, Reply.NullArray };
        }

        var firstId = group.Pending.Scan().FirstOrDefault().Id;
        var lastId = group.Pending.Scan(isReverse: true).FirstOrDefault().Id;
        var consumers = group.Pending.CountByConsumer()
            .Where(consumer => consumer.PendingCount > 0 && !consumer.Name.IsEmpty)
            .Select(consumer => (Reply)new Reply[] { consumer.Name, $"{consumer.PendingCount}" });
        return new Reply[] { count, $"{firstId}", $"{lastId}", consumers.ToArray() };
    }

    // The options can come before or after the IDS block.
    private static (List<StreamId> Ids, long? RetryCount, bool IsForced) ParseNackArguments(Arguments request)
    {
        var leading = new RequestOptions(request, 4, "FORCE", "RETRYCOUNT 1");
        var index = leading.NextIndex;
        List<ReadOnlyMemory<byte>> ids = [];
        if (index < request.Count && request.Is(index, "IDS"u8))
        {
            ids = StreamArguments.ParseIdBlock(
                request, index, "ERR numids must be a positive integer", "ERR number of IDs doesn't match numids");
            index += 2 + ids.Count;
        }

        var trailing = new RequestOptions(request, index, "FORCE", "RETRYCOUNT 1");
        trailing.ThrowIfAnyRemain(argument => $"ERR Unrecognized XNACK option '{argument}'");
        var retryCount = trailing.GetInteger("RETRYCOUNT") ?? leading.GetInteger("RETRYCOUNT");
        CommandException.ThrowIf(retryCount < 0, "ERR Invalid RETRYCOUNT value, must be >= 0");
        return (ids.ConvertAll(StreamArguments.ParseId), retryCount, leading.Has("FORCE") || trailing.Has("FORCE"));
    }

    // Of TIME and IDLE, the later option wins. The result is never in the future.
    private static long ParseDeliveryTime(RequestOptions options, long nowMs, ClockSteps clock)
    {
        var timeMs = options.GetInteger("TIME") ?? 0;
        var idleMs = options.GetInteger("IDLE") ?? 0;
        return options.ArgumentIndex("TIME") > options.ArgumentIndex("IDLE")
            ? Math.Clamp(clock.ToClusterMs(timeMs), 0, nowMs)
            : nowMs - Math.Clamp(idleMs, 0, nowMs);
    }

    // JUSTID does not count as a delivery. An entry that FORCE makes pending starts with one delivery.
    private static long GetCountAfterClaim(PendingEntry? pending, bool justIds)
    {
        var deliveryCount = pending?.DeliveryCount ?? 1;
        return justIds ? deliveryCount : ConsumerGroupCommands.CountDelivery(deliveryCount);
    }

    private static Reply FormatClaimed(
        RedisStream stream, List<(StreamId Id, ReadOnlyMemory<byte>? Entry)> claimed, bool justIds) =>
        justIds ? claimed.Select(item => (Reply)$"{item.Id}").ToArray() : StreamReplies.FormatEntries(stream, claimed);
}
