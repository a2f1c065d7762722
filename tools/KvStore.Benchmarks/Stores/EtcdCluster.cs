using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks.Stores;

/// <summary>An etcd cluster. Its members fsync each write before acknowledging it.</summary>
internal sealed class EtcdCluster(string name, int followers) : LocalCluster(name, followers)
{
    private static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false });

    private readonly IPEndPoint[] _peerEndPoints = AllocateEndPoints(followers + 1);

    protected override ServerProcess StartNode(int index, string directory)
    {
        var clientUrl = $"http://{Nodes[index]}";
        var peerUrl = $"http://{_peerEndPoints[index]}";
        string[] command =
        [
            "etcd",
            "--name", $"{index}",
            "--data-dir", "data",
            "--listen-client-urls", clientUrl,
            "--advertise-client-urls", clientUrl,
            "--listen-peer-urls", peerUrl,
            "--initial-advertise-peer-urls", peerUrl,
            "--initial-cluster", string.Join(',', _peerEndPoints.Select((peer, i) => $"{i}=http://{peer}")),

            // These keep etcd from holding spurious elections under full load, and from stopping at its 2 GB quota.
            "--heartbeat-interval", "500",
            "--election-timeout", "5000",
            "--quota-backend-bytes", "-1",
        ];
        return new ServerProcess(directory, command);
    }

    // The benchmark sends its load to the first node. If etcd elected another member, this transfers leadership.
    protected override async Task<bool> IsSynchronizedAsync(CancellationToken cancellationToken)
    {
        var statuses = await Task.WhenAll(Nodes.Select(node => CallAsync(node, "status", new { }, cancellationToken)));
        var memberIds = statuses.Select(status => $"{status.GetProperty("header").GetProperty("member_id")}").ToList();
        var leaderIds = statuses
            .Select(status => status.TryGetProperty("leader", out var leader) ? $"{leader}" : "")
            .Distinct()
            .ToList();
        var leaderIndex = leaderIds.Count == 1 ? memberIds.IndexOf(leaderIds[0]) : -1;
        if (leaderIndex > 0)
        {
            var transfer = new { targetID = memberIds[0] };
            await CallAsync(Nodes[leaderIndex], "transfer-leadership", transfer, cancellationToken);
        }

        var appliedIndexes = statuses.Select(status => $"{status.GetProperty("raftAppliedIndex")}");
        return leaderIndex == 0 && appliedIndexes.Distinct().Count() == 1;
    }

    protected override async Task<string> GetDigestAsync(IPEndPoint node, CancellationToken cancellationToken)
    {
        var response = await CallAsync(node, "hash", new { }, cancellationToken);
        return $"hash {response.GetProperty("hash")}";
    }

    // Called only while polling, where a failed request counts as "not yet".
    private static async Task<JsonElement> CallAsync(
        IPEndPoint node, string method, object body, CancellationToken cancellationToken)
    {
        using var response = await Http.PostAsJsonAsync(
            $"http://{node}/v3/maintenance/{method}", body, cancellationToken);
        return await response.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<JsonElement>(cancellationToken);
    }
}
