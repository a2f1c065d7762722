using KvStore.Commands;
using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Peers;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;
using static KvStore.Node.Redis.AsyncCommand;

namespace KvStore.Node.Redis;

/// <summary>The <c>CONFIG</c> command, with the Redis parameters that clients read or set when they connect.</summary>
internal static class ConfigCommands
{
    private const string KeyspaceEventsParameter = "notify-keyspace-events";

    // These parameters describe how the store behaves, and can be set only to the value that they have.
    private static readonly Dictionary<string, string> ImmutableParameters = new()
    {
        ["appendonly"] = "yes",
        ["cluster-databases"] = $"{DatabaseCatalog.DatabaseCount}",
        ["databases"] = $"{DatabaseCatalog.DatabaseCount}",
        ["latency-monitor-threshold"] = "0",
        ["latency-tracking"] = "yes",
        ["latency-tracking-info-percentiles"] = "50 99 99.9",
        ["proto-max-bulk-len"] = $"{Limits.MaxValueBytes}",
        ["replica-read-only"] = "yes",
        ["save"] = "",
        ["slave-read-only"] = "yes",
    };

    // The parameters that each node has a value of. A client of an endpoint sets them for all nodes.
    private static readonly Dictionary<string, NodeParameter> NodeParameters = new()
    {
        ["commandlog-large-reply-max-len"] = LogLength(CommandLogKind.LargeReply),
        ["commandlog-large-request-max-len"] = LogLength(CommandLogKind.LargeRequest),
        ["commandlog-reply-larger-than"] = LogThreshold(CommandLogKind.LargeReply, CommandLog.DefaultThresholdBytes),
        ["commandlog-request-larger-than"] =
            LogThreshold(CommandLogKind.LargeRequest, CommandLog.DefaultThresholdBytes),
        ["slowlog-log-slower-than"] = LogThreshold(CommandLogKind.Slow, CommandLog.DefaultThresholdMicroseconds),
        ["slowlog-max-len"] = LogLength(CommandLogKind.Slow),
        ["tcp-keepalive"] = new(
            options => options.Connections.KeepAliveSeconds, (server, seconds) => server.KeepAlive.Seconds = seconds),
        ["timeout"] = new(
            options => options.IdleTimeoutSeconds, (server, seconds) => server.IdleTimeoutSeconds = seconds),
    };

    // Valkey's names for two of those.
    private static readonly Dictionary<string, string> Aliases = new()
    {
        ["commandlog-execution-slower-than"] = "slowlog-log-slower-than",
        ["commandlog-slow-execution-max-len"] = "slowlog-max-len",
    };

    // The defaults of the parameters that clients may set per node, and that have no effect.
    private static readonly Dictionary<string, string> MutableParameters = new()
    {
        ["active-expire-effort"] = "1",
        ["activedefrag"] = "no",
        ["activerehashing"] = "yes",
        ["busy-reply-threshold"] = "5000",
        ["hash-max-listpack-entries"] = "512",
        ["hash-max-listpack-value"] = "64",
        ["hash-max-ziplist-entries"] = "512",
        ["hash-max-ziplist-value"] = "64",
        ["hll-sparse-max-bytes"] = "3000",
        ["hz"] = "10",
        ["lazyfree-lazy-eviction"] = "no",
        ["lazyfree-lazy-expire"] = "no",
        ["lazyfree-lazy-server-del"] = "no",
        ["lazyfree-lazy-user-del"] = "no",
        ["lfu-decay-time"] = "1",
        ["lfu-log-factor"] = "10",
        ["list-compress-depth"] = "0",
        ["list-max-listpack-size"] = "-2",
        ["list-max-ziplist-size"] = "-2",
        ["lua-time-limit"] = "5000", // In Redis it does not end a script either.
        ["maxmemory-eviction-tenacity"] = "10",
        ["maxmemory-samples"] = "5",
        ["set-max-intset-entries"] = "512",
        ["set-max-listpack-entries"] = "128",
        ["set-max-listpack-value"] = "64",
        ["stream-node-max-bytes"] = "4096",
        ["stream-node-max-entries"] = "100",
        ["tracking-table-max-keys"] = "1000000",
        ["zset-max-listpack-entries"] = "128",
        ["zset-max-listpack-value"] = "64",
        ["zset-max-ziplist-entries"] = "128",
        ["zset-max-ziplist-value"] = "64",
    };

