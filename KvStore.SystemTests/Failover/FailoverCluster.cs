namespace KvStore.SystemTests.Failover;

/// <summary>Six nodes whose leaders a test fails, and a proxy.</summary>
internal sealed class FailoverCluster(ITestOutputHelper output) : IAsyncDisposable
{
    private ProcessNode? _proxy;

    public ProcessCluster Nodes { get; } = new(output)
    {
        WriteQuorum = 3,
        Build = Environment.GetEnvironmentVariable("KVSTORE_FAILOVER_BUILD") ?? ProcessCluster.ThisBuild,
        Settings = { ["PREFERRED_LEADER"] = "none" },
    };

    public ProcessNode Proxy => _proxy ?? throw new InvalidOperationException("The cluster has not started.");

    /// <summary>Returns a proxy's counts of recoveries, and of the unknown outcomes that have occurred.</summary>
    public static async Task<string> DescribeRecoveriesAsync(NodeEndpoint proxy) => string.Join(
        '\n',
        from line in (await proxy.Client.GetStringAsync("/metrics")).Split('\n')
        where line.StartsWith("kvstore_proxy_", StringComparison.Ordinal) && line.Split(' ')[1] != "0"
        select line);

    public async Task StartAsync()
    {
        await Nodes.StartAsync();
        _proxy = await Nodes.StartProxyAsync();
    }

    /// <summary>Kills or freezes the leader, and brings it back once another leads.</summary>
    /// <param name="failsSuccessor">Whether the next leader is killed as soon as it is elected.</param>
    public async Task FailLeaderAsync(bool freezes, bool failsSuccessor = false)
    {
        var leader = await WaitForLeaderAsync();
        await (freezes ? leader.PauseAsync() : leader.KillAsync());
        var successor = await WaitForLeaderAsync();
        if (failsSuccessor)
        {
            await successor.KillAsync();
            await WaitForLeaderAsync();
            await Nodes.StartAndWaitAsync(successor);
        }

        await (freezes ? leader.ResumeAsync() : Nodes.StartAndWaitAsync(leader));
        await Nodes.WaitForLeaderAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await (_proxy?.DisposeAsync() ?? ValueTask.CompletedTask);
        await Nodes.DisposeAsync();
    }

    // Does not wait for the followers. Of two nodes that claim to lead, the one with the later term does.
    private async Task<ProcessNode> WaitForLeaderAsync()
    {
        ProcessNode? leader = null;
        var term = 0L;
        await Eventually.IsTrueAsync("a leader", async () =>
        {
            foreach (var node in Nodes.RunningNodes)
            {
                var info = await node.GetJsonAsync("/");
                if (info.GetString("role") == "leader" && info.GetInt64("term") > term)
                {
                    (leader, term) = (node, info.GetInt64("term"));
                }
            }

            return leader is not null;
        });
        return leader!;
    }
}
