using KvStore.ServiceDefaults.Configuration;

namespace KvStore.Node.Configuration;

/// <summary>What a replica is told at its start.</summary>
internal record ReplicaOptions : RaftOptions
{
    /// <summary>WRITE_TIMEOUT_MS: how long a write waits for its quorum.</summary>
    public TimeSpan WriteTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>Entries that are put into the state at once; more hold up the loop.</summary>
    public int MaxApplyEntries { get; init; } = 2_000;
}

/// <summary>The settings of one node: variables of the environment, read and checked once, at the start.</summary>
internal sealed record NodeOptions : ReplicaOptions
{
    private const int DelayMsMax = 600_000;

    /// <summary><c>NODES</c>, with where they are.</summary>
    public required IReadOnlyList<NodeAddress> Addresses { get; init; }

    /// <summary><c>PUBLIC_URL</c>: how clients reach this node; null for the address that it listens on.</summary>
    public Uri? PublicUrl { get; init; }

    /// <summary><c>DATA_DIR</c>: the folder of log and state.</summary>
    public required string DataDirectory { get; init; }

    /// <summary>
    /// <c>CLUSTER_SECRET</c>, or what stands in <c>CLUSTER_SECRET_FILE</c>; null when neither is set.
    /// </summary>
    public string? ClusterSecret { get; init; }

    /// <summary><c>TLS_CERT_FILE</c>, <c>TLS_KEY_FILE</c>, <c>TLS_CA_CERT_FILE</c>; null when none is set.</summary>
    public Certificates? Certificates { get; init; }

    /// <summary><c>REDIS_PORT</c>: where Redis clients are served; null for nowhere, 0 for any free port.</summary>
    public int? RedisPort { get; init; }

    /// <summary>
    /// <c>REDIS_PUBLIC_PORT</c>: the port by which they reach it, where a container's is another one.
    /// </summary>
    public int? RedisPublicPort { get; init; }

    /// <summary><c>REDIS_PASSWORD</c>: what they must show; null for nothing.</summary>
    public string? RedisPassword { get; init; }

    /// <summary><c>ALLOW_FLUSH</c>: whether a client may delete all keys at once.</summary>
    public bool AllowFlush { get; init; }

    /// <summary>
    /// <c>SOCKETS</c>: whether the runtime's are used in place of this program's own, which there are on Linux alone.
    /// </summary>
    public bool UsesRuntimeSockets { get; init; } = !OperatingSystem.IsLinux();

    public int FollowerCount => Nodes.Count - 1;

    /// <summary>Where <c>NODES</c> says that a node is.</summary>
    public Uri GetAddress(string nodeId) => Addresses.First(node => node.Id == nodeId).Address;

