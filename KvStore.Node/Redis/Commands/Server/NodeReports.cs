using KvStore.Node.Peers;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// Collects what each node keeps in its own memory. A client takes a proxy's endpoint for one server, so it gets the
/// parts of all nodes that are up. A client of a node's own port gets only that node's.
/// </summary>
internal static class NodeReports
{
    /// <summary>The newest entries of a command log.</summary>
    public static PeerQuery<LogRange, CommandLogEntry[]> LogEntries { get; } = new("commandlog-get");

    public static PeerQuery<LogPart, bool> ResetLog { get; } = new("commandlog-reset");

    /// <summary>A number of the newest entries of <c>ACL LOG</c>.</summary>
    public static PeerQuery<int, AclLog.LogEntry[]> Denials { get; } = new("acl-log");

    public static PeerQuery<bool, bool> ResetDenials { get; } = new("acl-log-reset");

    /// <summary>The channels or patterns that have subscribers.</summary>
    public static PeerQuery<ChannelKind, byte[][]> Subscriptions { get; } = new("subscriptions");

    /// <summary>The <see cref="LatencyHistogram.Counts"/> of each command.</summary>
    public static PeerQuery<bool, Dictionary<string, long[]>> Latencies { get; } = new("latencies");

    public static PeerQuery<bool, bool> ResetStatistics { get; } = new("statistics-reset");

    /// <summary>Makes a node contribute its parts.</summary>
    public static void Serve(RedisServer server)
    {
        var queries = server.Queries;
        queries.Handle(CommandLog.CopyNotice, entry => server.GetLog(entry.Kind).AddCopy(entry));
        queries.Handle(LogEntries, range => Array.ConvertAll(
            server.GetLog(range.Part.Kind).GetNewest(range.Count, range.Part.Endpoint),
            entry => range.HasArguments ? entry : entry with { Arguments = [] }));
        queries.Handle(ResetLog, part => Run(() => server.GetLog(part.Kind).Clear(part.Endpoint)));
        queries.Handle(Denials, count => server.Users.Log.GetNewest(count));
        queries.Handle(ResetDenials, _ => Run(server.Users.Log.Clear));
        queries.Handle(Subscriptions, kind => ToArrays(server.PubSub.GetActiveNames(kind)));
        queries.Handle(Latencies, _ => server.Statistics.GetLatencies()
            .ToDictionary(latency => latency.Command.Name, latency => latency.Histogram.Counts));
        queries.Handle(ResetStatistics, _ => Run(server.Statistics.Reset));

        static byte[][] ToArrays(IEnumerable<ByteString> names) => [.. names.Select(name => name.ToByteArray())];

        static bool Run(Action action)
        {
            action();
            return true;
        }
    }

    /// <summary>Returns the answer of each node that a client's command covers.</summary>
    /// <exception cref="CommandException">A node is up, but has not answered.</exception>
    public static async Task<List<TAnswer>> CollectAsync<TRequest, TAnswer>(
        this RedisConnection connection, PeerQuery<TRequest, TAnswer> query, TRequest request)
    {
        var queries = connection.Server.Queries;
        if (connection.Endpoint is null)
        {
            return [await queries.AskSelfAsync(query, request)];
        }

        connection.Calls.SkipTiming();
        var (answers, missingIds) = await queries.AskAllAsync(query, request);
        return missingIds is []
            ? answers
            : throw new CommandException(
                $"ERR The command has run on some nodes, but has no result from {string.Join(", ", missingIds)}. "
                + "Try again.");
    }

    /// <summary>The entries of one log that an endpoint shows or, for null, that a node has made.</summary>
    public sealed record LogPart(CommandLogKind Kind, ProxyEndpoint? Endpoint);

    /// <inheritdoc cref="CommandLog.GetNewest"/>
    public sealed record LogRange(LogPart Part, int Count, bool HasArguments);
}
