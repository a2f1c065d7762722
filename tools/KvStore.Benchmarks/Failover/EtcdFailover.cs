using System.Net;
using System.Net.Http.Json;
using System.Text.Json.Nodes;

namespace KvStore.Benchmarks.Failover;

/// <summary>
/// etcd at its defaults. Its clients write to a follower, and soon repeat a write without a reply, because the follower
/// may have forwarded it to the failed leader.
/// </summary>
internal sealed class EtcdFailover(Hosts hosts, bool usesTls) : FailoverStore(usesTls)
{
    private readonly IPEndPoint[] _nodes = hosts.AllocateEndPoints();
    private int _follower;
    private string? _firstLeaderId;

    public override void Start()
    {
        var peerUrls = Array.ConvertAll(hosts.AllocateEndPoints(), GetUrl);
        string[] tls =
        [
            "--cert-file", CertificateFile, "--key-file", KeyFile,
            "--peer-cert-file", CertificateFile, "--peer-key-file", KeyFile, "--peer-trusted-ca-file", CertificateFile,
        ];
        foreach (var (host, node) in _nodes.Index())
        {
            StartProcess(
            [
                .. hosts.On(host, "etcd", "--name", $"{host}", "--data-dir", "data"),
                "--listen-client-urls", GetUrl(node), "--advertise-client-urls", GetUrl(node),
                "--listen-peer-urls", peerUrls[host], "--initial-advertise-peer-urls", peerUrls[host],
                "--initial-cluster", string.Join(',', peerUrls.Select((url, peer) => $"{peer}={url}")),
                .. Tls is null ? [] : tls,
            ]);
        }
    }

    public override int? FindReadyLeader()
    {
        var statuses = Enumerable.Range(0, _nodes.Length).Select(GetStatus).ToList();
        _firstLeaderId = (string?)statuses[0]["leader"];
        var leader = statuses.FindIndex(status => (string?)status["header"]!["member_id"] == _firstLeaderId);
        _follower = (leader + 1) % _nodes.Length;
        return leader >= 0 && statuses.TrueForAll(status => $"{status["leader"]}" == _firstLeaderId) ? leader : null;
    }

    public override bool HasFailedOver() => (string?)GetStatus(_follower)["leader"] is { } id && id != _firstLeaderId;

    public override Func<string, bool> CreateWriter(TimeSpan attemptTimeout) => key =>
    {
        var put = new { key = Encoding.ASCII.GetBytes(key), value = "value"u8.ToArray() };
        return Call(_follower, "kv/put", put, attemptTimeout)["header"] is not null;
    };

    public override IEnumerable<string> ReadKeys()
    {
        var all = new { key = new byte[1], range_end = new byte[1], keys_only = true };
        return Call(_follower, "kv/range", all, RequestTimeout)["kvs"]!.AsArray()
            .Select(pair => Encoding.ASCII.GetString(Convert.FromBase64String($"{pair!["key"]}")));
    }

    private JsonNode GetStatus(int host) => Call(host, "maintenance/status", new { }, RequestTimeout);

    private JsonNode Call(int host, string method, object body, TimeSpan timeout)
    {
        using var deadline = new CancellationTokenSource(timeout);
        using var request = new HttpRequestMessage(HttpMethod.Post, $"{GetUrl(_nodes[host])}/v3/{method}");
        request.Content = JsonContent.Create(body);
        using var response = Http.Send(request, deadline.Token);
        return JsonNode.Parse(response.EnsureSuccessStatusCode().Content.ReadAsStream())!;
    }
}
