using KvStore.Node.Listeners;
using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Node.Redis.Monitoring;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis.Commands.Server;

/// <summary>The settings that a Redis has: clients look some up when they connect, and set others.</summary>
internal static class ConfigCommands
{
    private const string AtAnyTime = "noscript loading stale";

    // What is so here, and stays so.
    private static readonly Dictionary<string, string> Facts = Enumerable.ToDictionary<string, string>(
    [
        ("appendonly", "yes"),
        ("databases", "1"),
        ("latency-monitor-threshold", "0"),
        ("maxclients", $"{ClientConnections.MaxClients}"),
        ("maxmemory", "0"), ("maxmemory-policy", "noeviction"), ("proto-max-bulk-len", $"{Limits.MaxValueBytes}"),
        ("replica-read-only", "yes"),
        ("save", ""),
        ("slave-read-only", "yes"),
        ("slowlog-max-len", $"{SlowLog.LengthMax}"),
        ("timeout", "0"),
    ]);

    // How Redis uses its memory and its time. Nothing here depends on it but the slow log, so clients may set it as
    // they like.
    private static readonly Dictionary<string, string> Tuning = Enumerable.ToDictionary<string, string>(
    [
        ("active-expire-effort", "1"),
        ("activedefrag", "no"),
        ("activerehashing", "yes"),
        ("hash-max-listpack-entries", "512"),
        ("hash-max-listpack-value", "64"), ("hash-max-ziplist-entries", "512"), ("hash-max-ziplist-value", "64"),
        ("hll-sparse-max-bytes", "3000"),
        ("hz", "10"),
        ("lazyfree-lazy-eviction", "no"),
        ("lazyfree-lazy-expire", "no"),
        ("lazyfree-lazy-server-del", "no"), ("lazyfree-lazy-user-del", "no"), ("list-compress-depth", "0"),
        ("list-max-listpack-size", "-2"),
        ("list-max-ziplist-size", "-2"),
        ("maxmemory-samples", "5"),
        ("notify-keyspace-events", "AKE"),
        ("set-max-intset-entries", "512"), (SlowLog.Setting, "10000"),
        ("stream-node-max-bytes", "4096"), ("stream-node-max-entries", "100"),
        ("zset-max-listpack-entries", "128"), ("zset-max-listpack-value", "64"), ("zset-max-ziplist-entries", "128"),
        ("zset-max-ziplist-value", "64"),
    ]);

    public static ConnectionCommand[] All { get; } =
    [
        new("config", -2, AtAnyTime, Config),
        new("latency", -2, AtAnyTime, static (_, request) => DescribeLatency(request)),
    ];

    // It is off, as the setting says.
    private static Reply DescribeLatency(Arguments request) => request.GetString(1).ToUpperInvariant() switch
    {
        "LATEST" or "HISTORY" => Array.Empty<Reply>(),
        "HISTOGRAM" => Reply.Map(),
        "RESET" => 0,
        "DOCTOR" => Reply.Verbatim(
            "Latency is not monitored here. SLOWLOG GET has the slowest commands, INFO commandstats how long each command takes, and "
            + "GET /metrics of this node how long writes wait for the other nodes.\n"),
        _ => throw ServerCommands.UnknownSubcommand(request),
    };

    private static Reply Config(RedisConnection connection, Arguments request) =>
        request.GetString(1).ToUpperInvariant() switch
        {
            "GET" when request.Count > 2 => Get(connection.Listener.Tuning, request),
            "SET" when request.Count > 3 && request.Count % 2 == 0 => Set(connection.Listener, request),
            "RESETSTAT" when request.Count == 2 => Reset(connection.Listener.Statistics),
            "REWRITE" when request.Count == 2 => Reply.Error("ERR The server is running without a config file"),
            "GET" or "SET" or "RESETSTAT" or "REWRITE" => throw new CommandException(
                $"ERR wrong number of arguments for 'config|{request.GetString(1).ToLowerInvariant()}' command"),
            _ => throw ServerCommands.UnknownSubcommand(request),
        };

    private static Reply Reset(ServerStatistics statistics)
    {
        statistics.Reset();
        return Reply.Ok;
    }

    private static Reply Get(ConcurrentDictionary<string, string> tuned, Arguments request)
    {
        var patterns = Enumerable.Range(2, request.Count - 2)
            .Select(i => Encoding.UTF8.GetBytes(request.GetString(i).ToLowerInvariant())).ToList();
        var found = Facts.Concat(Tuning)
            .Where(setting => patterns.Exists(like => Glob.IsMatch(like, Encoding.ASCII.GetBytes(setting.Key))));
        return Reply.Map(
            [
                .. found.SelectMany(setting =>
                    new Reply[] { setting.Key, tuned.GetValueOrDefault(setting.Key, setting.Value) })
            ]);
    }

    // All of them, or none.
    private static Reply Set(RedisListener listener, Arguments request)
    {
        var settings = Enumerable.Range(1, (request.Count / 2) - 1)
            .Select(i => (Name: request.GetString(2 * i).ToLowerInvariant(), Value: request.GetString((2 * i) + 1)))
            .ToList();
        foreach (var (name, value) in settings)
        {
            CommandException.ThrowIf(
                !Facts.ContainsKey(name) && !Tuning.ContainsKey(name),
                $"ERR Unknown option or number of arguments for CONFIG SET - '{name}'");
            var fault = FaultOf(name, value);
            CommandException.ThrowIf(
                fault is not null, $"ERR CONFIG SET failed (possibly related to argument '{name}') - {fault}");
        }

        // What is a fact is set to what it was.
        settings.ForEach(setting => listener.Tuning[setting.Name] = setting.Value);
        if (listener.Tuning.TryGetValue(SlowLog.Setting, out var microseconds))
        {
            listener.SlowLog.Put(int.Parse(microseconds, CultureInfo.InvariantCulture));
        }

        return Reply.Ok;
    }

    private static string? FaultOf(string name, string value) =>
        Facts.TryGetValue(name, out var fact) ? value == fact ? null : "can't set immutable config"
        : Tuning[name] is "yes" or "no" ? value is "yes" or "no" ? null : "argument must be 'yes' or 'no'"
        : name == "notify-keyspace-events"
            ? value.All("Ag$lshzxeKEtmdn".Contains) ? null : "Invalid event class character"
        : int.TryParse(value, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out _) ? null
        : "argument couldn't be parsed into an integer";
}
