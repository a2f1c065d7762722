using Aspire.Hosting.ApplicationModel;
using KvStore.Hosting;

namespace Aspire.Hosting;

/// <summary>Configures the backups of a KvStore cluster.</summary>
public static class KvStoreBackupExtensions
{
    internal const string UrlSetting = "BACKUP_URL";
    internal const string AzureConnectionSetting = "AZURE_STORAGE_CONNECTION_STRING";

    /// <summary>Enables scheduled snapshots and continuous archiving of the log, for point-in-time restore.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="url">
    /// <c>s3://bucket/prefix</c>, <c>azblob://container/prefix</c>, or a directory relative to the AppHost's directory.
    /// For a directory, a published cluster uses a volume that all nodes share.
    /// </param>
    /// <remarks>
    /// For S3, the nodes read the standard <c>AWS_*</c> variables, and for Azure
    /// <c>AZURE_STORAGE_CONNECTION_STRING</c>. Set them on the cluster with <c>WithEnvironment</c>.
    /// In a test, the backups go to a temporary directory instead, unless <c>KvStore:Isolated</c> is false.
    /// </remarks>
    /// <exception cref="ArgumentException"><paramref name="url"/> is empty.</exception>
    [AspireExportIgnore(Reason = "Other languages call the overload that takes a string or a parameter.")]
    public static IResourceBuilder<KvStoreResource> WithBackup(
        this IResourceBuilder<KvStoreResource> cluster, string url)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(url);
        var isDirectory = IsPath(url) || url.StartsWith("file:", StringComparison.OrdinalIgnoreCase);
        return isDirectory && cluster.ApplicationBuilder.ExecutionContext.IsPublishMode
            ? cluster.WithBackupVolume().WithEnvironment(UrlSetting, ClusterResourceExtensions.ContainerBackupDirectory)
            : cluster.WithEnvironment(UrlSetting, Resolve(cluster, url));
    }

    /// <summary>Enables backups to a location that is chosen when the application is started or deployed.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="url">
    /// A parameter whose value is <c>s3://bucket/prefix</c>, <c>azblob://container/prefix</c>, or a directory relative
    /// to the AppHost's directory. An optional parameter without a value means no backups. In a published cluster,
    /// <c>/backups</c> is a volume that all nodes share.
    /// </param>
    [AspireExportIgnore(Reason = "Other languages call the overload that takes a string or a parameter.")]
    public static IResourceBuilder<KvStoreResource> WithBackup(
        this IResourceBuilder<KvStoreResource> cluster, IResourceBuilder<ParameterResource> url)
    {
        if (cluster.ApplicationBuilder.ExecutionContext.IsPublishMode)
        {
            return cluster.WithBackupVolume().WithEnvironment(UrlSetting, url);
        }

        return cluster.WithEnvironment(async context =>
        {
            var value = await url.Resource.GetValueAsync(context.CancellationToken);
            context.EnvironmentVariables[UrlSetting] = string.IsNullOrWhiteSpace(value) ? "" : Resolve(cluster, value);
        });
    }

    /// <summary>Enables backups to Azure Blob Storage or to its emulator, for point-in-time restore.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="storage">
    /// A blob container from <c>AddBlobContainer</c>, or any resource with the connection string of a storage account,
    /// such as one from <c>AddBlobs</c> or <c>AddConnectionString</c>.
    /// </param>
    /// <param name="container">The name of an existing container; null if the resource is one.</param>
    /// <param name="prefix">The folder in the container. The default is the cluster's name.</param>
    /// <remarks>
    /// The nodes serve clients while the storage is down, and archive those writes later. In a test, the backups go to
    /// a temporary directory instead, unless <c>KvStore:Isolated</c> is false.
    /// </remarks>
    /// <exception cref="ArgumentException">Both or neither of the two name a container.</exception>
    [AspireExport("withBlobBackup")]
    public static IResourceBuilder<KvStoreResource> WithBackup(
        this IResourceBuilder<KvStoreResource> cluster,
        IResourceBuilder<IResourceWithConnectionString> storage,
        string? container = null,
        string? prefix = null)
    {
        var own = storage.Resource.GetConnectionProperties().LastOrDefault(item => item.Key == "BlobContainerName");
        if (own.Value is null == string.IsNullOrWhiteSpace(container))
        {
            throw new ArgumentException(
                own.Value is null
                    ? $"'{storage.Resource.Name}' is not a blob container, so name one: WithBackup(storage, \"name\")."
                    : $"'{storage.Resource.Name}' is a blob container, so do not name another.",
                nameof(container));
        }

        var containerName = own.Value ?? ReferenceExpression.Create($"{container}");
        var url = ReferenceExpression.Create($"azblob://{containerName}/{prefix ?? cluster.Resource.Name}");
        return cluster.WithEnvironment(AzureConnectionSetting, storage).WithEnvironment(UrlSetting, url);
    }

    /// <summary>Enables scheduled snapshots and continuous archiving of the log, for point-in-time restore.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="url">
    /// <c>s3://bucket/prefix</c>, <c>azblob://container/prefix</c>, a directory relative to the AppHost's directory, or
    /// a parameter with one of them.
    /// </param>
    [AspireExport("withBackup")]
    internal static IResourceBuilder<KvStoreResource> WithBackupUrlOrParameter(
        this IResourceBuilder<KvStoreResource> cluster,
        [AspireUnion(typeof(string), typeof(IResourceBuilder<ParameterResource>))] object url) =>
        url switch
        {
            string text => cluster.WithBackup(text),
            IResourceBuilder<ParameterResource> parameter => cluster.WithBackup(parameter),
            _ => throw new ArgumentException("The backup location must be a string or a parameter.", nameof(url)),
        };

    // A mistyped URL such as s3:/bucket is not a path: it reaches the nodes, which explain the mistake.
    private static bool IsPath(string url) => Path.IsPathRooted(url) || !url.Contains(':', StringComparison.Ordinal);

    // The nodes' working directory is inside the package.
    private static string Resolve(IResourceBuilder<KvStoreResource> cluster, string url) =>
        IsPath(url) ? cluster.GetHostPath(url) : url;
}
