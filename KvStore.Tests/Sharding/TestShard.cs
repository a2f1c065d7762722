using KvStore.Tests.Cli;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Sharding;

/// <summary>One shard in the test process: its nodes, and a primary endpoint on ports that are known early.</summary>
public sealed class TestShard(string name, int size = 1, Action<IServiceCollection>? configure = null)
    : IAsyncDisposable
{
    public const string Secret = "the secret of all shards";

    private readonly int _httpPort = FreePort.Next();
    private readonly int _redisPort = FreePort.Next();

    public string Name => name;

    public TestCluster Nodes { get; } = new() { Size = size, Secret = Secret, ConfigureLeaderServices = configure };

    public TestProxy Primary { get; private set; } = null!;

    public string RedisAddress => $"127.0.0.1:{_redisPort}";

    public string Url => $"http://127.0.0.1:{_httpPort}";

    /// <summary>Where the other shards reach this one, if not at <see cref="Url"/>.</summary>
    public string? PeerUrl { get; set; }

    /// <summary>The shard's entry in <c>SHARDS</c>.</summary>
    public string Entry => $"{name}={RedisAddress} {Url} {PeerUrl}".TrimEnd();

    /// <summary>Starts shards that name each other, and waits until all serve their slots.</summary>
    public static async Task StartAllAsync(params TestShard[] shards)
    {
        await Task.WhenAll(shards.Select(shard => shard.StartAsync(shards)));
        await Task.WhenAll(shards.Select(shard => shard.WaitForAsync("CLUSTER INFO", "cluster_state:ok")));
    }

    /// <summary>Starts the nodes and the primary endpoint.</summary>
    /// <param name="shards">What <c>SHARDS</c> lists. With none, the nodes are no shard.</param>
    public async Task StartAsync(params TestShard[] shards)
    {
        Configure(shards);
        Nodes.Settings["ALLOW_FLUSH"] = "true";
        await Nodes.InitializeAsync();
        Primary = await Nodes.StartProxyAsync(new() { ["urls"] = Url, ["REDIS_PORT"] = $"{_redisPort}" });
    }

    /// <summary>Restarts the only node with another <c>SHARDS</c>.</summary>
    public async Task RestartAsync(params TestShard[] shards)
    {
        await Nodes.StopAllAsync();
        Configure(shards);
        await Nodes.InitializeAsync();
    }

    /// <summary>Repeats a command on the primary endpoint until its reply has a text.</summary>
    public Task<string> WaitForAsync(string command, string text) => Eventually.WaitForAsync(
        () => Primary.ExecuteAsync(command),
        reply => reply.Contains(text, StringComparison.Ordinal),
        reply => reply,
        $"'{text}' in the reply of {name} to {command}");

    /// <summary>Runs the <c>kvstore</c> tool against this shard.</summary>
    internal Task<CliResult> RunToolAsync(string arguments) =>
        KvStoreCli.RunAsync([.. arguments.Split(' '), "--node", Url], new() { ["CLUSTER_SECRET"] = Secret });

    public async ValueTask DisposeAsync()
    {
        await (Primary?.DisposeAsync() ?? ValueTask.CompletedTask);
        await Nodes.DisposeAsync();
    }

    private void Configure(TestShard[] shards)
    {
        Nodes.Settings["SHARD"] = shards is [] ? "" : name;
        Nodes.Settings["SHARDS"] = string.Join(',', shards.Select(shard => shard.Entry));
    }
}
