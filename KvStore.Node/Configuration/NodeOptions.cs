using System.Net.Http.Headers;
using KvStore.Client;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Configuration;

/// <summary>The settings of a node, which are read from environment variables and validated once, at startup.</summary>
internal sealed record NodeOptions : ReplicaOptions
{
    /// <summary>The HTTP port of the first node in <c>NODES</c>, unless an address is configured.</summary>
    public const int FirstDefaultPort = 8000;

    private const string StandaloneId = "kvstore";
    private const int MinSecretLength = 16;
    private const long BytesPerMb = 1 << 20;
    private const int MinCacheMb = 16;
    private const int MaxCacheMb = 1 << 20;
    private const long MaxSharedWindowBytes = 48 << 20; // A connection drops what does not fit into 64 MiB.

    /// <summary><c>NODES</c>: the initial members, including this node; empty if it uses <c>JOIN</c>.</summary>
    public required IReadOnlyList<NodeAddress> Addresses { get; init; }

    /// <summary><c>JOIN</c>: the members that a node with an empty store asks to add it.</summary>
    public IReadOnlyList<Uri> JoinUrls { get; init; } = [];

    /// <summary><c>READ_REPLICA</c>: whether the node asks to be added as a read replica, and not as a voter.</summary>
    public bool JoinsAsReadReplica { get; init; }

    /// <summary>
    /// The address at which peers reach this node: its entry in <c>NODES</c>, or else <c>PEER_URL</c>,
    /// <c>PUBLIC_URL</c> or its listening address. Only the first two are also <see cref="RaftOptions.Url"/>, because
    /// a guess must not replace the address in the log.
    /// </summary>
    public Uri PeerUrl { get; init; } = new($"http://localhost:{FirstDefaultPort}");

    /// <summary>The credentials for the other nodes' <c>/admin</c> endpoints; null if none are configured.</summary>
    public AuthenticationHeaderValue? AdminCredentials { get; init; }

    /// <summary>Decides where this node may send credentials: its own, or those of a forwarded request.</summary>
    public PlainTextGuard Guard => new([PeerUrl, .. Addresses.Select(node => node.Address)]);

    /// <summary><c>PUBLIC_URL</c>: the URL at which clients reach this node; null for its listening address.</summary>
    public Uri? PublicUrl { get; init; }

    /// <summary><c>DATA_DIR</c>: the absolute path of the directory for the log and the state machine.</summary>
    public required string DataDirectory { get; init; }

    /// <summary><c>CACHE_SIZE_MB</c>, in bytes: the memory in which the node keeps its working set.</summary>
    public long CacheBytes { get; init; } = NodeStore.DefaultCacheBytes;

    /// <summary>The settings for clients' connections.</summary>
    public required ConnectionOptions Connections { get; init; }

    /// <summary><c>REDIS_IDLE_TIMEOUT_SECONDS</c>: when an idle Redis client is closed; 0 for never.</summary>
    public int IdleTimeoutSeconds { get; init; }

    /// <summary><c>CLUSTER_SECRET</c>, or the content of <c>CLUSTER_SECRET_FILE</c>; null if neither is set.</summary>
    public string? ClusterSecret { get; init; }

    /// <summary>The names under which the node serves HTTP requests that need no password.</summary>
    public AllowedHosts AllowedHosts { get; init; } = AllowedHosts.Default;

    /// <summary><c>TLS_CERT_FILE</c>, <c>TLS_KEY_FILE</c> and <c>TLS_CA_CERT_FILE</c>; null if none is set.</summary>
    public Certificates? Certificates { get; init; }

    /// <summary><c>REDIS_PORT</c>: the port of the Redis listener; 0 for any free port, null for no listener.</summary>
    public int? RedisPort { get; init; }

    /// <summary>
    /// <c>REDIS_PUBLIC_PORT</c>: the port that is advertised to Redis clients when it differs from
    /// <see cref="RedisPort"/>, as with a container's port mapping.
    /// </summary>
    public int? RedisPublicPort { get; init; }

    /// <summary><c>REDIS_PASSWORD</c>: the default user's password on both listeners; null for none.</summary>
    public string? RedisPassword { get; init; }

    /// <summary>
    /// The bearer token with which nodes authenticate to each other; null for none. Without a cluster secret it is the
    /// password, in Base64, because a client that poses as a peer could otherwise read all data without it.
    /// </summary>
    public string? PeerToken => ServerSettings.CreatePeerToken(ClusterSecret, RedisPassword);

    /// <summary>Whether a peer needs the token, or a certificate that not just anyone can get.</summary>
    public bool AuthenticatesPeers =>
        PeerToken is not null || (PeerUrl.Scheme == Uri.UriSchemeHttps && Certificates is { HasOwnCa: true });

