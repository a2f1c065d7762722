namespace KvStore.SystemTests.Comparison;

/// <summary>A real Redis Cluster of three masters, with the slots of three shards.</summary>
public sealed class RedisCluster : IAsyncLifetime
{
    private static readonly string[] SlotRanges = ["0 5460", "5461 10922", "10923 16383"];

    private readonly List<RedisServer> _masters = [];

    /// <summary>The addresses of the masters, in the order of their slots.</summary>
    public string[] Addresses => [.. _masters.Select(master => $"127.0.0.1:{master.Port}")];

    public async ValueTask InitializeAsync()
    {
        var busPorts = Array.ConvertAll(SlotRanges, _ => FreePort.Next());
        foreach (var (slots, busPort) in SlotRanges.Zip(busPorts))
        {
            _masters.Add(await RedisServer.StartAsync(
                Prerequisites.RedisServer, "--cluster-enabled", "yes", "--cluster-port", $"{busPort}"));
            await ExecuteAsync(_masters.Count - 1, $"CLUSTER ADDSLOTSRANGE {slots}");
            await ExecuteAsync(_masters.Count - 1, $"CLUSTER MEET 127.0.0.1 {_masters[0].Port} {busPorts[0]}");
        }

        for (var index = 0; index < _masters.Count; index++)
        {
            await Eventually.IsTrueAsync("the cluster to form", async () =>
                await ExecuteAsync(index, "CLUSTER INFO") is var info
                && info.Contains("cluster_state:ok")
                && info.Contains("cluster_known_nodes:3"));
        }
    }

    /// <summary>Sends a command to one master.</summary>
    public async Task<string> ExecuteAsync(int index, string command)
    {
        using var client = await RedisClient.ConnectAsync(_masters[index].Port);
        return await client.ExecuteAsync(command);
    }

    public async ValueTask DisposeAsync() =>
        await Task.WhenAll(_masters.Select(master => master.DisposeAsync().AsTask()));
}
