using KvStore.Hosting;

namespace KvStore.Tests.Hosting;

/// <summary>Tests what <c>WithBackup</c> gives the nodes for a resource with a connection string.</summary>
public sealed class AzureBackupTests
{
    private const string ConnectionSetting = "AZURE_STORAGE_CONNECTION_STRING";
    private const string ConnectionString = "Endpoint=https://shop.blob.example/;ContainerName=vault";

    private readonly IDistributedApplicationBuilder _builder = CreateBuilder();

    [Theory]
    [InlineData(null, "azblob://vault/shop")]
    [InlineData("staging/shop", "azblob://vault/staging/shop")]
    public async Task By_default_a_cluster_gets_a_folder_in_the_container(string? prefix, string url)
    {
        var storage = _builder.AddResource(new BlobContainerResource("backups"));

        var cluster = _builder.AddKvStore("shop").WithBackup(storage, prefix: prefix).Resource;

        var variables = await _builder.GetEnvironmentAsync(cluster.Nodes[^1]);
        Assert.Equal(url, await ResolveAsync("BACKUP_URL"));
        Assert.Equal(ConnectionString, await ResolveAsync(ConnectionSetting));
        Assert.DoesNotContain(ConnectionSetting, await _builder.GetEnvironmentAsync(cluster.Page));

        ValueTask<string?> ResolveAsync(string name) => ((IValueProvider)variables[name]).GetValueAsync(TestRun.Token);
    }

    [Fact]
    public void A_resource_that_is_not_a_container_needs_the_name_of_one()
    {
        var storage = _builder.AddConnectionString("blobs");

        var error = Assert.Throws<ArgumentException>(() => _builder.AddKvStore("shop").WithBackup(storage));

        Assert.Contains("'blobs' is not a blob container", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_container_takes_no_other_name()
    {
        var storage = _builder.AddResource(new BlobContainerResource("backups"));

        Assert.Throws<ArgumentException>(() => _builder.AddKvStore("shop").WithBackup(storage, "other"));
    }

    [Fact]
    public async Task The_cluster_of_a_test_does_not_use_the_storage_account()
    {
        var cluster = _builder.AddKvStore("shop").WithBackup(_builder.AddConnectionString("blobs"), "vault").Resource;

        TestIsolation.RedirectFiles(cluster);

        var variables = await _builder.GetEnvironmentAsync(cluster.Nodes[0]);
        Assert.Equal(Path.Combine(cluster.DataPath, "backups"), variables["BACKUP_URL"]);
        Assert.DoesNotContain(ConnectionSetting, variables);
    }

    private static IDistributedApplicationBuilder CreateBuilder()
    {
        // This loads the assembly whose metadata locates the nodes' binaries.
        _ = System.Reflection.Assembly.Load("KvStore.AppHost");
        return DistributedApplication.CreateBuilder(new DistributedApplicationOptions { DisableDashboard = true });
    }

    // Has the connection string and the property of AzureBlobStorageContainerResource in Aspire.Hosting.Azure.Storage.
    private sealed class BlobContainerResource(string name) : Resource(name), IResourceWithConnectionString
    {
        public ReferenceExpression ConnectionStringExpression => ReferenceExpression.Create($"{ConnectionString}");

        public IEnumerable<KeyValuePair<string, ReferenceExpression>> GetConnectionProperties() =>
            [new("BlobContainerName", ReferenceExpression.Create($"vault"))];
    }
}
