using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>
/// Keeps a cluster out of the chart that Aspire's Kubernetes publisher generates. That chart has <c>emptyDir</c>
/// volumes by default. Even with claims, it would restart all nodes at once, and could not share the secret's volume
/// between machines.
/// </summary>
internal static class KubernetesPublisherExtensions
{
    /// <summary>Makes publishing fail before anything is written if a node would be deployed to Kubernetes.</summary>
    internal static void ThrowIfDeployedToKubernetes(this KvStoreResource cluster, DistributedApplicationModel model)
    {
        // A resource that is not assigned to an environment is deployed to the application's only one.
        var environments = model.Resources.OfType<IComputeEnvironmentResource>().ToList();
        var kubernetes = cluster.Shards.SelectMany(shard => shard.Nodes)
            .Where(node => !node.IsExcludedFromPublish())
            .SelectMany(node => node.GetComputeEnvironment() is { } assigned ? [assigned] : environments)
            .FirstOrDefault(IsKubernetes);
        if (kubernetes is not null)
        {
            throw new DistributedApplicationException(
                $"The KvStore cluster '{cluster.Name}' cannot be published to the Kubernetes environment "
                + $"'{kubernetes.Name}': Aspire's manifests would keep its data in emptyDir volumes, and restart all "
                + "its nodes at once. Install the Helm chart in deploy/helm/kvstore of the KvStore repository. In "
                + $"publish mode, call AddConnectionString(\"{cluster.Name}\") instead of AddKvStore, and set it to "
                + "the chart's primary Service.");
        }
    }

    // The type is matched by name to avoid a dependency on its package. The suffix also matches the type for AKS.
    private static bool IsKubernetes(IComputeEnvironmentResource environment) =>
        environment.GetType().Name.EndsWith("KubernetesEnvironmentResource", StringComparison.Ordinal);
}