    // The leader logs the parameters, and answers true. Only a reader needs this, because it cannot write.
    private static readonly PeerQuery<Dictionary<string, string>, bool> LogQuery = new("config-log");

    // A follower would otherwise get the values only with the log entry, after the client has its reply.
    private static readonly PeerQuery<Dictionary<string, string>, bool> ApplyQuery = new("config-apply");

    public static AsyncCommand[] All { get; } =
    [
        new("config", arity: -2, NoScript | Loading | Stale | SkipMonitor, AclCategories.None,
        [
            new("get", arity: -3, AclCategories.Admin, "GET <pattern> ...", Sync(Get)),
            new("resetstat", arity: 2, AclCategories.Admin, "RESETSTAT", ResetStatisticsAsync),
            new("rewrite", arity: 2, AclCategories.Admin, usage: null, Sync(Rewrite)),
            new("set", arity: -4, AclCategories.Admin, "SET <name> <value> ...", SetAsync),
        ])
        {
            ReportsSubcommandArity = true,
        },
    ];

    /// <summary>Applies the parameters that are set for all nodes, until the node stops.</summary>
    public static async Task FollowAsync(RedisServer server, CancellationToken stopping)
    {
        server.Queries.Handle(LogQuery, parameters => TryLogAsync(server, parameters));
        server.Queries.Handle(ApplyQuery, parameters => Apply(server, parameters));
        IEnumerable<KeyValuePair<string, string>> applied = [];
        while (true)
        {
            var catalog = server.Visible.Catalog;
            Apply(server, catalog.Parameters.Except(applied));
            applied = catalog.Parameters;
            await server.Loop.ReadWhenAsync(_ => server.Visible.Catalog != catalog, static _ => true, stopping);
        }
    }

    private static NodeParameter LogThreshold(CommandLogKind kind, int defaultValue) =>
        new(_ => defaultValue, (server, threshold) => server.GetLog(kind).SetThreshold(threshold), Min: int.MinValue);

    private static NodeParameter LogLength(CommandLogKind kind) => new(
        _ => CommandLog.DefaultLength,
        (server, length) => server.GetLog(kind).SetLength(length),
        Max: CommandLog.MaxLength);

    private static Dictionary<string, string> GetImmutableParameters(RedisConnection connection) =>
        new(ImmutableParameters)
        {
            ["availability-zone"] = connection.Zone ?? "",
            ["cluster-enabled"] = connection.Server.Shards is null ? "no" : "yes",
            ["maxclients"] = $"{connection.Server.Admission.MaxClients}",
        };

    private static Reply Get(RedisConnection connection, Arguments request)
    {
        var patterns = Enumerable.Range(2, request.Count - 2)
            .Select(i => Encoding.UTF8.GetBytes(request.GetString(i).ToLowerInvariant()))
            .ToList();
        var fields = new List<Reply>();
        var eviction = connection.Server.Visible.Eviction;
        var parameters = EvictionParameter.All
            .Where(parameter => parameter.Database is null
                || eviction.IsSet(parameter)
                || patterns.Exists(pattern => Ascii.Equals(pattern, parameter.Name)))
            .Select(parameter => KeyValuePair.Create(parameter.Name, eviction.Format(parameter)))
            .Concat(GetImmutableParameters(connection))
            .Concat(MutableParameters)
            .Concat(NodeParameters.Keys.Concat(Aliases.Keys).ToDictionary(
                name => name, name => $"{NodeParameters[Resolve(name)].GetDefault(connection.Server.Options)}"))
            .Append(new(KeyspaceEventsParameter, KeyspaceEventSetting.Format(GetKeyspaceEvents(connection))));
        var budget = new MatchBudget(MatchBudget.BaseOperations);
        foreach (var (name, defaultValue) in parameters)
        {
            var text = Encoding.ASCII.GetBytes(name);
            if (patterns.Exists(pattern => Glob.IsMatch(pattern, text, budget)))
            {
                fields.Add(name);
                fields.Add(connection.Server.ConfigOverrides.GetValueOrDefault(Resolve(name), defaultValue));
            }
        }

        budget.ThrowIfExhausted();
        return Reply.Map([.. fields]);
    }