    /// <summary><c>PROTECTED_MODE</c>: whether what needs no credentials is refused to other machines.</summary>
    public bool IsProtected { get; init; } = true;

    /// <summary><c>ALLOW_FLUSH</c>: whether Redis clients are allowed to delete all keys at once.</summary>
    public bool AllowFlush { get; init; }

    /// <summary><c>FOLLOWER_READS</c>: whether a follower's own Redis port serves no stale values.</summary>
    public bool HasLinearizableFollowerReads { get; init; }

    /// <summary><c>TRACE_KEYS</c>: whether a span names the first key of its request.</summary>
    public bool TracesKeys { get; init; }

    /// <summary><c>NOTIFY_KEYSPACE_EVENTS</c>: the keyspace notifications to send until a client sets others.</summary>
    public KeyspaceEventFlags KeyspaceEvents { get; init; }

    /// <summary>The <c>BACKUP_…</c> settings; null if <c>BACKUP_URL</c> is not set.</summary>
    public BackupOptions? Backup { get; init; }

    /// <summary><c>SHARD</c> and <c>SHARDS</c>; null unless the node belongs to a shard.</summary>
    public ShardOptions? Sharding { get; init; }

    /// <summary>The zero-based position of this node in <c>NODES</c>; 0 if it uses <c>JOIN</c>.</summary>
    public int NodeIndex => Nodes.TakeWhile(node => node != NodeId).Count();

    /// <summary>Reads and validates all settings.</summary>
    /// <exception cref="SettingsException">
    /// Settings are invalid. There is one error for each, with its name, its value and what is expected.
    /// </exception>
    public static NodeOptions Read(IConfiguration configuration)
    {
        var settings = ServerSettings.Open(configuration, Servers.Node);
        AddStandaloneDefaults(settings);
        var nodeId = settings.GetString("NODE_ID") ?? "";
        var nodes = GetInitialMembers(settings, nodeId);
        var joinUrls = settings.GetJoinUrls();
        var publicUrl = settings.GetHttpUrl("PUBLIC_URL");
        var peerUrl = settings.GetHttpUrl("PEER_URL");
        var configuredUrl = nodes.FirstOrDefault(node => node.Id == nodeId)?.Address ?? peerUrl;
        var cacheBytes = settings.GetBytes("CACHE_SIZE_MB")
            ?? BytesPerMb * GetDefaultCacheMb(ContainerMemory.ReadLimitBytes());
        var sharding = ShardOptions.Read(settings);
        var backup = BackupOptions.Read(settings, sharding?.Name);
        var options = new NodeOptions
        {
            NodeId = nodeId,
            Nodes = [.. nodes.Select(node => node.Id)],
            Addresses = nodes,
            JoinUrls = joinUrls,
            JoinsAsReadReplica = settings.GetSwitch("READ_REPLICA") ?? false,
            Zone = settings.GetString("ZONE"),
            Url = configuredUrl?.GetLeftPart(UriPartial.Authority),
            PeerUrl = configuredUrl ?? publicUrl ?? DerivePeerUrl(settings, joinUrls),
            PublicUrl = publicUrl,
            PreferredLeader = GetPreferredLeader(settings, nodes),
            WriteQuorum = GetWriteQuorum(settings, nodes.Count),
            MinDelayMs = settings.GetInteger("MIN_DELAY_MS") ?? 0,
            MaxDelayMs = settings.GetInteger("MAX_DELAY_MS") ?? 0,
            WriteTimeout = GetDuration("WRITE_TIMEOUT_MS") ?? TimeSpan.FromSeconds(5),
            Timeouts = new RaftTimeouts(GetDuration("ELECTION_TIMEOUT_MS") ?? RaftTimeouts.Default.Election),
            MaxCommandTime = GetDuration("COMMAND_TIMEOUT_MS") ?? TimeSpan.FromMinutes(1),
            DataDirectory = Path.GetFullPath(settings.GetString("DATA_DIR") ?? Path.Combine("data", nodeId)),
            CacheBytes = cacheBytes,
            Connections = ConnectionOptions.Read(settings, heapShare: 0.25),
            QuotaBytes = settings.GetBytes("QUOTA_MB"),
            MinFreeDiskBytes = settings.GetBytes("MIN_FREE_DISK_MB"),
            ScrubInterval = TimeSpan.FromSeconds(settings.GetInteger("SCRUB_INTERVAL_SECONDS") ?? 86_400),
            ScrubBytesPerSecond = settings.GetBytes("SCRUB_RATE_MB") ?? 4 * BytesPerMb,
            ClusterSecret = settings.GetClusterSecret(),
            AllowedHosts =
                AllowedHosts.Read(settings, [.. nodes.Select(node => node.Address), .. joinUrls, publicUrl, peerUrl]),
            Certificates = Certificates.FromEnvironment(settings, TimeProvider.System),
            RedisPort = settings.GetInteger("REDIS_PORT"),
            RedisPublicPort = settings.GetInteger("REDIS_PUBLIC_PORT"),
            IdleTimeoutSeconds = settings.GetInteger("REDIS_IDLE_TIMEOUT_SECONDS") ?? 0,
            RedisPassword = settings.GetString("REDIS_PASSWORD"),
            IsProtected = ProtectedMode.Read(settings),
            AllowFlush = settings.GetSwitch("ALLOW_FLUSH") ?? true,
            HasLinearizableFollowerReads = settings.GetString("FOLLOWER_READS") == "linearizable",
            TracesKeys = settings.GetSwitch("TRACE_KEYS") ?? true,
            KeyspaceEvents = GetKeyspaceEvents(settings),
            Eviction = GetEviction(settings),
            Backup = backup,
            Sharding = sharding,
            Limits = new RaftLimits
            {
                MaxUnarchivedLogBytes = backup?.MaxLogBytes ?? 0,
                SharedWindowBytes = Math.Min(cacheBytes / 8, MaxSharedWindowBytes),
            },
        };
        options.ValidateCombinations(settings);
        settings.ThrowIfInvalid();
        return options with { AdminCredentials = settings.GetAdminCredentials() };

        TimeSpan? GetDuration(string name) =>
            settings.GetInteger(name) is { } ms ? TimeSpan.FromMilliseconds(ms) : null;
    }

