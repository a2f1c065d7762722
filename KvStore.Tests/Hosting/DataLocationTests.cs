using System.Text.Json.Nodes;

namespace KvStore.Tests.Hosting;

/// <summary>Tests where the nodes keep their data, in run mode and when published, without starting any node.</summary>
public sealed class DataLocationTests : IDisposable
{
    private readonly TemporaryFolder _appHostDirectory = new();

    public void Dispose() => _appHostDirectory.Dispose();

    [Fact]
    public async Task A_volume_is_a_directory_in_the_application_data_and_a_bind_mount_is_next_to_the_AppHost()
    {
        var builder = CreateBuilder();
        var volumes = Path.Combine(
            Environment.GetFolderPath(
                Environment.SpecialFolder.LocalApplicationData, Environment.SpecialFolderOption.Create),
            "kvstore");
        var unnamed = builder.AddKvStore("unnamed").WithDataVolume();

        Assert.Equal(Path.Combine(volumes, VolumeNameGenerator.Generate(unnamed, "data")), await GetPathAsync(unnamed));
        Assert.Equal(Path.Combine(volumes, "shop"), await GetPathAsync(builder.AddKvStore("a").WithDataVolume("shop")));
        Assert.Equal(
            Path.Combine(_appHostDirectory.Path, "shop"),
            await GetPathAsync(builder.AddKvStore("b").WithDataBindMount("shop")));

        async Task<string?> GetPathAsync(IResourceBuilder<KvStoreResource> cluster) =>
            Path.GetDirectoryName((string)(await builder.GetEnvironmentAsync(cluster.Resource.Nodes[0]))["DATA_DIR"]);
    }

