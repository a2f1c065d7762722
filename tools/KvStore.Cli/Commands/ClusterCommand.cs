using System.CommandLine;
using System.CommandLine.Parsing;
using System.Net.Http.Headers;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary>A command that calls a cluster's HTTP API, and so has <c>--node</c> and <c>--timeout</c>.</summary>
internal abstract class ClusterCommand : LeafCommand
{
    // The AppHost and docker-compose.yml both expose their six nodes on consecutive ports of localhost.
    private const int FirstLocalPort = 8000;
    private const int LocalNodeCount = 6;

    private const string SeedsHint =
        "Start the cluster, or pass a node's HTTP address with --node (https:// if it uses TLS).";

    private const string CredentialsHint = """
        Set CLUSTER_SECRET or CLUSTER_SECRET_FILE to the value that the nodes use. To find it:
          Aspire AppHost: dotnet dnx Aspire.Cli -- secret list --apphost APPHOST (the name ends with cluster-secret)
          Docker Compose: docker compose exec -T leader cat /secret/cluster-secret
        If the nodes have a password but no secret, set REDIS_PASSWORD instead.
        """;

    private readonly Option<double?> _timeout = NumberOption.CreateSeconds(
        "--timeout", "How long to wait before treating a node as unreachable. Default: 5.", max: 3600);

    protected ClusterCommand(string name, string description, CliContext context)
        : base(name, description, context)
    {
        AddOptions(ConnectionOptions);
    }

    protected Option<Uri[]> NodeOption { get; } = new("--node")
    {
        Description = "HTTP address of any node. Repeat the option or separate addresses with commas to add fallbacks. "
            + "Default: the addresses in NODES or JOIN, or else localhost:8000 to localhost:8005.",
        HelpName = "url",
        CustomParser = ParseAddresses,
    };

    protected Option[] ConnectionOptions => [NodeOption, _timeout];

    /// <summary>Creates a client with the credentials for administration.</summary>
    protected ClusterClient CreateClient() => CreateClient(Context.GetAdminCredentials());

    /// <param name="credentials">Null for a command that only reads the nodes' status.</param>
    protected ClusterClient CreateClient(AuthenticationHeaderValue? credentials)
    {
        var addresses = Parsed.GetValue(NodeOption) is { Length: > 0 } specified
            ? specified
            : Context.GetNodeAddresses()
                ?? (Context.GetContainerAddress() is { } own ? [own, .. GetLocalAddresses()] : GetLocalAddresses());
        var timeout = Parsed.GetValue(_timeout) is { } seconds
            ? TimeSpan.FromSeconds(seconds)
            : Context.DefaultTimeout;
        var nodes = new NodeClient(Context.GetHttp())
        {
            Credentials = credentials,
            Guard = new(addresses),
            CredentialsHint = CredentialsHint,
            StatusTimeout = timeout,
            OperationTimeout = timeout, // Repeating a change is safe, and the next attempt may find a new leader.
        };
        return new ClusterClient(nodes, addresses) { SeedsHint = SeedsHint };
    }

    /// <summary>Connects to the leader's Redis listener once, and finds the shards that have slots.</summary>
    /// <param name="cancellationToken">It also cancels the result's later connections.</param>
    protected async Task<ClusterTarget> ConnectAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient();
        var cluster = new ClusterTarget(client, Context, cancellationToken);
        (await cluster.ConnectAsync()).Dispose();
        var node = (await client.GetStatusAsync(cancellationToken)).Nodes.First(node => node.Status is not null);
        if (await new ShardClient(client.Nodes).GetShardsAsync(node.Address, key: null, cancellationToken) is { } info
            && info.Shards.Sum(shard => SlotSet.Parse(shard.Slots).Count) == HashSlot.Count)
        {
            cluster.Shards =
            [
                .. from shard in info.Shards
                   let slots = SlotSet.Parse(shard.Slots)
                   where slots.Count > 0
                   let own = shard.Name == info.Self ? client : CreateShardClient(client, shard)
                   select new ClusterTarget(own, Context, cancellationToken) { Name = shard.Name, Slots = slots },
            ];
        }

