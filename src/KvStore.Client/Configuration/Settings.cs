using System.Net;

namespace KvStore.Client;

/// <summary>Declares every setting of the node, the proxy and the cluster page. The tool reads the same ones.</summary>
/// <remarks>The class that uses a setting has its default, and checks how it fits with the others.</remarks>
public static class Settings
{
    private const Servers Endpoints = Servers.Node | Servers.Proxy;
    private const int MaxMs = 600_000;
    private const int MaxMemoryMb = 1 << 20;
    private const int MaxDiskMb = 1_000_000_000;
    private const int MaxHours = 24 * 365 * 100;
    private const int DatabaseCount = 16;

    /// <summary>All settings, in the order of the reference.</summary>
    public static IReadOnlyList<Setting> All { get; } =
    [
        Node("NODE_ID"),
        new("NODES", Servers.All),
        new("JOIN", Servers.All),
        Node("READ_REPLICA").AsSwitch("whether the node joins as a member that never votes"),
        Shared("ZONE").AsText(NodeAddress.IsValidId, $"a name of {NodeAddress.IdSyntax}, such as eu-west-1a"),
        Node("PEER_URL").AsUrl(),
        Node("PREFERRED_LEADER"),
        Node("WRITE_QUORUM").AsNumber(0, NodeAddress.MaxCount - 1, "how many followers must acknowledge a write"),
        Node("MIN_DELAY_MS").AsNumber(0, MaxMs, "the shortest simulated lag"),
        Node("MAX_DELAY_MS").AsNumber(0, MaxMs, "the longest simulated lag"),
        Node("ELECTION_TIMEOUT_MS").AsNumber(750, MaxMs, "how long the leader may be silent before it is replaced"),
        Shared("SHARD"),
        Node("SHARDS"),
        Node("READER_ADDRESS"),
        Node("WRITE_TIMEOUT_MS").AsNumber(1, MaxMs, "how long a write waits for its quorum"),

        new Setting("PUBLIC_URL", Servers.Node | Servers.Page).AsUrl(),
        Shared("REDIS_PORT").AsNumber(0, ushort.MaxValue, "the port for Redis clients, or 0 for any free port")
            with { RedisArgument = "port", RedisVariables = ["REDIS_PORT_NUMBER", "VALKEY_PORT_NUMBER"] },
        Node("REDIS_PUBLIC_PORT").AsNumber(1, ushort.MaxValue, "the port at which Redis clients reach this node")
            with { RedisArgument = "replica-announce-port" },
        Node("REDIS_IDLE_TIMEOUT_SECONDS").AsNumber(0, int.MaxValue, "when an idle client is closed, or 0 for never")
            with { RedisArgument = "timeout" },
        Shared("TCP_KEEPALIVE_SECONDS").AsNumber(0, int.MaxValue, "when a silent connection is probed, or 0 for never")
            with { RedisArgument = "tcp-keepalive" },
        Node("COMMAND_TIMEOUT_MS").AsNumber(100, MaxMs, "how long a command or script may run"),
        Node("FOLLOWER_READS").AsOneOf("stale", "linearizable"),
        Node("ALLOW_FLUSH").AsSwitch("whether Redis clients can delete all keys at once"),
        Node("NOTIFY_KEYSPACE_EVENTS"),
        Shared("SOCKETS").AsOneOf("epoll", "runtime"),

        Node("DATA_DIR").AsPath() with { RedisArgument = "dir" },
        Node("CACHE_SIZE_MB").AsNumber(16, MaxMemoryMb, "the size of the cache"),
        Shared("CLIENT_MEMORY_MB").AsNumber(1, MaxMemoryMb, "the memory for all clients"),
        SizeLimit("MAXMEMORY") with { RedisVariables = ["REDIS_MAXMEMORY"] },
        Policy("MAXMEMORY_POLICY") with { RedisVariables = ["REDIS_MAXMEMORY_POLICY"] },
        .. Enumerable.Range(0, DatabaseCount).Select(database => SizeLimit($"MAXMEMORY_DB{database}")),
        .. Enumerable.Range(0, DatabaseCount).Select(database => Policy($"MAXMEMORY_POLICY_DB{database}")),
        Node("QUOTA_MB").AsNumber(1, MaxDiskMb, "the limit on the stored data"),
        Node("MIN_FREE_DISK_MB").AsNumber(0, MaxDiskMb, "the disk space that stays free"),
        Node("SCRUB_INTERVAL_SECONDS").AsNumber(0, int.MaxValue, "the time between scrubs, or 0 for no schedule"),
        Node("SCRUB_RATE_MB").AsNumber(1, 1024, "how much a scrub reads per second"),

        new("REDIS_PASSWORD", Servers.All)
        {
            IsSecret = true,
            RedisArgument = "requirepass",
            RedisVariables = ["VALKEY_PASSWORD", "REQUIREPASS"],
        },
        new("CLUSTER_SECRET", Servers.All) { IsSecret = true },
        new Setting("CLUSTER_SECRET_FILE", Servers.All).AsPath(),
        Node("PROTECTED_MODE").AsSwitch("whether a node without a password refuses other machines"),
        Node("PUBLISHED_ADDRESS")
            .AsText(text => IPAddress.IsValid(text), "the IP address on which the container's ports are published"),
        new Setting("TLS_CERT_FILE", Servers.All).AsPath(),
        new Setting("TLS_KEY_FILE", Servers.All).AsPath(),
        new Setting("TLS_CA_CERT_FILE", Servers.All).AsPath(),
        new("ALLOWED_HOSTS", Servers.All),
        Shared("LOGIN_TIMEOUT_MS").AsNumber(100, 3_600_000, "how long a client may take to log in"),

        Node("BACKUP_URL").AsPath(),
        Node("BACKUP_INTERVAL_HOURS").AsNumber(0.001m, MaxHours, "the time between snapshots"),
        Node("BACKUP_RETENTION_HOURS").AsNumber(0.001m, MaxHours, "how far back a restore is possible"),
        Node("BACKUP_MAX_LOG_MB").AsNumber(1, 1 << 16, "how much log a node keeps for a slow target"),
        Node("AWS_ACCESS_KEY_ID") with { IsSecret = true },
        Node("AWS_SECRET_ACCESS_KEY") with { IsSecret = true },
        Node("AWS_SESSION_TOKEN") with { IsSecret = true },
        Node("AWS_REGION"),
        Node("AWS_DEFAULT_REGION"),
        Node("AWS_ENDPOINT_URL_S3"),
        Node("AWS_ENDPOINT_URL"),
        Node("BACKUP_S3_PATH_STYLE").AsSwitch("whether the bucket is in the path instead of the host name"),
        Node("AZURE_STORAGE_CONNECTION_STRING") with { IsSecret = true },

        Proxy("READER_PORT").AsNumber(0, ushort.MaxValue, "the port of the reader endpoint, or 0 for any free port"),
        Proxy("LEADER_TIMEOUT_MS").AsNumber(1, MaxMs, "how long a request waits for a leader"),

        new Setting("WEB_TOKEN", Servers.Page) { IsSecret = true }.AsText(
            text => text.Length >= 16, "at least 16 characters long. Use `openssl rand -hex 32`, or leave it unset"),
        Page("ASPIRE_DASHBOARD_URL").AsUrl(),
        Page("PRIMARY_URL"),
        Page("PRIMARY_REDIS_URL"),
        Page("READER_URL"),
        Page("ASPIRE_DASHBOARD_TOKEN_FILE").AsPath(),

        new Setting("TRACE_KEYS", Servers.All).AsSwitch("whether spans contain keys"),
    ];

