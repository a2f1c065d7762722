using System.Net;
using KvStore.Analysis.Common;
using KvStore.Client;

namespace KvStore.Benchmarks.Failover;

/// <summary>KvStore at its defaults. Its clients use the primary endpoint, and wait for their replies.</summary>
internal sealed class KvStoreFailover(Hosts hosts, bool usesTls, string buildDirectory) : FailoverStore(usesTls)
{
    private readonly IPEndPoint[] _nodes = hosts.AllocateEndPoints();
    private readonly IPEndPoint _proxyHttp = LocalCluster.AllocateEndPoints(1)[0];
    private readonly IPEndPoint _proxyRedis = LocalCluster.AllocateEndPoints(1)[0];

    public override void Start()
    {
        var program = Path.Combine(buildDirectory, KvStoreCluster.NodeAssembly);
        List<(string, string)> common =
        [
            ("NODES", string.Join(',', _nodes.Select((node, host) => $"node{host}={GetUrl(node)}"))),
            ("CLUSTER_SECRET", $"{Guid.NewGuid()}"),
            ("PROTECTED_MODE", "false"), // The hosts can be network namespaces.
        ];
        if (Tls is not null)
        {
            common.AddRange(
                ("TLS_CERT_FILE", CertificateFile), ("TLS_KEY_FILE", KeyFile), ("TLS_CA_CERT_FILE", CertificateFile));
        }

        foreach (var (host, redis) in hosts.AllocateEndPoints().Index())
        {
            StartProcess(
                hosts.On(host, "dotnet", program),
                [("NODE_ID", $"node{host}"), ("DATA_DIR", GetPath($"data{host}")), .. Configure(_nodes[host], redis)]);
        }

        StartProcess(["dotnet", program, "proxy"], Configure(_proxyHttp, _proxyRedis));

        (string, string)[] Configure(IPEndPoint http, IPEndPoint redis) =>
            [("ASPNETCORE_URLS", GetUrl(http)), ("REDIS_PORT", $"{redis.Port}"), .. common];
    }

    public override int? FindReadyLeader() => GetStatus() is { Id: "node0", Followers: { } followers }
        && followers.All(follower => follower is { State: "healthy", LagEntries: 0 })
            ? 0
            : null;

    public override bool HasFailedOver() => GetStatus().Id != "node0";

    public override Func<string, bool> CreateWriter(TimeSpan attemptTimeout)
    {
        var connection = Connect(_proxyRedis, RequestTimeout);
        return key => connection.Execute("SET", key, "value") is ["+OK"];
    }

    public override IEnumerable<string> ReadKeys() => Connect(_proxyRedis, RequestTimeout).Execute("KEYS", "*");

    public override IEnumerable<(string Name, double Ms)> ReadSteps() =>
        GetStatus().LastFailover?.Steps.Select(step => (step.Name, step.Seconds * 1_000)) ?? [];

    private ReplicationInfo GetStatus() => new NodeClient(Http)
        .GetReplicationAsync(new Uri(GetUrl(_proxyHttp)), isLoadBalancer: false, default).GetAwaiter().GetResult();
}
