using Aspire.Hosting.ApplicationModel;
using KvStore.Hosting;

namespace Aspire.Hosting;

/// <summary>Divides the keys of a KvStore cluster among several leaders.</summary>
public static class KvStoreShardExtensions
{
    private const int MaxShards = 16;

    /// <summary>Runs several shards, each with its own leader, followers and primary endpoint.</summary>
    /// <param name="cluster">The cluster. It becomes the first shard, and its settings apply to all.</param>
    /// <param name="count">
    /// The number of shards, from 2 to 16. If persisted data has another, the AppHost moves the slots while they serve.
    /// </param>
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
        root.ShardCount = count;
        cluster.UpdateShards();
        if (cluster.ApplicationBuilder.ExecutionContext.IsRunMode)
        {
            cluster.ApplicationBuilder.AddBackgroundService(services => new ShardResizer(root, services));
        }

        return cluster.WithEnvironment(context => context.EnvironmentVariables["SHARDS"] = ListShards(root));
    }

    /// <summary>Adds the shards that are asked for, and those that have data from a run with more.</summary>
    internal static IResourceBuilder<KvStoreResource> UpdateShards(this IResourceBuilder<KvStoreResource> cluster)
    {
        var root = cluster.Resource;
        foreach (var number in Enumerable.Range(2, root.ShardName is null ? 0 : MaxShards - 1))
        {
            var name = $"shard{number}";
            var isSurplus = number > root.ShardCount;
            var hasData = cluster.ApplicationBuilder.ExecutionContext.IsRunMode
                && Directory.Exists(Path.Combine(root.DataPath, name));
            if (root.Shards.Any(shard => shard.ShardName == name) || (isSurplus && !hasData))
            {
                continue;
            }

            var shard = new KvStoreResource($"{root.Prefix}{name}", $"{root.Prefix}{name}-", root)
            {
                ShardName = name,
                SecretParameter = root.SecretParameter,
            };
            root.Shards = [.. root.Shards, shard];
            cluster.ApplicationBuilder.AddCluster(shard).WithParentRelationship(cluster).ExcludeFromManifest();
            cluster.WithHealthCheck(ClusterResourceExtensions.GetHealthCheckName(shard));
        }

        return cluster;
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
