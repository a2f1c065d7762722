using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>
/// What the leader tells of its writes, whether they are traced or not. Called on the loop, whose statistics they are.
/// </summary>
internal static class WriteReportEndpoints
{
    public static void MapWriteReportEndpoints(this IEndpointRouteBuilder app) => app
        .MapGet("/replication/writes", async (HttpContext context, ReplicationLoop loop) =>
        {
            var caller = Caller.Authenticate(context);
            return JsonResponse.Create(
                await loop.QueryAsync(replica =>
                    Describe(replica.RefreshStatus().Settings, replica.Statistics, caller)));
        })
        .RequireLeader().Produces<WriteStatisticsInfo>();

    public static WriteStatusInfo StatusOf(Entry write, Replica replica)
    {
        var writes = replica.Statistics;
        var story = writes.Find(new LogPosition(write.Term, write.Index));
        return new WriteStatusInfo(
            write.Index, write.Term, KeyOf(write).ToStringUtf8(),
            replica.Raft.CountAcknowledgements(write.Index), write.WriteQuorum, write.Index <= replica.Raft.CommitIndex,
            story is null ? null : After(story, story.PersistedAt, writes),
            story is null ? null : [.. writes.Followers.Select((id, index) => new WriteFollowerInfo(
                id, Seconds(story[index].Lag), After(story, story[index].PersistedAt, writes),
                After(story, story[index].AcknowledgedAt, writes)))]);
    }

    /// <summary>The key, or the first of several; empty for what is no key, such as a script.</summary>
    public static ByteString KeyOf(Entry write) =>
        ElementRow.GetTopLevelWrites(write).FirstOrDefault()?.Key ?? ByteString.Empty;

    private static WriteStatisticsInfo Describe(ClusterSettings? settings, WriteStatistics writes, Caller caller) =>
        new(
            writes.WriteCount, settings?.MinDelayMs ?? 0, settings?.MaxDelayMs ?? 0, settings?.WriteQuorum ?? 0,
            writes.Last is { } last ? Describe(last, writes) : null,
            [.. writes.ByQuorum.Index().Where(latency => latency.Item.Count > 0)
                .Select(one =>
                    new QuorumLatencyInfo(one.Index, one.Item.Count, Seconds(one.Item.Sum), Seconds(one.Item.LagSum)))],
            [.. writes.Slowest.Where(slow => caller.CanRead(slow.Key)).Select(slow => new SlowWriteInfo(
                slow.Position.Index,
                Encoding.UTF8.GetString(slow.Key),
                Seconds(writes.GetLatency(slow)),
                slow.TraceId))]);

    private static LastWriteInfo Describe(WriteTimeline last, WriteStatistics writes) => new(
        last.Position.Index, last.WriteQuorum, Seconds(writes.GetLatency(last)),
        [.. last.GetAcknowledgingFollowers().Select(index =>
            new ConfirmationInfo(writes.Followers[index], After(last, last[index].AcknowledgedAt, writes)!.Value))]);

    private static double? After(WriteTimeline write, long at, WriteStatistics writes) =>
        at == 0 ? null : Seconds(writes.GetElapsed(write, at));

    private static double Seconds(TimeSpan duration) => Math.Round(duration.TotalSeconds, 6);
}
