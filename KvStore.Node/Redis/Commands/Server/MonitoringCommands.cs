using KvStore.Commands;
using KvStore.Resp;
using static KvStore.Commands.CommandFlags;
using static KvStore.Node.Redis.AsyncCommand;

namespace KvStore.Node.Redis;

/// <summary>The commands that report what clients are doing and how long it takes.</summary>
internal static class MonitoringCommands
{
    private const int DefaultSlowLogCount = 10;

    public static Command[] All { get; } =
    [
        new AsyncCommand(
            "monitor",
            arity: 1,
            Admin | NoScript | Loading | Stale | NoMulti,
            AclCategories.None,
            KeySpec.None,
            MonitorAsync),
        new AsyncCommand("slowlog", arity: -2, NoScript | Loading | Stale, AclCategories.None,
        [
            new("get", arity: -2, AclCategories.Admin, "GET [<count>]", GetLogAsync) { MaxArity = 3 },
            new("len", arity: 2, AclCategories.Admin, "LEN", CountLogAsync),
            new("reset", arity: 2, AclCategories.Admin, "RESET", ResetLogAsync),
        ]),
        new AsyncCommand("commandlog", arity: -2, NoScript | Loading | Stale, AclCategories.None,
        [
            new("get", arity: 4, AclCategories.Admin, "GET <count> SLOW|LARGE-REQUEST|LARGE-REPLY", GetLogAsync),
            new("len", arity: 3, AclCategories.Admin, "LEN SLOW|LARGE-REQUEST|LARGE-REPLY", CountLogAsync),
            new("reset", arity: 3, AclCategories.Admin, "RESET SLOW|LARGE-REQUEST|LARGE-REPLY", ResetLogAsync),
        ]),

        // Apart from HISTOGRAM, these reply as Redis does when its latency monitor is disabled.
        new AsyncCommand("latency", arity: -2, NoScript | Loading | Stale, AclCategories.None,
        [
            new("doctor", arity: 2, AclCategories.Admin, "DOCTOR", Sync(LatencyDoctor)),
            new("histogram", arity: -2, AclCategories.Admin, "HISTOGRAM [<command> ...]", GetLatencyHistogramsAsync),
            new("history", arity: 3, AclCategories.Admin, "HISTORY <event>", Sync((_, _) => Array.Empty<Reply>())),
            new("latest", arity: 2, AclCategories.Admin, "LATEST", Sync((_, _) => Array.Empty<Reply>())),
            new("reset", arity: -2, AclCategories.Admin, "RESET", Sync((_, _) => 0)),
            new("graph", AclCategories.Admin),
        ]),
    ];

    // The feed is a subscription, so a slow monitor never delays the clients that it observes.
    private static async Task<Reply> MonitorAsync(RedisConnection connection, Arguments request)
    {
        var monitors = connection.Server.Monitors;
        monitors.Subscribe(connection.GetOrCreateSubscriber(), connection.IsReader);
        if (connection is { IsReader: true, Relay.IsRestoring: false })
        {
            connection.Calls.SkipTiming();
            await monitors.RequestReadersAsync();
        }

        return Reply.Ok;
    }

    // The last argument of COMMANDLOG names a log, and SLOWLOG has only one.
    private static NodeReports.LogPart ParseLog(RedisConnection connection, Arguments request)
    {
        var name = request.Is(0, "SLOWLOG"u8) ? "SLOW" : request.GetExcerpt(request.Count - 1).ToUpperInvariant();
        var kind = name switch
        {
            "SLOW" => CommandLogKind.Slow,
            "LARGE-REQUEST" => CommandLogKind.LargeRequest,
            "LARGE-REPLY" => CommandLogKind.LargeReply,
            _ => throw new CommandException(
                "ERR type should be one of the following: slow, large-request, large-reply"),
        };
        return new NodeReports.LogPart(kind, connection.Endpoint);
    }

    private static async Task<Reply> GetLogAsync(RedisConnection connection, Arguments request)
    {
        var count = request.GetOptionalInteger(2, "ERR count should be greater than or equal to -1", min: -1)
            ?? DefaultSlowLogCount;
        connection.Relay?.IsReplySecret = true; // It has the arguments of other requests.
        var entries = await ReadLogAsync(connection, request, count < 0 ? long.MaxValue : count, hasArguments: true);
        return entries.Select(entry => entry.ToReply()).ToArray();
    }

    private static async Task<Reply> CountLogAsync(RedisConnection connection, Arguments request) =>
        (await ReadLogAsync(connection, request, long.MaxValue, hasArguments: false)).Count();

    private static async Task<IEnumerable<CommandLogEntry>> ReadLogAsync(
        RedisConnection connection, Arguments request, long count, bool hasArguments)
    {
        var part = ParseLog(connection, request);
        var limit = (int)Math.Min(count, connection.Server.GetLog(part.Kind).Length);
        var logs = await connection.CollectAsync(NodeReports.LogEntries, new(part, limit, hasArguments));

        // Each node counts its own IDs, but tools expect them to grow, and take a known one for a known entry.
        return connection.Endpoint is null
            ? logs[0]
            : logs.SelectMany(log => log)
                .DistinctBy(entry => (entry.NodeId, entry.Id, entry.TimeUs))
                .OrderByDescending(entry => (entry.TimeUs, entry.Id))
                .Take(limit)
                .Select(entry => entry with { Id = entry.TimeUs });
    }

    private static async Task<Reply> ResetLogAsync(RedisConnection connection, Arguments request)
    {
        await connection.CollectAsync(NodeReports.ResetLog, ParseLog(connection, request));
        return Reply.Ok;
    }

    private static async Task<Reply> GetLatencyHistogramsAsync(RedisConnection connection, Arguments request)
    {
        var named = Enumerable.Range(2, request.Count - 2)
            .Select(i => connection.Server.Commands.Find(request[i].Span)?.Name)
            .ToHashSet();
        var latencies = await connection.CollectAsync(NodeReports.Latencies, true);
        var fields = new List<Reply>();
        foreach (var command in latencies.SelectMany(node => node).GroupBy(pair => pair.Key, pair => pair.Value))
        {
            if (named.Count == 0 || named.Contains(command.Key))
            {
                var histogram = LatencyHistogram.Sum(command);
                var buckets = histogram.GetCumulativeCounts()
                    .SelectMany(bucket => new Reply[] { bucket.Microseconds, bucket.Count });
                fields.Add(command.Key);
                fields.Add(Reply.Map("calls", histogram.Count, "histogram_usec", Reply.Map([.. buckets])));
            }
        }

        return Reply.Map([.. fields]);
    }

    private static Reply LatencyDoctor(RedisConnection connection, Arguments request) => Reply.Verbatim(
        "Latency monitoring is not supported. Use SLOWLOG GET for the slowest commands, INFO commandstats for the time "
        + "per command, and this node's GET /metrics for replication latency.\n");
}
