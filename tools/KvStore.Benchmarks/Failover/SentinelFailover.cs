using System.Net;
using KvStore.Benchmarks.Stores;

namespace KvStore.Benchmarks.Failover;

/// <summary>
/// Redis with an fsync for every write, and a sentinel on every host. Its clients write to the primary that a sentinel
/// has last named, and do not wait for replicas.
/// </summary>
internal sealed class SentinelFailover(Hosts hosts, bool usesTls) : FailoverStore(usesTls)
{
    private readonly IPEndPoint[] _nodes = hosts.AllocateEndPoints();
    private RespConnection[] _sentinels = [];
    private volatile int _primary;

    public override void Start()
    {
        var primary = $"{_nodes[0].Address} {_nodes[0].Port}";
        foreach (var (host, node) in _nodes.Index())
        {
            var settings = $"save \"\"\n{(host > 0 ? $"replicaof {primary}" : "")}";
            StartServer(host, node, settings, RedisReplicationGroup.DurableOptions);
        }

        // A sentinel would take 10 s to find the replicas, and 6 minutes to try again after a split vote.
        var replicas = _nodes.Skip(1).Select(node => $"sentinel known-replica main {node.Address} {node.Port}");
        var monitoring = $"""
            sentinel monitor main {primary} {(hosts.Count / 2) + 1}
            sentinel down-after-milliseconds main 1000
            sentinel failover-timeout main 5000
            {string.Join('\n', replicas)}
            """;
        var sentinels = hosts.AllocateEndPoints();
        foreach (var (host, sentinel) in sentinels.Index())
        {
            StartServer(host, sentinel, monitoring, ["--sentinel"]);
        }

        _sentinels = Array.ConvertAll(sentinels, sentinel => Connect(sentinel, RequestTimeout));
    }

    public override int? FindReadyLeader() => Array.TrueForAll(_sentinels, sentinel =>
        sentinel.Execute("SENTINEL", "SENTINELS", "main").Count(text => text == "sentinel") == hosts.Count - 1
        && sentinel.Execute("SENTINEL", "REPLICAS", "main").Count(text => text == "ok") == hosts.Count - 1)
            ? 0
            : null;

    public override bool HasFailedOver()
    {
        var port = _sentinels[^1].Execute("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")[1];
        _primary = Array.FindIndex(_nodes, node => $"{node.Port}" == port);
        return _primary != 0;
    }

    public override Func<string, bool> CreateWriter(TimeSpan attemptTimeout)
    {
        var connections = Array.ConvertAll(_nodes, node => Connect(node, attemptTimeout));
        return key => connections[_primary].Execute("SET", key, "value") is ["+OK"];
    }

    public override IEnumerable<string> ReadKeys() => Connect(_nodes[_primary], RequestTimeout).Execute("KEYS", "*");

    private void StartServer(int host, IPEndPoint endPoint, string settings, IEnumerable<string> options)
    {
        var listener = Tls is null ? $"port {endPoint.Port}" : $"""
            port 0
            tls-port {endPoint.Port}
            tls-cert-file "{CertificateFile}"
            tls-key-file "{KeyFile}"
            tls-ca-cert-file "{CertificateFile}"
            tls-auth-clients no
            tls-replication yes
            """;
        var file = GetPath($"{endPoint.Port}.conf");
        File.WriteAllText(file, $"bind {endPoint.Address}\nprotected-mode no\n{listener}\n{settings}\n");
        StartProcess(hosts.On(host, ["redis-server", file, .. options]));
    }
}
