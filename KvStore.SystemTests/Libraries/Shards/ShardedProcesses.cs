using KvStore.Client;

namespace KvStore.SystemTests.Libraries;

/// <summary>Shards of three node processes and a primary endpoint each.</summary>
internal sealed class ShardedProcesses : IAsyncDisposable
{
    private const string Secret = "the secret of all shards";

    private readonly TemporaryFolder _folder = new();
    private readonly (ProcessCluster Nodes, ProcessNode Primary)[] _shards;

    public ShardedProcesses(ITestOutputHelper output, int count = 3)
    {
        _shards = [.. Enumerable.Range(1, count).Select(number => CreateShard($"shard{number}", output))];
    }

    /// <summary>The primary endpoints. Three have the keys <c>b</c>, <c>c</c> and <c>a</c>, in that order.</summary>
    public IReadOnlyList<NodeEndpoint> Primaries => [.. _shards.Select(shard => shard.Primary)];

    /// <summary>The ports of the reader endpoints, whether or not the nodes list them.</summary>
    public IEnumerable<int> ReaderPorts => _shards.Select(shard => shard.Primary.ReaderPort);

    /// <summary>Whether the nodes get a <c>READER_ADDRESS</c>.</summary>
    public bool ListsReaders { get; init; }

    /// <summary>Starts some shards. They get slots only if they include the first.</summary>
    public async Task StartAsync(Range range)
    {
        var list = string.Join(
            ',', Primaries.Take(..range.End).Select(primary => $"{primary.Id}={primary.RedisAddress} {primary.Url}"));
        await Task.WhenAll(_shards[range].Select(async shard =>
        {
            shard.Nodes.Settings["SHARD"] = shard.Primary.Id;
            shard.Nodes.Settings["SHARDS"] = list.Contains(',') ? list : $"{list} 0-16383";
            shard.Nodes.Settings["READER_ADDRESS"] = ListsReaders ? $"127.0.0.1:{shard.Primary.ReaderPort}" : "";
            await shard.Nodes.StartAsync();
            shard.Primary.Launch(commandPrefix: [], shard.Nodes.ToolVariables);
            await Eventually.IsTrueAsync(
                $"{shard.Primary.Id} to have its slots",
                async () => (await shard.Primary.ExecuteAsync("CLUSTER INFO"))
                    .Contains(range.Start.Value == 0 ? "cluster_state:ok" : "cluster_state"));
        }));
    }

    /// <summary>Chooses the release with which a shard's nodes and its primary endpoint start.</summary>
    public void SetBuild(int index, string build)
    {
        var (nodes, primary) = _shards[index];
        nodes.Nodes.Append(primary).ToList().ForEach(process => process.Build = build);
    }

    /// <summary>Returns the nodes of a shard.</summary>
    public ProcessCluster GetNodes(int index) => _shards[index].Nodes;

    /// <summary>Kills the leaders of all shards at once, and starts them again when others lead.</summary>
    public Task KillLeadersAsync() => Task.WhenAll(_shards.Select(shard => KillLeaderAsync(shard.Primary.Id)));

    /// <summary>Kills the leader of one shard, and starts it again when another leads.</summary>
    public async Task KillLeaderAsync(string name)
    {
        var nodes = _shards.Single(shard => shard.Primary.Id == name).Nodes;
        var leader = await nodes.WaitForLeaderAsync();
        await leader.KillAsync();
        await nodes.WaitForLeaderAsync();
        await nodes.StartAndWaitAsync(leader);
        await nodes.WaitForLeaderAsync();
    }

    /// <summary>Creates a client with the cluster secret.</summary>
    public ShardClient CreateClient() => new(new NodeClient(Primaries[0].Client)
    {
        Credentials = new("Bearer", Secret),
        StatusTimeout = Eventually.Deadline,
    });

    public async ValueTask DisposeAsync()
    {
        foreach (var (nodes, primary) in _shards)
        {
            await primary.DisposeAsync();
            await nodes.DisposeAsync();
        }

        _folder.Dispose();
    }

    private (ProcessCluster, ProcessNode) CreateShard(string name, ITestOutputHelper output)
    {
        var nodes = new ProcessCluster(output)
        {
            Size = 3,
            Secret = Secret,
            Settings = { ["PREFERRED_LEADER"] = "none" },
        };
        var address = new Uri($"http://127.0.0.1:{FreePort.Next()}");
        var primary = new ProcessNode(name, address, tls: null, Path.Combine(_folder.Path, name), nodes.Log)
        {
            Build = nodes.Build,
            Arguments = ["proxy"],
        };
        return (nodes, primary);
    }
}