    // Validates all parameters before it sets any.
    private static async Task<Reply> SetAsync(RedisConnection connection, Arguments request)
    {
        if (request.Count % 2 != 0)
        {
            throw Subcommand.WrongArity(request);
        }

        var parameters = new Dictionary<string, string>();
        for (var i = 2; i < request.Count; i += 2)
        {
            var name = request.GetExcerpt(i).ToLowerInvariant();
            var value = request.GetString(i + 1);
            if (Validate(connection, Resolve(name), value) is { } error)
            {
                throw new CommandException($"ERR CONFIG SET failed (possibly related to argument '{name}') - {error}");
            }

            parameters[Resolve(name)] = value;
        }

        var events = parameters.Remove(KeyspaceEventsParameter, out var letters)
            ? KeyspaceEventSetting.Parse(letters)
            : null;
        var eviction = new List<(EvictionParameter, string)>();
        foreach (var parameter in EvictionParameter.All)
        {
            if (parameters.Remove(parameter.Name, out var text))
            {
                eviction.Add((parameter, text));
            }
        }

        parameters = parameters
            .ExceptBy(GetImmutableParameters(connection).Keys, parameter => parameter.Key)
            .ToDictionary(parameter => parameter.Key, parameter => Normalize(parameter.Value));
        var logged = connection.RequiresLeader ? parameters : [];
        if (events is not null || eviction.Count > 0 || logged.Count > 0)
        {
            var reply = await SetReplicatedAsync(connection, events, eviction, logged);
            if (reply.Kind == ReplyKind.Error)
            {
                return reply;
            }
        }

        var queries = connection.Server.Queries;
        if (connection.Endpoint is null || parameters.Count == 0)
        {
            Apply(connection.Server, parameters);
            return Reply.Ok;
        }

        connection.Calls.SkipTiming();
        if (connection.IsReader && !(await queries.AskAllAsync(LogQuery, parameters)).Values.Contains(true))
        {
            CommandException.ThrowIf(!queries.HasOlderPeer, "TRYAGAIN No leader has confirmed the change.");
        }

        await queries.AskAllAsync(ApplyQuery, parameters);
        return Reply.Ok;
    }

    private static string Resolve(string name) => Aliases.GetValueOrDefault(name, name);

    // Leading zeros could make a number as long as a request.
    private static string Normalize(string value) =>
        long.TryParse(value, CultureInfo.InvariantCulture, out var number) ? $"{number}" : value;

    private static bool Apply(RedisServer server, IEnumerable<KeyValuePair<string, string>> parameters)
    {
        foreach (var (name, value) in parameters)
        {
            server.ConfigOverrides[name] = value;
            if (NodeParameters.GetValueOrDefault(name) is { } parameter
                && int.TryParse(value, CultureInfo.InvariantCulture, out var number))
            {
                parameter.Apply(server, Math.Clamp(number, parameter.Min, parameter.Max));
            }
        }

        return true;
    }