    /// <summary>Reads and checks all settings.</summary>
    /// <exception cref="Microsoft.Extensions.Options.OptionsValidationException">
    /// One line for each that is wrong: the variable, its value, what is allowed.
    /// </exception>
    public static NodeOptions Read(IConfiguration configuration)
    {
        var variables = new SettingsReader(configuration);
        var nodes = variables.GetNodes();
        var nodeId = variables.GetString("NODE_ID") ?? "";
        if (nodes.Count > 0 && nodes.All(node => node.Id != nodeId))
        {
            variables.AddError("NODE_ID", $"a name in NODES: {string.Join(", ", nodes.Select(node => node.Id))}");
        }

        var followers = Math.Max(1, nodes.Count - 1);
        var options = new NodeOptions
        {
            NodeId = nodeId,
            Nodes = [.. nodes.Select(node => node.Id)],
            Addresses = nodes,
            PublicUrl = variables.GetHttpUrl("PUBLIC_URL"),
            WriteQuorum =
                Whole("WRITE_QUORUM", 1, followers, Math.Min(3, followers), "how many followers must confirm a write"),
            MinDelayMs = Whole("MIN_DELAY_MS", 0, DelayMsMax, 0, "the shortest simulated lag"),
            MaxDelayMs = Whole("MAX_DELAY_MS", 0, DelayMsMax, 1000, "the longest simulated lag"),
            WriteTimeout = TimeSpan.FromMilliseconds(
                Whole("WRITE_TIMEOUT_MS", 1, DelayMsMax, 5000, "how long a write waits for its quorum")),
            DataDirectory = Path.GetFullPath(variables.GetString("DATA_DIR") ?? Path.Combine("data", nodeId)),
            ClusterSecret = variables.GetClusterSecret(),
            Certificates = Certificates.FromEnvironment(variables, TimeProvider.System),
            RedisPort = Port("REDIS_PORT", 0, "where Redis clients are served, 0 for any that is free"),
            RedisPublicPort = Port("REDIS_PUBLIC_PORT", 1, "by which Redis clients reach this node"),
            RedisPassword = variables.GetString("REDIS_PASSWORD"),
            UsesRuntimeSockets = !OperatingSystem.IsLinux() || variables.GetString("SOCKETS") == "runtime",
            AllowFlush = variables.GetString("ALLOW_FLUSH") == "true",
        };
        var lagFault = ValidateLag(options.MinDelayMs, options.MaxDelayMs, options.WriteTimeout);
        if (lagFault is not null && options.WriteTimeout > TimeSpan.Zero) // Or the time-out has been refused.
        {
            variables.AddError(
                options.MinDelayMs > options.MaxDelayMs ? "MIN_DELAY_MS" : "MAX_DELAY_MS", $"less. {lagFault}");
        }

        if (nodes.Any(node => node.Id == nodeId && node.Address.Scheme == Uri.UriSchemeHttps)
            && options.Certificates?.LocalCertificate is null)
        {
            variables.AddError("TLS_CERT_FILE", "a PEM file with the node's certificate, since NODES says https");
        }

        if (variables.GetString("ALLOW_FLUSH") is not (null or "true" or "false"))
        {
            variables.AddError("ALLOW_FLUSH", "true or false: whether Redis clients may delete all keys at once");
        }

        if (variables.GetString("SOCKETS") is not (null or "runtime"))
        {
            variables.AddError("SOCKETS", "runtime, or nothing: whether .NET's own sockets are used");
        }

        // Some shells and env files keep the quotes, which then are a part of the name.
        if (variables.GetString("DATA_DIR") is ['"' or '\'', ..])
        {
            variables.AddError("DATA_DIR", "a path without quotes");
        }

        if (variables.GetString(WebHostDefaults.ServerUrlsKey)?.Split(';').All(IsAddress) == false)
        {
            variables.AddError(
                WebHostDefaults.ServerUrlsKey, "addresses without quotes, as in ASPNETCORE_URLS=http://localhost:8000");
        }

        variables.ThrowIfInvalid();
        return options;

        int? Port(string name, int min, string meaning) =>
            variables.GetString(name) is null ? null : Whole(name, min, ushort.MaxValue, 0, meaning);

        int Whole(string name, int min, int max, int unset, string meaning)
        {
            var number = variables.GetNumber(name, min, max, unset, meaning);
            if (number != Math.Floor(number))
            {
                variables.AddError(name, $"a whole number: {meaning}");
            }

            return (int)number;
        }
    }

    /// <summary>
    /// What is wrong with a simulated lag, in words; null when it is 0 ≤ min ≤ max &lt; the write timeout.
    /// </summary>
    public static string? ValidateLag(long minMs, long maxMs, TimeSpan writeTimeout) =>
        minMs >= 0 && minMs <= maxMs && maxMs < writeTimeout.TotalMilliseconds
            ? null
            : $"The simulated lag must be 0 <= minimum <= maximum < {writeTimeout.TotalMilliseconds:0} ms (the write timeout).";

    private static bool IsAddress(string text)
    {
        try
        {
            return text.Length == 0 || BindingAddress.Parse(text).Scheme is "http" or "https";
        }
        catch (FormatException)
        {
            return false;
        }
    }
}