    /// <summary>Returns the default of <c>CACHE_SIZE_MB</c>: a quarter of the memory limit, if there is one.</summary>
    public static int GetDefaultCacheMb(long? memoryLimitBytes) =>
        (int)Math.Clamp((memoryLimitBytes / 4 ?? NodeStore.DefaultCacheBytes) / BytesPerMb, MinCacheMb, MaxCacheMb);

    /// <summary>Checks that a simulated lag satisfies 0 &lt;= min &lt;= max &lt; the write timeout.</summary>
    /// <returns>Null if it does; otherwise an error message.</returns>
    public static string? ValidateLag(long minMs, long maxMs, TimeSpan writeTimeout)
    {
        var timeoutMs = writeTimeout.TotalMilliseconds;
        return minMs >= 0 && minMs <= maxMs && maxMs < timeoutMs
            ? null
            : $"The simulated lag must be 0 <= minimum <= maximum < {timeoutMs:0} ms (the write timeout).";
    }

    // A node with only a NODE_ID was meant for a cluster, and must not start one of its own.
    private static void AddStandaloneDefaults(SettingsReader given)
    {
        if ((given.GetString("NODE_ID") ?? given.GetString("NODES") ?? given.GetString("JOIN")) is not null)
        {
            return;
        }

        var url = given.GetString("PEER_URL")
            ?? given.GetString("PUBLIC_URL")
            ?? given.DerivePeerUrl(Uri.UriSchemeHttp, FirstDefaultPort)?.GetLeftPart(UriPartial.Authority)
            ?? $"http://localhost:{FirstDefaultPort}";
        given.SetDefault("NODE_ID", StandaloneId);
        given.SetDefault("NODES", $"{StandaloneId}={url}");
        given.SetDefault("REDIS_PORT", "6379");
    }

    // A node that joins has no members in its settings, and does not know the size of its cluster yet.
    private static int? GetWriteQuorum(SettingsReader settings, int nodeCount)
    {
        var quorum = settings.GetInteger("WRITE_QUORUM");
        var min = nodeCount > 1 ? 1 : 0;
        if (nodeCount > 0 && (quorum < min || quorum >= nodeCount))
        {
            settings.AddError(
                "WRITE_QUORUM", $"a number from {min} to {nodeCount - 1}: how many followers must acknowledge a write");
        }

        return quorum;
    }

    private static IReadOnlyList<NodeAddress> GetInitialMembers(SettingsReader settings, string nodeId)
    {
        var hasNodes = settings.GetString("NODES") is not null;
        if (settings.GetString("JOIN") is not null)
        {
            if (hasNodes)
            {
                settings.AddError("JOIN", "unset while NODES is set: NODES creates a cluster, and JOIN joins one");
            }

            if (!NodeAddress.IsValidId(nodeId))
            {
                settings.AddError("NODE_ID", $"a name of {NodeAddress.IdSyntax}");
            }

            return [];
        }

        if (!hasNodes)
        {
            settings.AddError(
                "NODES",
                "a list of 1 to 9 distinct nodes, such as leader=http://leader,follower1=http://follower1. "
                + "To join an existing cluster, set JOIN to the URL of a member instead");
            return [];
        }

        var nodes = settings.GetNodes();
        if (nodes.Count > 0 && nodes.All(node => node.Id != nodeId))
        {
            settings.AddError("NODE_ID", $"a name in NODES: {string.Join(", ", nodes.Select(node => node.Id))}");
        }

        return nodes;
    }

