using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>One of the two images that the containers of a cluster run.</summary>
/// <remarks>The folder that the package publishes runs both programs from the node's image.</remarks>
/// <param name="Stage">The stage of the package's Dockerfile.</param>
/// <param name="Program">The name of the assembly that the image starts.</param>
internal sealed record ClusterImage(string Stage, string Program)
{
    /// <summary>The image of the nodes and the primary endpoint.</summary>
    public static readonly ClusterImage Node = new("node", "KvStore.Node");

    /// <summary>The image of the cluster page.</summary>
    public static readonly ClusterImage Web = new("web", "KvStore.Web");

    /// <summary>Returns a resource's image, or null if the resource is not a container of a cluster.</summary>
    /// <remarks>The lookup is by name, because publishing replaces each program with a container resource.</remarks>
    public static ClusterImage? Find(DistributedApplicationModel model, string name)
    {
        var shards = model.Resources.OfType<KvStoreResource>().ToList();
        if (shards.Any(shard => shard.Primary.Name == name || shard.Nodes.Any(node => node.Name == name)))
        {
            return Node;
        }

        return shards.Any(shard => shard.Page.Name == name) ? Web : null;
    }
}