    [Theory]
    [InlineData("./other")]
    [InlineData("/var/lib/kvstore")]
    [InlineData(@"C:\kvstore")]
    [InlineData("..")]
    [InlineData("data")]
    public void A_path_that_WithDataVolume_used_to_take_is_refused_and_the_error_names_the_replacement(string path)
    {
        Directory.CreateDirectory(Path.Combine(_appHostDirectory.Path, "data", "leader"));
        var cluster = CreateBuilder().AddKvStore("shop");

        var error = Assert.Throws<ArgumentException>(() => cluster.WithDataVolume(path));

        Assert.Contains($"WithDataBindMount(\"{path}\")", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Read_only_storage_is_refused()
    {
        var cluster = CreateBuilder().AddKvStore("shop");

        Assert.Throws<ArgumentException>("isReadOnly", () => cluster.WithDataVolume(isReadOnly: true));
        Assert.Throws<ArgumentException>("isReadOnly", () => cluster.WithDataBindMount("data", isReadOnly: true));
    }

    [Fact]
    public void A_node_that_has_data_is_started_even_if_the_cluster_is_now_smaller()
    {
        Directory.CreateDirectory(Path.Combine(_appHostDirectory.Path, "data", "follower2"));
        Directory.CreateDirectory(Path.Combine(_appHostDirectory.Path, "data", "follower3.removed-20260101-000000"));
        var builder = CreateBuilder();

        var cluster = builder.AddKvStore("shop").WithFollowers(0).WithDataBindMount("data").Resource;

        Assert.Equal("leader", Assert.Single(cluster.Nodes).Id);
        Assert.Equal(
            ["leader", "follower1", "follower2"],
            builder.Resources.OfType<KvStoreNodeResource>().Select(node => node.Id));
    }

    [Fact]
    public void A_published_node_mounts_the_chosen_storage_whatever_the_order_of_the_calls()
    {
        var builder = CreateBuilder("--operation", "publish");

        builder.AddKvStore("unnamed").WithDataVolume();
        builder.AddKvStore("named").WithFollowers(0).WithDataVolume("shop").WithFollowers(1);
        builder.AddKvStore("bound").WithBackup("backups").WithDataBindMount("data");

        Assert.Equal((ContainerMountType.Volume, "unnamed-follower1-data"), GetMount("unnamed-follower1"));
        Assert.Equal((ContainerMountType.Volume, "shop-leader"), GetMount("named-leader"));
        Assert.Equal((ContainerMountType.Volume, "shop-follower1"), GetMount("named-follower1"));
        Assert.Equal(
            (ContainerMountType.BindMount, Path.Combine(_appHostDirectory.Path, "data")), GetMount("bound-follower1"));

        (ContainerMountType, string?) GetMount(string name)
        {
            var mount = builder.Resources.OfType<ContainerResource>().Single(container => container.Name == name)
                .Annotations.OfType<ContainerMountAnnotation>().Single(candidate => candidate.Target == "/data");
            return (mount.Type, mount.Source);
        }
    }

    [Theory]
    [InlineData(typeof(KubernetesEnvironmentResource), "emptyDir volumes")]
    [InlineData(typeof(AzureKubernetesEnvironmentResource), "emptyDir volumes")]
    [InlineData(typeof(RadiusEnvironmentResource), "Radius runs each node as a Kubernetes Deployment")]
    [InlineData(typeof(AzureContainerAppEnvironmentResource), "Container Apps has only temporary disks")]
    [InlineData(typeof(DerivedEnvironmentResource), "Container Apps has only temporary disks")]
    [InlineData(typeof(AzureAppServiceEnvironmentResource), "App Service has only temporary disks")]
    [InlineData(typeof(AzureSandboxGroupResource), "does not give each node a persistent disk")]
    public async Task Publishing_where_writes_could_be_lost_fails_and_points_to_the_chart(Type target, string reason)
    {
        var builder = CreateBuilder("--operation", "publish", "--output-path", _appHostDirectory.Path);
        builder.AddResource((IResource)Activator.CreateInstance(target, "cloud")!);
        builder.AddKvStore("shop").WithDataVolume();
        await using var app = builder.Build();

        var error = await Assert.ThrowsAsync<DistributedApplicationException>(() => app.StartAsync(TestRun.Token));

        Assert.All(
            ["'shop' cannot be published to 'cloud'", reason, "deploy/helm/kvstore", "(AKS)"],
            text => Assert.Contains(text, error.Message, StringComparison.Ordinal));
        Assert.Empty(Directory.GetFileSystemEntries(_appHostDirectory.Path));
    }

    [Fact]
    public async Task Every_URI_in_the_manifest_encodes_the_password()
    {
        var path = Path.Combine(_appHostDirectory.Path, "manifest.json");
        var builder = CreateBuilder("--operation", "publish", "--step", "publish-manifest", "--output-path", path);
        builder.Configuration["KvStore:PublishManifest"] = "true";
        var cluster = builder.AddKvStore("shop");
        builder.AddContainer("app", "app").WithReference(cluster).WithReference(cluster.AddDatabase("cache"));

        await builder.Build().RunAsync(TestRun.Token);

        var variables = JsonNode.Parse(await File.ReadAllTextAsync(path, TestRun.Token))!["resources"]!["app"]!["env"]!;
        Assert.All(
            ["SHOP_URI", "SHOP_HTTPURI", "CACHE_URI"],
            name => Assert.Contains(":{shop-password-uri-encoded.value}@", $"{variables[name]}"));
    }

    private IDistributedApplicationBuilder CreateBuilder(params string[] arguments)
    {
        // This loads the assembly whose metadata locates the nodes' binaries.
        _ = System.Reflection.Assembly.Load("KvStore.AppHost");
        return DistributedApplication.CreateBuilder(new DistributedApplicationOptions
        {
            Args = ["--KvStore:Isolated=false", .. arguments],
            DisableDashboard = true,
            ProjectDirectory = _appHostDirectory.Path,
        });
    }

    // These have the names of the types in Aspire's packages.
    private interface IAzureComputeEnvironmentResource : IComputeEnvironmentResource;

    private abstract class AzureEnvironment(string name) : Resource(name), IAzureComputeEnvironmentResource;

    private sealed class KubernetesEnvironmentResource(string name) : Resource(name), IComputeEnvironmentResource;

    private sealed class RadiusEnvironmentResource(string name) : Resource(name), IComputeEnvironmentResource;

    private sealed class AzureKubernetesEnvironmentResource(string name) : AzureEnvironment(name);

    private sealed class AzureAppServiceEnvironmentResource(string name) : AzureEnvironment(name);

    private sealed class AzureSandboxGroupResource(string name) : AzureEnvironment(name);

    private class AzureContainerAppEnvironmentResource(string name) : AzureEnvironment(name);

    private sealed class DerivedEnvironmentResource(string name) : AzureContainerAppEnvironmentResource(name);
}
