using System.Text.RegularExpressions;
using KvStore.Transport;

namespace KvStore.SystemTests.Abuse;

/// <summary>
/// Three nodes and a proxy with the limits of a 1 GiB container meet all <see cref="HostileClients"/> at once, for
/// <c>KVSTORE_ABUSE_MINUTES</c>.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class AbuseTests(ITestOutputHelper output)
{
    private const string Password = "the-password-of-the-default-user";
    private const long ContainerBytes = 1L << 30;
    private const double DefaultMinutes = 5;
    private const int MaxSilentConnections = 10_000;
    private const int OwnFiles = 1_000; // For the runtime and the well-behaved clients.
    private const int MaxReportedErrors = 30;

    private static TimeSpan Duration => TimeSpan.FromMinutes(
        Environment.GetEnvironmentVariable("KVSTORE_ABUSE_MINUTES") is { Length: > 0 } minutes
            ? double.Parse(minutes, CultureInfo.InvariantCulture)
            : DefaultMinutes);

    [Fact]
    public async Task Hostile_clients_harm_neither_the_servers_nor_other_clients()
    {
        var silentCount = Math.Min(
            MaxSilentConnections, ((ClientLimits.MaxOpenFiles - OwnFiles) / 2) - HostileClients.ActiveConnections);
        Assert.True(silentCount > 0, $"{ClientLimits.MaxOpenFiles} open files are too few. Raise ulimit -n.");
        await using var cluster = new ProcessCluster(output: null)
        {
            Size = 3,
            Settings =
            {
                ["REDIS_PASSWORD"] = Password,
                ["CACHE_SIZE_MB"] = "256",
                ["DOTNET_GCHeapHardLimit"] = $"{ContainerBytes * 3 / 4:x}", // What the runtime takes in a container.
            },
        };
        try
        {
            await cluster.StartAsync();
            await using var proxy = await cluster.StartProxyAsync();
            await RunAsync(cluster, proxy, silentCount);
        }
        catch
        {
            cluster.Log.MoveTo(output);
            throw;
        }
    }

    private static async Task PrepareAsync(ProcessNode leader, RedisClient client)
    {
        Assert.Equal("+OK", await client.ExecuteAsync(HostileClients.CreateUser));
        Assert.Equal("+OK", await client.ExecuteAsync($"SET {HostileClients.LargeKey} {new string('a', 1 << 20)}"));

        // A node caches what is read on it, and is full once it evicts.
        var value = new Random(0).GetHexString(10_000);
        for (var round = 0; await ReadMetricAsync(leader, "cache_evictions_total") is not > 0; round++)
        {
            Assert.True(round < 100, "The cache does not fill up.");
            var keys = Enumerable.Range(0, 1_000).Select(i => $"filler:{round}:{i}").ToList();
            client.RenewDeadline();
            var replies = await client.ExecutePipelineAsync([.. keys.Select(key => $"SET {key} {value}")]);
            Assert.All(replies, reply => Assert.Equal("+OK", reply));
            await client.ExecutePipelineAsync([.. keys.Select(key => $"GET {key}")]);
        }
    }

    // Returns null if the server does not answer, or lacks the metric.
    private static async Task<double?> ReadMetricAsync(NodeEndpoint server, string name)
    {
        var metrics = await server.Client.FetchAsync("/metrics").OrNullIfUnansweredAsync();
        var match = Regex.Match(metrics?.Text ?? "", $@"(?m)^kvstore_{name}(\{{.*\}})? (\S+)");
        return match.Success ? double.Parse(match.Groups[2].Value, CultureInfo.InvariantCulture) : null;
    }

    private static Task<long[]> GetTermsAsync(ProcessCluster cluster) =>
        Task.WhenAll(cluster.Nodes.Select(async node => (await node.GetStatusAsync()).GetInt64("term")));

    private async Task RunAsync(ProcessCluster cluster, ProcessNode proxy, int silentCount)
    {
        ProcessNode[] targets = [cluster.Leader, proxy];
        ProcessNode[] servers = [.. cluster.Nodes, proxy];
        using var stop = new CancellationTokenSource();
        var wellBehaved = new WellBehavedClients(Password, stop.Token);
        using (var client = await wellBehaved.ConnectAsync(cluster.Leader))
        {
            await PrepareAsync(cluster.Leader, client);
        }

        var terms = await GetTermsAsync(cluster);
        var atLeader = new HostileClients(cluster.Leader, cluster.Secret, stop.Token);
        HostileClients[] hostile = [atLeader, new(proxy, secret: null, stop.Token)];
        cluster.Log.Add("== The hostile clients start");
        stop.CancelAfter(Duration);

        // On the thread pool, the hostile clients cannot occupy the few threads that xunit gives a test.
        await Task.Run(() => Task.WhenAll(
        [
            .. targets.Select(wellBehaved.UseAsync),
            .. servers.Select(wellBehaved.ProbeAsync),
            .. hostile.Select(clients => clients.RunAsync(silentCount)),
        ]));

        output.WriteLine(
            $"In {Duration}, hostile clients opened {hostile.Sum(clients => clients.ConnectionCount)} connections "
            + $"and {atLeader.StreamCount} streams, and logged in {hostile.Sum(clients => clients.LoginCount)} times. "
            + $"Well-behaved clients had {wellBehaved.SuccessCount} successes and {wellBehaved.Errors.Count} errors.");
        foreach (var server in servers)
        {
            var evictions = await ReadMetricAsync(server, "client_memory_evictions_total");
            var peakMegabytes = server.ReadPeakResidentBytes() >> 20;
            output.WriteLine($"{server}: peak memory {peakMegabytes} MiB, {evictions} evictions");
        }

        Assert.All(servers, server => Assert.True(server.ReadPeakResidentBytes() is not null, $"{server} has exited."));
        Assert.All(servers, server => Assert.InRange(server.ReadPeakResidentBytes()!.Value, 1, ContainerBytes));
        Assert.Empty(cluster.Log.Find(nameof(Exception))); // Neither for lack of memory, nor for a client's fault.
        Assert.Equal(terms, await GetTermsAsync(cluster));
        Assert.True(wellBehaved.Errors.IsEmpty, string.Join('\n', wellBehaved.Errors.Take(MaxReportedErrors)));

        // Hostile clients that are merely turned away would prove nothing.
        Assert.True(atLeader.StreamCount > 0, "The leader has accepted no tunnel.");
        Assert.All(hostile, clients => Assert.True(clients.LoginCount > 0, "No AUTH shop has succeeded."));
        foreach (var target in targets)
        {
            Assert.True(await ReadMetricAsync(target, "admission_dropped_connections_total") > 0, $"{target}");
        }

        // A proxy passes large requests and replies on as they come, and so need not evict anyone.
        Assert.True(await ReadMetricAsync(cluster.Leader, "client_memory_evictions_total") > 0);
    }
}
