using KvStore.Client;
using KvStore.Storage;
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

    public TestCluster Nodes => field ??= new() { Size = size, Secret = Secret, ConfigureLeaderServices = Configure };

    /// <summary>Whether, from its next start, the leader waits for the other shards even on a busy machine.</summary>
    public bool HasLongPolls { get; set; }

    public TestProxy Primary { get; private set; } = null!;

    public string RedisAddress => $"127.0.0.1:{_redisPort}";

    public int ReaderPort { get; } = FreePort.Next();

    public string DataDirectory => Nodes.GetDataDirectory("leader");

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
        Nodes.Settings["SHARDS"] += shards is [_] ? " 0-16383" : "";
        Nodes.Settings["ALLOW_FLUSH"] = "true";
        await Nodes.InitializeAsync();
        Primary = await Nodes.StartProxyAsync(
            new() { ["urls"] = Url, ["REDIS_PORT"] = $"{_redisPort}", ["READER_PORT"] = $"{ReaderPort}" });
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

    /// <summary>Waits until the shard stores no keys, not even those of other shards.</summary>
    public Task WaitUntilEmptyAsync() => Eventually.WaitForAsync(
        () => Primary.ExecuteAsync("INFO keyspace"),
        reply => reply.Contains("# Keyspace", StringComparison.Ordinal)
            && !reply.Contains("keys=", StringComparison.Ordinal),
        reply => reply,
        $"{name} to store no keys");

    /// <summary>Waits until the shard's reason for serving no keys has a text.</summary>
    public Task WaitForProblemAsync(string text) => Eventually.WaitForAsync(
        TryGetInfoAsync,
        info => info?.Problem?.Contains(text, StringComparison.Ordinal) == true,
        info => $"{info?.Problem}",
        $"'{text}' in the problem of {name}");

    /// <summary>Returns the committed slot map, once the shard has one.</summary>
    public async Task<SlotMap> GetMapAsync()
    {
        var info = await Eventually.WaitForAsync(
            TryGetInfoAsync, info => info?.MapId is not null, info => $"{info?.Problem}", $"the map of {name}");
        return SlotMap.Parse(info!.MapBase64);
    }

    /// <summary>Runs the <c>kvstore</c> tool against this shard.</summary>
    /// <param name="interrupt">Simulates Ctrl+C.</param>
    internal Task<CliResult> RunToolAsync(string arguments, CancellationToken interrupt = default) =>
        KvStoreCli.RunAsync([.. arguments.Split(' '), "--node", Url], new() { ["CLUSTER_SECRET"] = Secret }, interrupt);

    public async ValueTask DisposeAsync()
    {
        await (Primary?.DisposeAsync() ?? ValueTask.CompletedTask);
        await Nodes.DisposeAsync();
    }

    private async Task<ShardInfo?> TryGetInfoAsync()
    {
        using var http = new HttpMessageInvoker(NodeClient.CreateHandler(null));
        var client = new ShardClient(new NodeClient(http) { Credentials = new("Bearer", Secret) });
        try
        {
            return await client.GetShardAsync(new Uri(Url), CancellationToken.None);
        }
        catch (NodeException e) when (e.IsTransient)
        {
            return null;
        }
    }

    private void Configure(IServiceCollection services)
    {
        configure?.Invoke(services);
        if (HasLongPolls)
        {
            services.AddSingleton(provider => new NodeClient(provider.GetRequiredService<HttpMessageInvoker>())
            {
                Credentials = new("Bearer", Secret),
                StatusTimeout = Eventually.Deadline,
            });
        }
    }

    private void Configure(TestShard[] shards)
    {
        Nodes.Settings["SHARD"] = shards is [] ? "" : name;
        Nodes.Settings["SHARDS"] = string.Join(',', shards.Select(shard => shard.Entry));
    }
}
