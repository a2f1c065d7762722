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

    /// <summary>The number of matches of a search; null without one, or if it was refused.</summary>
    public long? MatchCount { get; init; }

    /// <summary>Why the search was refused, or null.</summary>
    public string? SearchError { get; init; }

    /// <summary>When the view was read.</summary>
    public DateTime LoadedAt { get; } = DateTime.UtcNow;

    /// <summary>Returns whether a node lacks a change to the selected key that the source has.</summary>
    public bool IsStale(ReplicaValue replica) =>
        replica.Value is { Key: var own }
        && (Replicas.FirstOrDefault(other => other.Node == ValueSource)?.Value ?? Value) is { Key: var latest }
        && own?.Etag != latest?.Etag
        && !(own?.Version > latest?.Version);

    /// <summary>Reads everything that a query asks for.</summary>
    /// <param name="list">A view whose keys are those of the query; null to read them.</param>
    /// <exception cref="NodeException">No node is reachable, or the source has failed.</exception>
    public static async Task<DataView> LoadAsync(
        NodeClient nodes,
        ClusterStatus cluster,
        Func<string?, ClusterStatus?> findShard,
        DataQuery query,
        DataView? list,
        CancellationToken cancellationToken)
    {
        var shards = query.Shard is null
            ? null
            : await new ShardClient(nodes).GetShardsAsync(
                FindSource(cluster).Address, query.Key ?? query.Prefix, cancellationToken);
        if (query.Shard is not null && shards?.Shards.Any(shard => shard.Name == query.Shard) != true)
        {
            throw new NodeException($"There is no shard named {query.Shard}.");
        }

        var source = FindSource(await GetShardAsync(query.Shard));
        var client = new DataClient(nodes, query.Database);
        list = (list ?? await ListAsync(client, source, query, cancellationToken)) with { Shards = shards };
        if (query.Key is not { } key)
        {
            return list;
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

        // The value has shrunk, and ends before this page.
        if (!query.ValueCursors.IsEmpty && value.Elements is [] or [{ ValueBase64: [], ValueBytes: > 0 }])
        {
            query = query.WithKey(key);
            value = await client.ReadAsync(valueSource.Address, key, cursor: null, PageSize, cancellationToken);
        }

        return list with { Query = query, Value = value, Replicas = replicas, ValueSource = valueSource };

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
                return new ReplicaValue(node, Value: null, node.IsSilent ? "Not answering" : "Unreachable");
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

    private static async Task<DataView> ListAsync(
        DataClient client, PolledNode source, DataQuery query, CancellationToken cancellationToken)
    {
        var after = query.KeyCursors.FirstOrDefault();
        var keys = await client.ListAsync(source.Address, query.Prefix, after, cancellationToken);
        var view = new DataView(query, source, keys, Value: null, Replicas: []);
        if (query.Index is null)
        {
            return view;
        }

        try
        {
            var offset = PageSize * query.KeyCursors.Count();
            var found = await client.SearchAsync(source.Address, query.Index, query.Search, offset, cancellationToken);
            keys = keys with { Keys = found.Keys, HasMore = found.Keys is not [] && found.Total > offset + PageSize };
            return view with { Keys = keys, MatchCount = found.Total };
        }
        catch (NodeException e) when (!e.IsTransient)
        {
            return view with { Keys = keys with { Keys = [], HasMore = false }, SearchError = e.Message };
        }
    }

    private static PolledNode FindSource(ClusterStatus cluster) => cluster.Leader
        ?? cluster.Nodes.FirstOrDefault(node => !node.IsLearner && node.Status is not null)
        ?? throw new NodeException("No node answers this page.");
}

/// <summary>What one node holds under the selected key, or why that is unknown.</summary>
public sealed record ReplicaValue(PolledNode Node, ValuePage? Value, string? Error);
