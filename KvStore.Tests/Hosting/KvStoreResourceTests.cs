namespace KvStore.Tests.Hosting;

/// <summary>Tests the application model that <c>AddKvStore</c> builds, without starting any node.</summary>
public sealed class KvStoreResourceTests
{
    [Fact]
    public async Task The_last_WithFollowers_call_wins_and_the_connection_properties_name_the_primary_endpoint()
    {
        await using var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>();

        var cluster = builder.AddKvStore("shop").WithFollowers(1).WithFollowers(3).WithFollowers(2).Resource;

        string[] expectedNames = ["shop-leader", "shop-follower1", "shop-follower2"];
        var nodes = builder.Resources.OfType<KvStoreNodeResource>().Where(node => node.Cluster == cluster);
        Assert.Equal(expectedNames, nodes.Select(node => node.Name));

        const string Host = "{shop-primary.bindings.redis.host}";
        const string Port = "{shop-primary.bindings.redis.port}";
        Assert.StartsWith(
            $"{Host}:{Port},password={{shop-password.value}}",
            cluster.ConnectionStringExpression.ValueExpression,
            StringComparison.Ordinal);

        var properties = ((IResourceWithConnectionString)cluster).GetConnectionProperties()
            .ToDictionary(property => property.Key, property => property.Value.ValueExpression);
        Assert.Equal(["Host", "Port", "Password", "Uri", "HttpUri"], properties.Keys);
        Assert.Equal((Host, Port), (properties["Host"], properties["Port"]));
        Assert.EndsWith($"@{Host}:{Port}", properties["Uri"], StringComparison.Ordinal);
        Assert.Matches(
            "^{shop-primary.bindings.http.scheme}://default:{shop-password.*}@{shop-primary.bindings.http.host}:",
            properties["HttpUri"]);
    }

    [Fact]
    public async Task A_write_quorum_larger_than_the_follower_count_fails_at_startup()
    {
        await using var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>();
        builder.AddKvStore("shop").WithWriteQuorum(4).WithFollowers(3);
        await using var app = await builder.BuildAsync();

        var error = await Assert.ThrowsAsync<AggregateException>(() => app.StartAsync());

        Assert.Equal(
            "WithWriteQuorum(4) exceeds the number of followers in 'shop', which is 3.",
            Assert.Single(error.InnerExceptions).Message);
    }

    [Theory]
    [InlineData("s3://bucket/shop", false)]
    [InlineData("backups", true)]
    public async Task WithBackup_resolves_a_directory_against_the_AppHost(string url, bool isDirectory)
    {
        await using var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>();
        var expected = isDirectory ? Path.Combine(builder.AppHostDirectory, url) : url;
        IResourceBuilder<KvStoreResource>[] clusters =
        [
            builder.AddKvStore("literal").WithBackup(url),
            builder.AddKvStore("parameter").WithBackup(builder.AddParameter("url", url)),
        ];

        foreach (var cluster in clusters)
        {
            var context = new EnvironmentCallbackContext(builder.ExecutionContext);
            await cluster.Resource.Annotations.OfType<EnvironmentCallbackAnnotation>().Last().Callback(context);
            Assert.Equal(expected, context.EnvironmentVariables["BACKUP_URL"]);
        }
    }

    [Fact]
    public async Task In_the_dashboard_graph_each_process_is_linked_only_to_the_cluster()
    {
        await using var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>();

        foreach (var executable in builder.Resources.OfType<ExecutableResource>())
        {
            var relationship = Assert.Single(executable.Annotations.OfType<ResourceRelationshipAnnotation>());
            Assert.Equal("kvstore", relationship.Resource.Name);
        }
    }
}
