using KvStore.Client;
using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>The settings of a proxy, which are read from environment variables and validated at startup.</summary>
internal sealed record ProxyOptions
{
    /// <summary>The HTTP port of the primary endpoint, unless <c>ASPNETCORE_URLS</c> names another.</summary>
    public const int DefaultHttpPort = 8090;

    private const int DefaultRedisPort = 6390;
    private const int DefaultReaderPort = 6391;
    private const int DefaultLeaderTimeoutMs = 10_000;

    // The rest of the heap is for garbage, pooled buffers, and the memory of evicted clients until they have closed.
    private const double HeapShare = 1.0 / 3;

    /// <summary><c>NODES</c> and <c>JOIN</c>: where the proxy starts to look for the cluster's members.</summary>
    public required ClusterSeeds Seeds { get; init; }

    /// <summary><c>REDIS_PORT</c>: the port for Redis clients; 0 for any free port.</summary>
    public int RedisPort { get; init; }

    /// <summary><c>READER_PORT</c>: the port of the reader endpoint; 0 for any free port, and null for none.</summary>
    public int? ReaderPort { get; init; }

    /// <summary><c>ZONE</c>: the zone whose nodes the reader endpoint prefers; null for none.</summary>
    public string? Zone { get; init; }

    /// <summary><c>LEADER_TIMEOUT_MS</c>: how long a request waits for a leader before it is rejected.</summary>
    public TimeSpan LeaderTimeout { get; init; }

    /// <summary>The settings for clients' connections.</summary>
    public required ConnectionOptions Connections { get; init; }

    /// <summary>What the proxy presents to the nodes, from the secret or else <c>REDIS_PASSWORD</c>; or null.</summary>
    public string? PeerToken { get; init; }

    /// <summary>Whether <c>REDIS_PASSWORD</c> is set, so that the proxy must use no node without one.</summary>
    public bool HasPassword { get; init; }

    /// <summary>The names under which the proxy serves HTTP requests that need no password.</summary>
    public AllowedHosts AllowedHosts { get; init; } = AllowedHosts.Default;

    /// <summary><c>TLS_CERT_FILE</c>, <c>TLS_KEY_FILE</c> and <c>TLS_CA_CERT_FILE</c>; null if none is set.</summary>
    public Certificates? Certificates { get; init; }

    /// <summary>Reads and validates all settings.</summary>
    /// <exception cref="SettingsException">
    /// Settings are invalid. There is one error for each, with its name, its value and what is expected.
    /// </exception>
    public static ProxyOptions Read(IConfiguration configuration)
    {
        var settings = ServerSettings.Open(configuration, Servers.Proxy);
        var secret = settings.GetClusterSecret();
        var seeds = ClusterSeeds.Read(settings);

        // Proxies that share a machine have chosen their own ports, and must not collide on this one.
        var redisPort = settings.GetInteger("REDIS_PORT");
        int? defaultReaderPort = redisPort is null ? DefaultReaderPort : null;
        var options = new ProxyOptions
        {
            Seeds = seeds,
            AllowedHosts =
                AllowedHosts.Read(settings, [.. seeds.Nodes.Select(node => node.Address), .. seeds.JoinUrls]),
            RedisPort = redisPort ?? DefaultRedisPort,
            ReaderPort = settings.GetInteger("READER_PORT") ?? defaultReaderPort,
            Zone = settings.GetString("ZONE"),
            LeaderTimeout =
                TimeSpan.FromMilliseconds(settings.GetInteger("LEADER_TIMEOUT_MS") ?? DefaultLeaderTimeoutMs),
            Connections = ConnectionOptions.Read(settings, HeapShare),
            PeerToken = ServerSettings.CreatePeerToken(secret, settings.GetString("REDIS_PASSWORD")),
            HasPassword = settings.GetString("REDIS_PASSWORD") is not null,
            Certificates = Certificates.FromEnvironment(settings, TimeProvider.System),
        };
        if (options.ReaderPort > 0 && options.ReaderPort == options.RedisPort)
        {
            settings.AddError("READER_PORT", "another port than REDIS_PORT");
        }

        settings.ThrowIfInvalid();
        return options;
    }
}