    private static Dictionary<string, Setting> ByVariable { get; } = All
        .SelectMany(setting => setting.Variables, (setting, variable) => (variable, setting))
        .ToDictionary(StringComparer.OrdinalIgnoreCase);

    /// <summary>Returns the setting that has a variable, in any case; null if none has.</summary>
    public static Setting? Find(string variable) => ByVariable.GetValueOrDefault(variable);

    /// <summary>Returns the setting with a <see cref="Setting.RedisArgument"/>, in any case; or null.</summary>
    public static Setting? FindRedisArgument(string name) =>
        All.FirstOrDefault(setting => name.Equals(setting.RedisArgument, StringComparison.OrdinalIgnoreCase));

    private static Setting Node(string name) => new(name, Servers.Node);

    private static Setting Proxy(string name) => new(name, Servers.Proxy);

    private static Setting Page(string name) => new(name, Servers.Page);

    private static Setting Shared(string name) => new(name, Endpoints);

    // The store, which knows the policies, checks these two kinds as it does for CONFIG SET.
    private static Setting SizeLimit(string name) =>
        Node(name) with { Normalize = text => ValueParser.ParseSize(text) is { } bytes ? $"{bytes}" : text };

    private static Setting Policy(string name) => Node(name) with { Normalize = text => text.Replace('_', '-') };
}
