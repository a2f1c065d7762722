using Xunit.Abstractions;

namespace KvStore.SystemTests.Libraries;

/// <summary>Three shards of three node processes and a primary endpoint each.</summary>
internal sealed class ShardedProcesses : IAsyncDisposable
{
    private readonly TemporaryFolder _folder = new();
    private readonly (ProcessCluster Nodes, ProcessNode Primary)[] _shards;

    public ShardedProcesses(ITestOutputHelper output)
    {
        _shards = [.. Enumerable.Range(1, 3).Select(number => CreateShard($"shard{number}", output))];
    }

    /// <summary>The primary endpoints. They have the keys <c>b</c>, <c>c</c> and <c>a</c>, in that order.</summary>
    public IReadOnlyList<NodeEndpoint> Primaries => [.. _shards.Select(shard => shard.Primary)];

    public async Task StartAsync()
    {
        var list = string.Join(',', Primaries.Select(primary => $"{primary.Id}={primary.RedisAddress} {primary.Url}"));
        await Task.WhenAll(_shards.Select(async shard =>
        {
            shard.Nodes.Settings["SHARD"] = shard.Primary.Id;
            shard.Nodes.Settings["SHARDS"] = list;
            await shard.Nodes.StartAsync();
            shard.Primary.Launch(commandPrefix: [], shard.Nodes.ToolVariables);
            await Eventually.IsTrueAsync(
                $"{shard.Primary.Id} to have its slots",
                async () => (await shard.Primary.ExecuteAsync("CLUSTER INFO")).Contains("cluster_state:ok"));
        }));
    }

    /// <summary>Kills the leaders of all shards at once, and starts them again when others lead.</summary>
    public Task KillLeadersAsync() => Task.WhenAll(_shards.Select(async shard =>
    {
        var leader = await shard.Nodes.WaitForLeaderAsync();
        await leader.KillAsync();
        await shard.Nodes.WaitForLeaderAsync();
        await shard.Nodes.StartAndWaitAsync(leader);
        await shard.Nodes.WaitForLeaderAsync();
    }));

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
            Secret = "the secret of all shards",
            Settings = { ["ELECTION_TIMEOUT_MS"] = "2000", ["PREFERRED_LEADER"] = "none" },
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
