using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Cli.Import;

/// <summary>A master of a Redis Cluster, or the primary endpoint of a shard.</summary>
internal sealed class ClusterMaster(RedisEndpoint endpoint) : IWriteTarget
{
    private readonly bool[] _slots = new bool[HashSlot.Count];

    public RedisEndpoint Endpoint => endpoint;

    public bool HasSlots => true;

    /// <summary>Asks a server for the masters of its cluster. Each gets the credentials of that server.</summary>
    /// <returns>Null if the server is not in cluster mode.</returns>
    /// <exception cref="IOException">The server is unreachable, or some slots have no master.</exception>
    public static List<ClusterMaster>? FindAll(RedisEndpoint server)
    {
        using var client = new RespClient(server);
        var reply = client.Execute("CLUSTER", "SLOTS");
        if (reply.Items is not { } ranges)
        {
            // One master must not pass for the whole cluster.
            return client.Execute("INFO", "cluster").ToText().Contains("cluster_enabled:1", StringComparison.Ordinal)
                ? throw new IOException($"{server} is part of a cluster, but rejected CLUSTER SLOTS: {reply.ToText()}")
                : null;
        }

        var masters = new Dictionary<string, ClusterMaster>();
        foreach (var range in ranges.Select(range => range.Items!))
        {
            // A master that does not know its own address is on the host that was asked.
            var node = range[2].Items!;
            var host = node[0].Kind == ReplyKind.Bulk && node[0].ToText() is { Length: > 1 } name ? name : server.Host;
            var address = server.WithHost(host, (int)node[1].Number);
            masters.TryAdd($"{address}", new ClusterMaster(address));
            masters[$"{address}"]._slots.AsSpan((int)range[0].Number..((int)range[1].Number + 1)).Fill(true);
        }

        var slotCount = masters.Values.Sum(master => master._slots.AsSpan().Count(true));
        return slotCount == HashSlot.Count
            ? [.. masters.Values]
            : throw new IOException($"The cluster of {server} serves only {slotCount} of {HashSlot.Count} slots.");
    }

    public bool Owns(ReadOnlySpan<byte> key) => _slots[HashSlot.Of(key)];

    public RespClient ConnectToLeader() => new(endpoint);

    public override string ToString() => endpoint.ToString();
}
