using Aspire.Hosting.ApplicationModel;
using KvStore.Hosting;

namespace Aspire.Hosting;

/// <summary>Divides the keys of a KvStore cluster among several leaders.</summary>
public static class KvStoreShardExtensions
{
    private const int MaxShards = 16;

    /// <summary>Runs several shards, each with its own leader, followers and primary endpoint.</summary>
    /// <param name="cluster">The cluster. It becomes the first shard, and its settings apply to all.</param>
    /// <param name="count">The number of shards, from 2 to 16. Persisted data keeps the number that it had.</param>
    /// <remarks>
    /// Clients must speak the Redis Cluster protocol, as <c>AddRedisClient</c>'s does. The keys of one command,
    /// transaction or script must then have the same hash tag, such as <c>{user1}</c>. In run mode, clients are
    /// redirected to <c>localhost</c>, so they must be projects or executables rather than containers.
    /// </remarks>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="count"/> is out of range.</exception>
    /// <exception cref="InvalidOperationException">The cluster already has shards.</exception>
    [AspireExport]
    public static IResourceBuilder<KvStoreResource> WithShards(
        this IResourceBuilder<KvStoreResource> cluster, int count)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(count, 2);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, MaxShards);
        var root = cluster.Resource;
        if (root.ShardName is not null)
        {
            throw new InvalidOperationException($"'{root.Name}' already has shards. Call WithShards only once.");
        }

        root.ShardName = "shard1";
        foreach (var name in Enumerable.Range(2, count - 1).Select(number => $"shard{number}"))
        {
            var shard = new KvStoreResource($"{root.Prefix}{name}", $"{root.Prefix}{name}-", root)
            {
                ShardName = name,
                SecretParameter = root.SecretParameter,
            };
            root.Shards = [.. root.Shards, shard];
            cluster.ApplicationBuilder.AddCluster(shard).WithParentRelationship(cluster).ExcludeFromManifest();
            cluster.WithHealthCheck(ClusterResourceExtensions.GetHealthCheckName(shard));
        }

        return cluster.WithEnvironment(context => context.EnvironmentVariables["SHARDS"] = ListShards(root));
    }

    private static ReferenceExpression ListShards(KvStoreResource cluster)
    {
        var list = new ReferenceExpressionBuilder();
        foreach (var shard in cluster.Shards)
        {
            list.AppendLiteral($"{(shard.IsRoot ? "" : ",")}{shard.ShardName}=");
            list.Append($"{shard.PrimaryEndpoint.Property(EndpointProperty.HostAndPort)} ");
            list.Append($"{shard.HttpEndpoint.Property(EndpointProperty.Url)}");
        }

        return list.Build();
    }
}
