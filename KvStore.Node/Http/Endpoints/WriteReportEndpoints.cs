using KvStore.Client;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// The leader's endpoints that report the outcome and timing of past writes, whether or not they were traced. The
/// reports are built on the replication loop, which owns the <see cref="WriteStatistics"/>.
/// </summary>
internal static class WriteReportEndpoints
{
    public static void MapWriteReportEndpoints(this IEndpointRouteBuilder app)
    {
        app.MapGet("/writes/{version}", GetWriteStatusAsync)
            .WithSummary("Get the outcome and timeline of a write")
            .RequireLeader()
            .Produces<WriteStatusInfo>();
        app.MapGet("/replication/writes", GetStatisticsAsync)
            .WithSummary("Get write latency statistics")
            .RequireLeader()
            .Produces<WriteStatisticsInfo>();
    }

    private static async Task<IResult> GetWriteStatusAsync(
        HttpContext context, string version, string? term, ReplicationLoop loop)
    {
        var caller = Caller.Authenticate(context);
        long? expectedTerm = term is null ? null : RequestParameter.ParseInteger("term", term);
        return await loop.QueryAsync(replica => LookUpWrite(replica, caller, version, expectedTerm));
    }

    private static IResult LookUpWrite(Replica replica, Caller caller, string version, long? expectedTerm)
    {
        var raft = replica.Raft;
        var lastIndex = replica.Reporting.Publisher.Refresh().LastIndex;
        var isInteger = long.TryParse(version, NumberStyles.None, CultureInfo.InvariantCulture, out var index);

        // With a term, an index beyond the log can be a write that an earlier leader accepted and then lost.
        if (!isInteger || index < 1 || (index > lastIndex && expectedTerm is null))
        {
            return UnknownVersion(version, lastIndex);
        }

        if (IndexGap.Contains(raft.Terms, index))
        {
            return new ApiProblem(
                StatusCodes.Status410Gone, $"Any write with version {index} was lost in a restore or a recovery.");
        }

        var isInLog = raft.ContainsEntry(new LogPosition(expectedTerm ?? raft.Terms.TermAt(index), index));
        if (isInLog is null)
        {
            return ApiProblem.Unavailable(
                $"This node cannot determine the outcome of version {index} in term {expectedTerm} yet. "
                + "Retry in a moment, or use another node.");
        }

        if (isInLog == false)
        {
            return new ApiProblem(
                StatusCodes.Status410Gone,
                $"The write of term {expectedTerm} was lost in a failover or a restore. "
                + $"Version {index} now belongs to term {raft.Terms.TermAt(index)}.");
        }

        if (replica.Views.FindWrite(index) is { } write)
        {
            return JsonResponse.Create(DescribeWrite(write, caller, replica));
        }

        if (index >= raft.FirstIndex)
        {
            return UnknownVersion(version, lastIndex); // The entry is a configuration entry, not a write.
        }

        return new ApiProblem(
            StatusCodes.Status410Gone,
            $"Version {index} has been compacted; the log starts at version {raft.FirstIndex}. Read the key instead.");
    }

    private static ApiProblem UnknownVersion(string version, long lastIndex) => new(
        StatusCodes.Status404NotFound,
        $"There is no write with version {ApiProblem.Truncate(version)}. The log ends at version {lastIndex}.");

    private static WriteStatusInfo DescribeWrite(Entry write, Caller caller, Replica replica)
    {
        // A batch is reported under its first key. An entry without keys, such as a script load, has an empty one.
        var storedKey = write.KeyCount > 0 ? write.GetWrittenKey(0) : write.Fragment?.FirstKey.Memory ?? default;
        var hasKey = write.KeyCount > 0 || !storedKey.IsEmpty;
        var key = hasKey ? StoredKey.Decode(storedKey) : default;
        caller.AuthorizeHiddenKey(key);
        var (keyText, keyBase64) = hasKey ? KeyEncoding.ToTextOrBase64(key.Span) : ("", null);

        // Timelines are kept only for recent writes.
        var timeline = replica.Statistics.Find(new LogPosition(write.Term, write.Index));
        return new WriteStatusInfo(
            write.Index,
            write.Term,
            keyText,
            ReplicatedTo: replica.Raft.CountAcknowledgements(write.Index),
            write.WriteQuorum,
            Committed: write.Index <= replica.Raft.CommitIndex,
            StoredAfterSeconds: timeline is null ? null : SecondsUntil(timeline.PersistedAt, timeline),
            Followers: timeline is null ? null : DescribeFollowers(timeline))
        {
            KeyBase64 = keyBase64,
            TraceId = timeline?.TraceId,
            Db = hasKey ? FindDatabase(storedKey, write.Index, replica) : null,
        };
    }

