using KvStore.Client;

namespace KvStore.Web.Keys;

/// <summary>The immutable result of a <see cref="DataQuery"/>.</summary>
/// <param name="Source">The node that the keys come from: the leader, if there is one.</param>
/// <param name="Value">Null if no key is selected.</param>
/// <param name="Replicas">The start of the selected value on each node, including the learners.</param>
public sealed record DataView(
    DataQuery Query, PolledNode Source, KeyPage Keys, ValuePage? Value, IReadOnlyList<ReplicaValue> Replicas)
{
    private const int PageSize = 50;
    private const int PreviewSize = 3;

    /// <summary>The node that the value comes from, which differs if the key is on another shard.</summary>
    public PolledNode ValueSource { get; init; } = Source;

    /// <summary>All shards, and that of the selected key or else of the prefix; null without shards.</summary>
    public ShardsInfo? Shards { get; init; }

    /// <summary>Returns whether a node lacks a change to the selected key that the source has.</summary>
    public bool IsStale(ReplicaValue replica) =>
        replica.Value is { Key: var own }
        && Replicas.FirstOrDefault(other => other.Node == ValueSource)?.Value is { Key: var latest }
        && own?.Etag != latest?.Etag
        && !(own?.Version > latest?.Version);

    /// <summary>Reads everything that a query asks for.</summary>
    /// <exception cref="NodeException">No node is reachable, or the source has failed.</exception>
    public static async Task<DataView> LoadAsync(
        NodeClient nodes,
        ClusterStatus cluster,
        Func<string?, ClusterStatus?> findShard,
        DataQuery query,
        CancellationToken cancellationToken)
    {
        var shards = query.Shard is null
            ? null
            : await new ShardClient(nodes).GetShardsAsync(
                FindSource(cluster).Address, query.Key ?? query.Prefix, cancellationToken);
        var source = FindSource(await GetShardAsync(query.Shard));
        var client = new DataClient(nodes, query.Database);
        var after = query.KeyCursors.FirstOrDefault();
        var keys = await client.ListAsync(source.Address, query.Prefix, after, cancellationToken);
        if (query.Key is not { } key)
        {
            return new DataView(query, source, keys, Value: null, Replicas: []) { Shards = shards };
        }

        var owner = await GetShardAsync(shards?.KeyShard);
        var valueSource = FindSource(owner);
        var replicas = await Task.WhenAll(owner.Nodes.Select(ReadReplicaAsync));
        var value = Array.Find(replicas, replica => replica.Node == valueSource)?.Value;
        if (value is not { Next: null } || !query.ValueCursors.IsEmpty)
        {
            var cursor = query.ValueCursors.FirstOrDefault();
            value = await client.ReadAsync(valueSource.Address, key, cursor, PageSize, cancellationToken);
        }

        return new DataView(query, source, keys, value, replicas) { ValueSource = valueSource, Shards = shards };

        async Task<ClusterStatus> GetShardAsync(string? name)
        {
            if (shards?.FindOther(name) is not { PeerUrl: var url })
            {
                return cluster;
            }

            if (findShard(name) is { Leader: not null } monitored)
            {
                return monitored;
            }

            // The page may reach only the primary endpoint of another shard.
            var status = await nodes.GetReplicationAsync(url, isLoadBalancer: false, cancellationToken);
            var members = status.Members?.Where(member => member.Id == status.Id) ?? [];
            return new ClusterStatus([.. members.Select(member => new PolledNode(member, url, status))]);
        }

        async Task<ReplicaValue> ReadReplicaAsync(PolledNode node)
        {
            if (node.Status is null)
            {
                return new ReplicaValue(node, Value: null, "Unreachable");
            }

            // The view waits for every preview, so a frozen node must not get the whole timeout of a read.
            using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            timeout.CancelAfter(nodes.StatusTimeout);
            try
            {
                var start = await client.ReadAsync(node.Address, key, cursor: null, PreviewSize, timeout.Token);
                return new ReplicaValue(node, start, Error: null);
            }
            catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
            {
                return new ReplicaValue(node, Value: null, "Not answering");
            }
            catch (NodeException e)
            {
                return new ReplicaValue(node, Value: null, e.Message);
            }
        }
    }

    private static PolledNode FindSource(ClusterStatus cluster) => cluster.Leader
        ?? cluster.Nodes.FirstOrDefault(node => !node.IsLearner && node.Status is not null)
        ?? throw new NodeException("No node is reachable.");
}

/// <summary>What one node holds under the selected key, or why that is unknown.</summary>
public sealed record ReplicaValue(PolledNode Node, ValuePage? Value, string? Error);
