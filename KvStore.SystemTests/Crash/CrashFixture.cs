using KvStore.Tests.Telemetry;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// Keeps the cluster of the crash rounds from one successful round to the next, so that its data grows. The nodes have
/// fake clocks, share a disk that can be filled, and scrub every few seconds. <c>KVSTORE_CRASH_TLS=1</c> enables TLS.
/// </summary>
public sealed class CrashFixture : IAsyncLifetime
{
    private const int DiskMegabytes = 3 << 10;

    private OtlpReceiver _telemetry = null!;
    private bool _isReusable;

    /// <summary>The cluster of the current round; null before the first.</summary>
    internal ProcessCluster? Cluster { get; private set; }

    /// <summary>The proxy of that cluster, which no fault hits.</summary>
    internal ProcessNode? Proxy { get; private set; }

    public async ValueTask InitializeAsync() => _telemetry = await OtlpReceiver.StartAsync();

    public async ValueTask DisposeAsync()
    {
        await StopClusterAsync();
        await _telemetry.DisposeAsync();
    }

    /// <summary>Provides a cluster without faults, in which the preferred leader leads.</summary>
    public async Task BeginRoundAsync()
    {
        if (!_isReusable)
        {
            await StopClusterAsync();
            await StartClusterAsync();
        }

        _isReusable = false;
        await Cluster!.RestorePreferredLeaderAsync();
    }

    /// <summary>Declares that the round has succeeded, and has ended all its faults.</summary>
    public void CompleteRound() => _isReusable = true;

    private async Task StopClusterAsync()
    {
        await (Proxy?.DisposeAsync() ?? ValueTask.CompletedTask);
        await (Cluster?.DisposeAsync() ?? ValueTask.CompletedTask);
    }

    private async Task StartClusterAsync()
    {
        var usesTls = Environment.GetEnvironmentVariable("KVSTORE_CRASH_TLS") == "1";
        Cluster = new ProcessCluster(output: null)
        {
            WriteQuorum = 3,
            WriteTimeoutMs = 2_500,
            Network = new LinkedNetwork(),
            Certificates = usesTls ? new TestCertificateAuthority("crash rounds") : null,
            Settings =
            {
                ["SCRUB_INTERVAL_SECONDS"] = "3",
                ["SCRUB_RATE_MB"] = "64",
                ["OTEL_EXPORTER_OTLP_ENDPOINT"] = _telemetry.GrpcEndpoint,
                ["OTEL_EXPORTER_OTLP_PROTOCOL"] = "grpc",
            },
        };
        await Cluster.MountDiskAsync(DiskMegabytes);
        foreach (var node in Cluster.Nodes)
        {
            node.Clock.Set(TimeSpan.Zero);
        }

        await Cluster.StartAsync();
        Assert.All(Cluster.Nodes, node =>
            Assert.Contains("libfaketime", File.ReadAllText($"/proc/{node.ProcessId}/maps"), StringComparison.Ordinal));

        // The proxy bypasses the links, so it still reaches a node that is cut off from its peers.
        var network = Cluster.Network;
        var settings = Cluster.Nodes.ToDictionary(
            node => $"services__{new Uri(network.GetMemberUrl(node)).Host}__{node.Address.Scheme}__0",
            node => node.Url);
        settings["TLS_CA_CERT_FILE"] = Cluster.Certificates?.CaCertificateFile ?? "";
        Proxy = await Cluster.StartProxyAsync(settings: settings);
    }
}