    private static Uri DerivePeerUrl(SettingsReader settings, IReadOnlyList<Uri> joinUrls)
    {
        var url = settings.DerivePeerUrl(joinUrls is [var first, ..] ? first.Scheme : "http", FirstDefaultPort);
        if (url is null && joinUrls.Count > 0)
        {
            settings.AddError("PEER_URL", "the address at which members reach this node, such as http://node7:8000");
        }

        return url ?? new Uri($"http://localhost:{FirstDefaultPort}");
    }

    // Only the first node in NODES bootstraps a cluster, but every node can be given the same value.
    private static string? GetPreferredLeader(SettingsReader settings, IReadOnlyList<NodeAddress> nodes)
    {
        var id = settings.GetString("PREFERRED_LEADER");
        if (id is not (null or "none") && nodes.Count > 0 && nodes.All(node => node.Id != id))
        {
            settings.AddError(
                "PREFERRED_LEADER", $"none or a name in NODES: {string.Join(", ", nodes.Select(node => node.Id))}");
        }

        return id == "none" ? "" : id;
    }

    private static KeyspaceEventFlags GetKeyspaceEvents(SettingsReader settings)
    {
        const string Name = "NOTIFY_KEYSPACE_EVENTS";
        var flags = KeyspaceEventSetting.Parse(settings.GetString(Name) ?? "");
        if (flags is null)
        {
            settings.AddError(Name, $"letters from {KeyspaceEventSetting.ValidLetters}, such as KEA");
        }

        return flags.GetValueOrDefault();
    }

    private static EvictionSettings GetEviction(SettingsReader settings)
    {
        var values = new List<(EvictionParameter, string)>();
        foreach (var parameter in EvictionParameter.All)
        {
            var name = parameter.VariableName;
            var text = settings.GetString(name) ?? EvictionParameter.DefaultValue;
            if (parameter.IsValid(text))
            {
                values.Add((parameter, text));
            }
            else
            {
                settings.AddError(name, parameter.Expected);
            }
        }

        return EvictionSettings.None.With(values);
    }

    private void ValidateCombinations(SettingsReader settings)
    {
        if (ValidateLag(MinDelayMs, MaxDelayMs, WriteTimeout) is { } error)
        {
            var (name, other) =
                MinDelayMs > MaxDelayMs ? ("MIN_DELAY_MS", "MAX_DELAY_MS") : ("MAX_DELAY_MS", "WRITE_TIMEOUT_MS");
            settings.AddError(name, $"a smaller value, or a larger {other}. {error}");
        }

        if (JoinsAsReadReplica && settings.GetString("JOIN") is null)
        {
            settings.AddError(
                "READ_REPLICA",
                "unset without JOIN, because a cluster starts with voters only. For a read replica, unset NODES, and "
                + "set JOIN to the URL of a voter");
        }

        if (JoinsAsReadReplica && PreferredLeader == NodeId)
        {
            settings.AddError("PREFERRED_LEADER", "a voter, because a read replica never leads");
        }

        if (ClusterSecret is { Length: < MinSecretLength })
        {
            settings.AddError(
                "CLUSTER_SECRET",
                $"at least {MinSecretLength} characters long, such as the output of 'openssl rand -hex 32'. Restart "
                + "all nodes and proxies together with the new one");
        }

        // Otherwise the shards would log in to each other as the default user, which an operator can change.
        if (Sharding is not null && ClusterSecret is null)
        {
            settings.AddError(
                "CLUSTER_SECRET", "the same secret on all shards, such as the output of 'openssl rand -hex 32'");
        }

        var plainShard = Sharding?.Shards.FirstOrDefault(shard => shard.PeerUrl.Scheme != Uri.UriSchemeHttps);
        if (PeerUrl.Scheme == Uri.UriSchemeHttps && plainShard is not null)
        {
            settings.AddError("SHARDS", $"a list with an https URL for {plainShard.Name}, which is sent the secret");
        }

        if (PeerUrl.Scheme == Uri.UriSchemeHttps && settings.GetString("TLS_CERT_FILE") is null)
        {
            settings.AddError(
                "TLS_CERT_FILE", "a PEM file with the node's certificate, because its address for peers uses https");
        }
    }
}
