using System.Text.RegularExpressions;
using Aspire.Hosting.ApplicationModel;
using KvStore.Client;
using KvStore.Hosting;

namespace Aspire.Hosting;

/// <summary>Configures where a KvStore cluster keeps its data.</summary>
public static partial class KvStoreDataExtensions
{
    /// <summary>Persists the data between runs, in a named volume.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="name">The volume's name. The default is derived from the application and resource names.</param>
    /// <param name="isReadOnly">Must be false, because a node writes to its store even to hold an election.</param>
    /// <remarks>
    /// In run mode the volume is the directory <c>kvstore/{name}</c> in the user's local application data. A published
    /// cluster has one volume per node: <c>{name}-{node ID}</c>, or <c>{node's resource name}-data</c> by default.
    /// A test gets temporary data all the same, unless <c>KvStore:Isolated</c> is false.
    /// </remarks>
    /// <exception cref="ArgumentException">
    /// <paramref name="name"/> is a path, or names a directory next to the AppHost that contains a cluster's data.
    /// </exception>
    [AspireExport]
    public static IResourceBuilder<KvStoreResource> WithDataVolume(
        this IResourceBuilder<KvStoreResource> cluster, string? name = null, bool isReadOnly = false)
    {
        ThrowIfReadOnly(isReadOnly);
        if (name is not null)
        {
            ThrowIfPath(name, cluster.ApplicationBuilder.AppHostDirectory);
        }

        var applicationData = Environment.GetFolderPath(
            Environment.SpecialFolder.LocalApplicationData, Environment.SpecialFolderOption.Create);
        var path = Path.Combine(applicationData, "kvstore", name ?? VolumeNameGenerator.Generate(cluster, "data"));
        return cluster.WithData(path, node => CreateVolumeMount(node, name));
    }

    /// <summary>Persists the data between runs, in a directory of the host with one subdirectory per node.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="source">The directory. A relative path starts at the AppHost's directory.</param>
    /// <param name="isReadOnly">Must be false, because a node writes to its store even to hold an election.</param>
    /// <remarks>
    /// The containers of a published cluster run as user 1654, who needs write access to it. A test gets temporary
    /// data all the same, unless <c>KvStore:Isolated</c> is false.
    /// </remarks>
    /// <exception cref="ArgumentException"><paramref name="source"/> is empty.</exception>
    [AspireExport]
    public static IResourceBuilder<KvStoreResource> WithDataBindMount(
        this IResourceBuilder<KvStoreResource> cluster, string source, bool isReadOnly = false)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(source);
        ThrowIfReadOnly(isReadOnly);
        var path = cluster.GetHostPath(source);
        return cluster.WithData(path, _ => CreateMount(path, ContainerMountType.BindMount));
    }

    /// <summary>Returns the full form of a path that starts at <c>~</c> or at the AppHost's directory.</summary>
    internal static string GetHostPath(this IResourceBuilder<KvStoreResource> cluster, string path) => Path.GetFullPath(
        ValueParser.ParsePath(path) ?? throw new DistributedApplicationException(
            $"The path '{path}' starts with something that only a shell expands. Write it out, or start it with ~/."),
        cluster.ApplicationBuilder.AppHostDirectory);

    /// <summary>Creates the mount of a node's own volume. The nodes may be deployed to different hosts.</summary>
    internal static ContainerMountAnnotation CreateVolumeMount(KvStoreNodeResource node, string? name) =>
        CreateMount(name is null ? $"{node.Name}-data" : $"{name}-{node.QualifiedId}", ContainerMountType.Volume);

    private static ContainerMountAnnotation CreateMount(string source, ContainerMountType type) =>
        new(source, ClusterResourceExtensions.ContainerDataDirectory, type, isReadOnly: false);

    private static IResourceBuilder<KvStoreResource> WithData(
        this IResourceBuilder<KvStoreResource> cluster,
        string path,
        Func<KvStoreNodeResource, ContainerMountAnnotation> createMount)
    {
        if (cluster.Resource.IsIsolated)
        {
            return cluster;
        }

        cluster.Resource.IsDataTemporary = false;
        cluster.Resource.DataPath = path;
        cluster.Resource.CreateDataMount = createMount;
        return cluster.UpdateShards().UpdateNodes();
    }

    private static void ThrowIfReadOnly(bool isReadOnly)
    {
        if (isReadOnly)
        {
            throw new ArgumentException(
                "KvStore cannot run on read-only storage, because its nodes write their votes and their log there.",
                nameof(isReadOnly));
        }
    }

    // A path such as "data" is also a valid name, which would silently start a new cluster.
    private static void ThrowIfPath(string name, string appHostDirectory)
    {
        var replacement = $"WithDataBindMount(\"{name}\")";
        if (!VolumeNameRegex().IsMatch(name))
        {
            throw new ArgumentException(
                $"WithDataVolume takes a name of letters, digits, '_', '.' and '-', and '{name}' is not one. "
                + $"To keep the data in a directory, call {replacement} instead.",
                nameof(name));
        }

        var directory = Path.Combine(appHostDirectory, name);
        if (Directory.Exists(Path.Combine(directory, KvStoreNodeResource.GetId(0))))
        {
            throw new ArgumentException(
                $"WithDataVolume now takes a volume's name instead of a path, and '{directory}' contains a cluster's "
                + $"data. To keep using that data, call {replacement} instead. To use a volume, choose another name.",
                nameof(name));
        }
    }

    [GeneratedRegex(@"^[a-zA-Z0-9][a-zA-Z0-9_.-]*\z")]
    private static partial Regex VolumeNameRegex();
}