    // Earlier catalogs are not kept, so the result is null once the database has been swapped or flushed.
    private static int? FindDatabase(ReadOnlyMemory<byte> storedKey, long index, Replica replica)
    {
        var catalog = replica.Store.State.GetCatalogAt(replica.Raft.LastIndex);
        return catalog.Resolve(storedKey) is { Database: var database }
            && catalog.GetAssignedIndex(database) <= index
                ? database
                : null;
    }

    private static List<WriteFollowerInfo> DescribeFollowers(WriteTimeline timeline) =>
    [
        .. timeline.Followers.Select((followerId, i) => new WriteFollowerInfo(
            followerId,
            ToSeconds(timeline[i].Lag),
            SecondsUntil(timeline[i].PersistedAt, timeline),
            SecondsUntil(timeline[i].AcknowledgedAt, timeline))),
    ];

    private static async Task<IResult> GetStatisticsAsync(HttpContext context, ReplicationLoop loop)
    {
        var caller = Caller.Authenticate(context);
        return JsonResponse.Create(await loop.QueryAsync(replica => DescribeStatistics(replica, caller)));
    }

    private static WriteStatisticsInfo DescribeStatistics(Replica replica, Caller caller)
    {
        var settings = replica.Reporting.Publisher.Refresh().Settings;
        var statistics = replica.Statistics;
        var latencyByQuorum = statistics.ByQuorum
            .Select((latency, quorum) =>
                new QuorumLatencyInfo(quorum, latency.Count, ToSeconds(latency.Sum), ToSeconds(latency.LagSum)))
            .Where(latency => latency.Count > 0);
        var slowest = statistics.Slowest.Where(timeline => caller.CanRead(timeline.Key)).Select(DescribeSlowWrite);
        return new WriteStatisticsInfo(
            statistics.WriteCount,
            settings?.MinDelayMs ?? 0,
            settings?.MaxDelayMs ?? 0,
            settings?.WriteQuorum ?? 0,
            statistics.Last is { } last ? DescribeLastWrite(last) : null,
            [.. latencyByQuorum],
            [.. slowest]);
    }

    private static SlowWriteInfo DescribeSlowWrite(WriteTimeline timeline)
    {
        var (text, base64) = timeline.Key.IsEmpty ? ("", null) : KeyEncoding.ToTextOrBase64(timeline.Key.Span);
        var latency = ToSeconds(timeline.Latency);
        return new SlowWriteInfo(timeline.Position.Index, text, latency, timeline.TraceId) { KeyBase64 = base64 };
    }

    private static LastWriteInfo DescribeLastWrite(WriteTimeline timeline)
    {
        var confirmations = timeline.GetAcknowledgingFollowers().Select(i => new ConfirmationInfo(
            timeline.Followers[i], SecondsUntil(timeline[i].AcknowledgedAt, timeline)!.Value));
        return new LastWriteInfo(
            timeline.Position.Index,
            timeline.WriteQuorum,
            ToSeconds(timeline.Latency),
            [.. confirmations]);
    }

    // Returns the time from the write's arrival to an event, or null if the event has not happened (timestamp 0).
    private static double? SecondsUntil(long timestamp, WriteTimeline timeline) =>
        timestamp == 0 ? null : ToSeconds(timeline.GetElapsed(timestamp));

    private static double ToSeconds(TimeSpan duration) => Math.Round(duration.TotalSeconds, 6);
}