    private static async Task<bool> TryLogAsync(RedisServer server, Dictionary<string, string> parameters)
    {
        if (!server.Status.IsLeader)
        {
            return false;
        }

        var command = new PendingCommand(key: default, server.Time.GetTimestamp())
        {
            Execute = txn => txn.SetParameters(parameters),
            RequiresCommit = true,
        };
        return await server.Queue.RunAsync(command) is WriteResult.Success or WriteResult.Unchanged;
    }

    private static KeyspaceEventFlags GetKeyspaceEvents(RedisConnection connection) =>
        connection.Server.Visible.Catalog.KeyspaceEvents ?? connection.Server.Options.KeyspaceEvents;

    // These settings are replicated, because applications set them once and rely on them after a failover.
    private static async Task<Reply> SetReplicatedAsync(
        RedisConnection connection,
        KeyspaceEventFlags? events,
        List<(EvictionParameter, string)> eviction,
        Dictionary<string, string> parameters)
    {
        var write = new SubmittedCommand(connection, "config", isWrite: true, key: default, Set, request: default);
        var reply = await write.RunAsync();

        // Some clients configure every node that they connect to, so a follower accepts the values that it has.
        var isFollower = reply.Kind == ReplyKind.Error && reply.Text.Span.StartsWith("READONLY"u8);
        var keepsEvents = events is null || events == GetKeyspaceEvents(connection);
        var keepsAll = parameters.Count == 0 && keepsEvents && KeepsEviction(connection.Server.Visible);
        return isFollower && keepsAll ? Reply.Ok : reply;

        Reply Set(Transaction txn, Arguments request)
        {
            txn.SetEviction(eviction);
            if (events is { } flags)
            {
                txn.SetKeyspaceEvents(flags);
            }

            txn.SetParameters(parameters);
            return Reply.Ok;
        }

        bool KeepsEviction(KeySource source) => eviction is []
            || source.Catalog.Eviction.With(eviction).Over(source.DefaultEviction).Groups
                .SequenceEqual(source.Eviction.Groups);
    }

    // Returns why the value is invalid, or null if it is valid. Throws if the parameter is unknown.
    private static string? Validate(RedisConnection connection, string name, string value)
    {
        if (GetImmutableParameters(connection).TryGetValue(name, out var fixedValue))
        {
            return value == fixedValue ? null : "can't set immutable config";
        }

        if (name == KeyspaceEventsParameter)
        {
            return KeyspaceEventSetting.Parse(value) is null
                ? $"Invalid event class character. Use '{KeyspaceEventSetting.ValidLetters}'."
                : null;
        }

        if (EvictionParameter.Find(name) is { } eviction)
        {
            var subject = eviction.IsPolicy ? "argument(s)" : "argument";
            return eviction.IsValid(value) ? null : $"{subject} must be {eviction.Expected}";
        }

        var parameter = NodeParameters.GetValueOrDefault(name);
        if (!MutableParameters.TryGetValue(name, out var defaultValue) && parameter is null)
        {
            throw new CommandException($"ERR Unknown option or number of arguments for CONFIG SET - '{name}'");
        }

        if (defaultValue is "yes" or "no")
        {
            return value is "yes" or "no" ? null : "argument must be 'yes' or 'no'";
        }

        var isInteger =
            long.TryParse(value, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number);
        if (isInteger && parameter is not null && (number < parameter.Min || number > parameter.Max))
        {
            return $"argument must be between {parameter.Min} and {parameter.Max} inclusive";
        }

        return isInteger ? null : "argument couldn't be parsed into an integer";
    }

    private static async Task<Reply> ResetStatisticsAsync(RedisConnection connection, Arguments request)
    {
        await connection.CollectAsync(NodeReports.ResetStatistics, true);
        return Reply.Ok;
    }

    private static Reply Rewrite(RedisConnection connection, Arguments request) =>
        Reply.Error("ERR The server is running without a config file");

    private sealed record NodeParameter(
        Func<NodeOptions, int> GetDefault, Action<RedisServer, int> Apply, int Min = 0, int Max = int.MaxValue);
}
