using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Microsoft.Extensions.Configuration;

namespace KvStore.Hosting;

/// <summary>
/// Keeps a cluster out of the compute environments in which it could lose acknowledged writes. A node needs a
/// persistent disk that only one instance uses, and a majority must keep running through a deployment.
/// </summary>
internal static class UnsupportedTargets
{
    private const string ManifestSwitch = "KvStore:PublishManifest";

    /// <summary>Makes publishing fail before anything is written if a node would be deployed to such a one.</summary>
    /// <exception cref="DistributedApplicationException">Its message has the reason and the alternative.</exception>
    internal static void ThrowIfTargetIsUnsupported(
        this KvStoreResource cluster, DistributedApplicationModel model, IConfiguration configuration)
    {
        // A resource that is not assigned to an environment is deployed to the application's only one.
        var environments = model.Resources.OfType<IComputeEnvironmentResource>().ToList();
        var nodes = cluster.Shards.SelectMany(shard => shard.AllNodes).Where(node => !node.IsExcludedFromPublish());
        var targets = nodes.SelectMany(node => node.GetComputeEnvironment() is { } own ? [own] : environments);
        foreach (var target in targets)
        {
            if (FindReason(target.GetType()) is { } reason)
            {
                throw Refuse($"'{target.Name}'", reason);
            }
        }

        if (nodes.Any()
            && configuration["Pipeline:Step"] == "publish-manifest"
            && configuration.GetSwitch(ManifestSwitch) != true)
        {
            throw Refuse(
                "a manifest",
                "azd would deploy it to Azure Container Apps, where it could lose acknowledged writes. For another "
                + $"tool, which gives each node its own persistent disk and one instance, set {ManifestSwitch}=true.");
        }

        DistributedApplicationException Refuse(string target, string reason) => new(
            $"The KvStore cluster '{cluster.Name}' cannot be published to {target}. {reason} Install the Helm chart in "
            + "deploy/helm/kvstore of the KvStore repository instead. On Azure, install it on Azure Kubernetes Service "
            + "(AKS), as docs/how-to/azure.md shows. In publish mode, call "
            + $"AddConnectionString(\"{cluster.Name}\") instead of AddKvStore, and set it to the chart's "
            + "primary Service.");
    }

    // The types are matched by name to avoid dependencies on their packages.
    private static string? FindReason(Type type) => type.Name switch
    {
        // Even with claims, the secret's volume could not be shared between machines. The suffix also matches AKS.
        var name when name.EndsWith("KubernetesEnvironmentResource", StringComparison.Ordinal) =>
            "Aspire's Kubernetes manifests would keep its data in emptyDir volumes, and restart all its nodes at once.",
        "RadiusEnvironmentResource" =>
            "Radius runs each node as a Kubernetes Deployment, which would start a second instance of it in an update, "
            + "and restart all nodes at once.",
        "AzureContainerAppEnvironmentResource" =>
            "Azure Container Apps has only temporary disks and file shares, and starts a node's new revision while the "
            + "old one still runs, so the cluster could lose acknowledged writes.",
        "AzureAppServiceEnvironmentResource" =>
            "Azure App Service has only temporary disks and file shares, and can run two instances of a node at once, "
            + "so the cluster could lose acknowledged writes.",
        _ when type.BaseType is { } baseType && FindReason(baseType) is { } inherited => inherited,

        // These include the sandboxes of Container Apps, and the hosted agents of Foundry.
        _ when type.GetInterface("IAzureComputeEnvironmentResource") is not null =>
            "That service does not give each node a persistent disk of its own and exactly one instance, so the "
            + "cluster could lose acknowledged writes.",
        _ => null,
    };
}