        return cluster;
    }

    /// <summary>Creates a client for each shard, or returns null if the cluster has none.</summary>
    /// <param name="node">A node of any shard.</param>
    protected async Task<List<(string Name, ClusterClient Client)>?> FindShardsAsync(
        ClusterClient client, PolledNode node, CancellationToken cancellationToken)
    {
        var info = await new ShardClient(client.Nodes).GetShardsAsync(node.Address, key: null, cancellationToken);
        return info?.Shards
            .Select(shard => (shard.Name, shard.Name == info.Self ? client : CreateShardClient(client, shard)))
            .ToList();
    }

    /// <summary>Polls each shard or, if there are none, the cluster, whose name is then null.</summary>
    protected async Task<List<(string? Shard, ClusterStatus Status)>> PollShardsAsync(
        ClusterClient client, CancellationToken cancellationToken)
    {
        var own = await client.GetStatusAsync(cancellationToken);
        var node = own.Nodes.Concat(own.NonMembers).First(node => node.Status is not null);
        if (await FindShardsAsync(client, node, cancellationToken) is not { } shards)
        {
            return [(null, own)];
        }

        List<(string?, ClusterStatus)> statuses = [];
        foreach (var (name, shard) in shards)
        {
            try
            {
                statuses.Add((name, shard == client ? own : await shard.GetStatusAsync(cancellationToken)));
            }
            catch (NodeException e)
            {
                Context.WriteWarnings($"{name} is left out. {e.Message}");
            }
        }

        return statuses;
    }

    /// <summary>Returns the primary endpoint of each shard that belongs to the cluster, by its name.</summary>
    /// <exception cref="CliException">The cluster has no shards, or the node asked is not one of its own.</exception>
    protected async Task<Dictionary<string, Uri>> FindPrimariesAsync(
        ClusterClient client, CancellationToken cancellationToken)
    {
        var shards = new ShardClient(client.Nodes);
        try
        {
            return await client.FollowLeaderAsync(FindAsync, TimeSpan.FromSeconds(30), cancellationToken);
        }
        catch (Exception e) when (e is TimeoutException or NodeException { IsTransient: true })
        {
            throw new CliException($"The shard has no leader that answers. Pass another with --node. {e.Message}", e);
        }

        async Task<Dictionary<string, Uri>> FindAsync(NodeResponse leader)
        {
            var all = await shards.GetShardsAsync(leader.Address, key: null, cancellationToken)
                ?? throw new CliException(
                    "The cluster has no shards. Run 'kvstore shard convert' to make it the first.");
            var own = await shards.GetShardAsync(leader.Address, cancellationToken);
            return own.MapId is null
                ? throw new CliException($"Pass a shard that has slots with --node. {own.Problem}")
                : all.Shards.Where(shard => own.Members.Contains(shard.Name))
                    .ToDictionary(shard => shard.Name, shard => Context.IsOnShard ? shard.PeerUrl : shard.Url);
        }
    }

    /// <summary>Creates a client for another shard. In a container, its public addresses may lead nowhere.</summary>
    protected ClusterClient CreateShardClient(ClusterClient client, ShardSummary shard) =>
        new(client.Nodes, [Context.IsOnShard ? shard.LeaderUrl ?? shard.PeerUrl : shard.Url]);

    /// <summary>Warns that a command concerns only one shard, if the cluster has shards.</summary>
    protected Task WarnIfShardAsync(ClusterClient client, Uri node, CancellationToken cancellationToken) =>
        WarnIfShardAsync(client, node, "Repeat it with --node for each other shard.", cancellationToken);

    /// <summary>Says which shard a command about a node concerns, because shards can have the same node IDs.</summary>
    protected async Task NameShardAsync(ClusterClient client, CancellationToken cancellationToken)
    {
        try
        {
            var node = (await client.PollSeedsAsync(cancellationToken))[0].Address;
            await WarnIfShardAsync(client, node, "For another shard, name it with --node.", cancellationToken);
        }
        catch (NodeException)
        {
            // The command itself waits for the cluster, or reports the error.
        }
    }

    private async Task WarnIfShardAsync(
        ClusterClient client, Uri node, string advice, CancellationToken cancellationToken)
    {
        if (await new ShardClient(client.Nodes).GetShardsAsync(node, key: null, cancellationToken) is { } shards)
        {
            Context.WriteWarnings($"This concerns only {shards.Self}. {advice}");
        }
    }

    private static Uri[] GetLocalAddresses() =>
        [.. Enumerable.Range(FirstLocalPort, LocalNodeCount).Select(port => new Uri($"http://localhost:{port}"))];

    private static Uri[] ParseAddresses(ArgumentResult result)
    {
        var addresses = new List<Uri>();
        foreach (var text in result.Tokens.SelectMany(token => token.Value.Split(',', StringSplitOptions.TrimEntries)))
        {
            var url = text.Contains("://", StringComparison.Ordinal) ? text : $"http://{text}";
            if (NodeAddress.ParseUrl(url) is { } address)
            {
                addresses.Add(address);
            }
            else
            {
                result.AddError($"--node must be an HTTP address such as http://localhost:8000, not '{text}'.");
            }
        }

        return [.. addresses];
    }
}
