using KvStore.Commands;
using KvStore.Resp;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The commands that report what clients are doing and how long it takes.</summary>
internal static class MonitoringCommands
{
    private const int DefaultSlowLogCount = 10;

    public static Command[] All { get; } =
    [
        new AsyncCommand(
            "monitor", arity: 1, Admin | NoScript | Loading | Stale | NoMulti, AclCategories.None, Monitor),
        new ConnectionCommand("slowlog", arity: -2, NoScript | Loading | Stale, AclCategories.None,
        [
            new("get", arity: -2, AclCategories.Admin, "GET [<count>]", GetSlowLog) { MaxArity = 3 },
            new("len", arity: 2, AclCategories.Admin, "LEN", (connection, _) => connection.Server.SlowLog.Count),
            new("reset", arity: 2, AclCategories.Admin, "RESET", ResetSlowLog),
        ]),

        // Apart from HISTOGRAM, these reply as Redis does when its latency monitor is disabled.
        new ConnectionCommand("latency", arity: -2, NoScript | Loading | Stale, AclCategories.None,
        [
            new("doctor", arity: 2, AclCategories.Admin, "DOCTOR", LatencyDoctor),
            new("histogram", arity: -2, AclCategories.Admin, "HISTOGRAM [<command> ...]", GetLatencyHistograms),
            new("history", arity: 3, AclCategories.Admin, "HISTORY <event>", (_, _) => Array.Empty<Reply>()),
            new("latest", arity: 2, AclCategories.Admin, "LATEST", (_, _) => Array.Empty<Reply>()),
            new("reset", arity: -2, AclCategories.Admin, "RESET", (_, _) => 0),
            new("graph", AclCategories.Admin),
        ]),
    ];

    // The feed is a subscription, so a slow monitor never delays the clients that it observes.
    private static Reply Monitor(RedisConnection connection, Arguments request)
    {
        connection.Server.PubSub.Subscribe(ChannelKind.Monitor, ByteString.Empty, connection.GetOrCreateSubscriber());
        return Reply.Ok;
    }

    private static Reply GetSlowLog(RedisConnection connection, Arguments request)
    {
        var count = request.GetOptionalInteger(2, "ERR count should be greater than or equal to -1", min: -1)
            ?? DefaultSlowLogCount;
        var limit = count is < 0 or > SlowLog.MaxLength ? SlowLog.MaxLength : (int)count;
        connection.Relay?.IsReplySecret = true; // It has the arguments of other requests.
        return connection.Server.SlowLog.GetNewest(limit);
    }

    private static Reply ResetSlowLog(RedisConnection connection, Arguments request)
    {
        connection.Server.SlowLog.Clear();
        return Reply.Ok;
    }

    private static Reply GetLatencyHistograms(RedisConnection connection, Arguments request)
    {
        var server = connection.Server;
        var named = Enumerable.Range(2, request.Count - 2)
            .Select(i => server.Commands.Find(request[i].Span))
            .ToHashSet();
        var fields = new List<Reply>();
        foreach (var (command, histogram) in server.Statistics.GetLatencies())
        {
            if (named.Count == 0 || named.Contains(command))
            {
                var buckets = histogram.GetCumulativeCounts()
                    .SelectMany(bucket => new Reply[] { bucket.Microseconds, bucket.Count });
                fields.Add(command.Name);
                fields.Add(Reply.Map("calls", histogram.Count, "histogram_usec", Reply.Map([.. buckets])));
            }
        }

        return Reply.Map([.. fields]);
    }

    private static Reply LatencyDoctor(RedisConnection connection, Arguments request) => Reply.Verbatim(
        "Latency monitoring is not supported. Use SLOWLOG GET for the slowest commands, INFO commandstats for the time "
        + "per command, and this node's GET /metrics for replication latency.\n");
}
