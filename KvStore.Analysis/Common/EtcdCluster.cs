using System.Net;
using System.Text.Json;

namespace KvStore.Analysis.Common;

/// <summary>etcd, whose members fsync a write before they confirm it.</summary>
internal sealed class EtcdCluster(string name, int followers) : LocalCluster(name, followers)
{
    private readonly IPEndPoint[] _peers = TakePorts(followers + 1);

    protected override ServerProcess StartNode(int number, string folder) => new(
        folder,
        [
            "etcd", "--name", $"{number}", "--data-dir", "data",
            "--listen-client-urls", $"http://{Nodes[number]}", "--advertise-client-urls", $"http://{Nodes[number]}",
            "--listen-peer-urls",
            $"http://{_peers[number]}",
            "--initial-advertise-peer-urls",
            $"http://{_peers[number]}",
            "--initial-cluster", string.Join(',', _peers.Select((peer, i) => $"{i}=http://{peer}")),
            // Under full load it neither elects anew, nor stops at 2 GB.
            "--heartbeat-interval", "500", "--election-timeout", "5000", "--quota-backend-bytes", "-1",
        ]);

    protected override async Task<bool> IsInStepAsync(CancellationToken cancellationToken)
    {
        var states = await Task.WhenAll(Nodes.Select(node => AskAsync(node, "status", new { }, cancellationToken)));
        var ids = states.Select(state => $"{state.GetProperty("header").GetProperty("member_id")}").ToList();
        var leaders = states
            .Select(state => state.TryGetProperty("leader", out var leader) ? $"{leader}" : "")
            .Distinct()
            .ToList();
        if (leaders.Count == 1 && ids.IndexOf(leaders[0]) is > 0 and var elected)
        {
            await AskAsync(Nodes[elected], "transfer-leadership", new { targetID = ids[0] }, cancellationToken);
        }

        var applied = states.Select(state => $"{state.GetProperty("raftAppliedIndex")}");
        return leaders.Count == 1 && leaders[0] == ids[0] && applied.Distinct().Count() == 1;
    }

    protected override async Task<string> DigestAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        $"hash {(await AskAsync(node, "hash", new { }, cancellationToken)).GetProperty("hash")}";

    private static Task<JsonElement> AskAsync(
        IPEndPoint node, string what, object body, CancellationToken cancellationToken) =>
        NodeApi.AskAsync($"http://{node}/v3/maintenance/{what}", body, cancellationToken);
}
