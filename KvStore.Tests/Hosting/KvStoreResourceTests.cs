using KvStore.Storage;

namespace KvStore.Tests.Hosting;

/// <summary>Tests the application model that <c>AddKvStore</c> builds, without starting any node.</summary>
[Trait(Needs.Trait, Needs.Orchestrator)]
public sealed class KvStoreResourceTests
{
    [Fact]
    public async Task The_last_WithFollowers_call_wins_and_the_connection_properties_name_the_primary_endpoint()
    {
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);

        var cluster = builder.AddKvStore("shop").WithFollowers(1).WithFollowers(3).WithFollowers(2).Resource;

        string[] expectedNames = ["shop-leader", "shop-follower1", "shop-follower2"];
        var nodes = builder.Resources.OfType<KvStoreNodeResource>().Where(node => node.Cluster == cluster);
        Assert.Equal(expectedNames, nodes.Select(node => node.Name));

        const string Host = "{shop-primary.bindings.redis.host}";
        const string Port = "{shop-primary.bindings.redis.port}";
        const string Reader = "{shop-primary.bindings.reader.host}:{shop-primary.bindings.reader.port}";
        Assert.StartsWith(
            $"{Host}:{Port},{Reader},password={{shop-password.value}}",
            cluster.ConnectionStringExpression.ValueExpression,
            StringComparison.Ordinal);

        var properties = ((IResourceWithConnectionString)cluster).GetConnectionProperties()
            .ToDictionary(property => property.Key, property => property.Value.ValueExpression);
        Assert.Equal(["Host", "Port", "Password", "Uri", "HttpUri", "ReaderUri"], properties.Keys);
        Assert.Equal((Host, Port), (properties["Host"], properties["Port"]));
        Assert.EndsWith($"@{Host}:{Port}", properties["Uri"], StringComparison.Ordinal);
        Assert.EndsWith($"@{Reader}", properties["ReaderUri"], StringComparison.Ordinal);
        Assert.StartsWith($"{Reader},password=", cluster.ReaderConnectionStringExpression.ValueExpression);
        Assert.Matches(
            "^{shop-primary.bindings.http.scheme}://default:{shop-password.*}@{shop-primary.bindings.http.host}:",
            properties["HttpUri"]);
    }

    [Fact]
    public async Task WithPassword_replaces_the_generated_password_and_null_removes_it()
    {
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);
        var password = builder.AddParameter("chosen", "value", secret: true);

        var cluster = builder.AddKvStore("shop").WithPassword(password);
        var node = cluster.Resource.Nodes[1];

        Assert.DoesNotContain(builder.Resources, resource => resource.Name == "shop-password");
        Assert.Contains(",password={chosen.value}", cluster.Resource.ConnectionStringExpression.ValueExpression);
        Assert.Same(password.Resource, (await builder.GetEnvironmentAsync(node))["REDIS_PASSWORD"]);

        cluster.WithPassword(null);

        Assert.Contains(password.Resource, builder.Resources);
        Assert.DoesNotContain("password", cluster.Resource.ConnectionStringExpression.ValueExpression);
        Assert.Equal("", (await builder.GetEnvironmentAsync(node))["REDIS_PASSWORD"]);
        var properties = ((IResourceWithConnectionString)cluster.Resource).GetConnectionProperties().ToList();
        Assert.Equal(["Host", "Port", "Uri", "HttpUri", "ReaderUri"], properties.Select(property => property.Key));
        Assert.All(properties, property => Assert.DoesNotContain("@", property.Value.ValueExpression));
    }

    [Fact]
    public async Task A_database_has_a_number_a_connection_string_and_settings_that_a_node_accepts()
    {
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);
        var cluster = builder.AddKvStore("shop");
        cluster.AddDatabase("jobs", number: 1);

        var cache = cluster.AddDatabase("cache");

        Assert.EndsWith(",defaultDatabase=2", cache.Resource.ConnectionStringExpression.ValueExpression);
        Assert.EndsWith("port}/2", cache.Resource.UriExpression.ValueExpression);
        Assert.EndsWith("reader.port}/2", cache.Resource.ReaderUriExpression.ValueExpression);
        Assert.Throws<ArgumentException>(() => cluster.AddDatabase("other", number: 2));
        Assert.Throws<ArgumentOutOfRangeException>(() => cluster.AddDatabase("other", number: 16));
        foreach (var policy in Enum.GetValues<KvStoreEvictionPolicy>())
        {
            cache.WithEviction(maxMegabytes: 64, policy);
            var environment = await builder.GetEnvironmentAsync(cluster.Resource.Nodes[1]);
            Assert.Equal("64mb", environment["MAXMEMORY_DB2"]);
            Assert.Equal(Enum.Parse<EvictionPolicy>($"{policy}").Name, environment["MAXMEMORY_POLICY_DB2"]);
            Assert.DoesNotContain("MAXMEMORY_POLICY_DB1", environment.Keys);
        }
    }

    [Fact]
    public async Task Shards_share_the_settings_that_come_before_and_after_them()
    {
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);

        var cluster = builder.AddKvStore("shop").WithLag(1, 2).WithShards(3).WithFollowers(2).WithWriteQuorum(2);

        var shards = cluster.Resource.Shards;
        Assert.Equal(["shop-leader", "shop-shard2-leader", "shop-shard3-leader"], shards.Select(s => s.Nodes[0].Name));
        Assert.Equal(9, builder.Resources.OfType<KvStoreNodeResource>().Count(node => shards.Contains(node.Cluster)));
        Assert.StartsWith(
            "{shop-primary.bindings.redis.host}:{shop-primary.bindings.redis.port},{shop-shard2-primary.",
            cluster.Resource.ConnectionStringExpression.ValueExpression);
        var environment = await builder.GetEnvironmentAsync(shards[2].Nodes[1]);
        Assert.Equal("shard3", environment["SHARD"]);
        Assert.Equal("2", environment["MAX_DELAY_MS"]);
        Assert.Equal("2", environment["WRITE_QUORUM"]);
        Assert.Throws<InvalidOperationException>(() => cluster.WithShards(2));
    }

    [Fact]
    public async Task The_dashboard_lists_the_primary_endpoint_and_keeps_the_reader_endpoint_in_the_details()
    {
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);
        var cluster = builder.AddKvStore("shop").Resource;
        var primary = cluster.PrimaryEndpoint.Resource;
        List<ResourceUrlAnnotation> urls =
        [
            new() { Url = "redis://localhost:1", Endpoint = cluster.PrimaryEndpoint },
            new() { Url = "redis://localhost:2", Endpoint = cluster.ReaderEndpoint },
        ];

        foreach (var annotation in primary.Annotations.OfType<ResourceUrlsCallbackAnnotation>())
        {
            await annotation.Callback(new(builder.ExecutionContext, primary, urls));
        }

        Assert.Equal(
            [UrlDisplayLocation.SummaryAndDetails, UrlDisplayLocation.DetailsOnly],
            urls.Select(url => url.DisplayLocation));
    }

    [Fact]
    public async Task Both_ports_of_the_connection_string_can_be_fixed()
    {
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);
        builder.Configuration["KvStore:Isolated"] = "false";

        var cluster = builder.AddKvStore("shop").WithHostPort(6379).WithReaderHostPort(6378);

        Assert.Equal(6379, cluster.Resource.PrimaryEndpoint.EndpointAnnotation.Port);
        Assert.Equal(6378, cluster.Resource.ReaderEndpoint.EndpointAnnotation.Port);
        Assert.Null(cluster.WithHostPort(null).Resource.PrimaryEndpoint.EndpointAnnotation.Port);
    }

    [Fact]
    public async Task A_test_does_not_get_the_data_volume_even_if_it_keeps_the_ports()
    {
        await using var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(
            ["DcpPublisher:RandomizePorts=false"], TestRun.Token);

        var cluster = builder.AddKvStore("shop").WithDataVolume("development").Resource;

        Assert.DoesNotContain("development", $"{(await builder.GetEnvironmentAsync(cluster.Nodes[0]))["DATA_DIR"]}");
    }

    [Fact]
    public async Task Read_replicas_join_the_voters_and_the_proxy_knows_them()
    {
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);
        var cluster = builder.AddKvStore("shop").WithReadReplicas(3).WithFollowers(0).WithReadReplicas(1).Resource;

        Assert.Equal(["shop-leader", "shop-replica1"], cluster.Nodes.Select(node => node.Name));
        Assert.Equal("leader=http://leader", await GetAsync(cluster.Nodes[0], "NODES"));
        Assert.Equal("http://leader", await GetAsync(cluster.Nodes[1], "JOIN"));
        Assert.Equal("leader=http://leader,replica1=http://replica1", await GetAsync(cluster.Primary, "NODES"));

        async Task<string> GetAsync(IResource program, string name) =>
            ((ReferenceExpression)(await builder.GetEnvironmentAsync(program))[name]).ValueExpression;
    }

    [Fact]
    public async Task The_addresses_that_the_log_stores_contain_no_port()
    {
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);
        var cluster = builder.AddKvStore("shop").WithFollowers(1).Resource;

        foreach (var program in new IResource[] { cluster.Nodes[0], cluster.Primary, cluster.Page })
        {
            var variables = await builder.GetEnvironmentAsync(program);
            Assert.Equal(
                "leader=http://leader,follower1=http://follower1",
                ((ReferenceExpression)variables["NODES"]).ValueExpression);
            Assert.Same(cluster.Nodes[1], ((EndpointReference)variables["services__follower1__http__0"]).Resource);
        }
    }

    [Theory]
    [InlineData(4, "WithWriteQuorum(4) exceeds the number of followers in 'shop', which is 3.")]
    [InlineData(0, "WithWriteQuorum(0) is only for a single node, but 'shop' has followers. Use at least 1.")]
    public async Task A_write_quorum_that_does_not_suit_the_follower_count_fails_at_startup(int quorum, string message)
    {
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);
        builder.AddKvStore("shop").WithWriteQuorum(quorum).WithFollowers(3);
        await using var app = await builder.BuildAsync(TestRun.Token);

        var error = await Assert.ThrowsAsync<AggregateException>(() => app.StartAsync(TestRun.Token));

        Assert.Equal(message, Assert.Single(error.InnerExceptions).Message);
    }

    [Fact]
    public async Task A_write_quorum_of_0_is_left_to_the_default_because_surplus_nodes_would_refuse_it()
    {
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);

        var cluster = builder.AddKvStore("shop").WithFollowers(0).WithWriteQuorum(0).Resource;

        var context = new EnvironmentCallbackContext(builder.ExecutionContext);
        await cluster.Annotations.OfType<EnvironmentCallbackAnnotation>().Last().Callback(context);
        Assert.Equal("", context.EnvironmentVariables["WRITE_QUORUM"]);
    }

    [Theory]
    [InlineData("s3://bucket/shop", false)]
    [InlineData("backups", true)]
    public async Task WithBackup_resolves_a_directory_against_the_AppHost(string url, bool isDirectory)
    {
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);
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
        await using var builder =
            await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(TestRun.Token);

        foreach (var executable in builder.Resources.OfType<ExecutableResource>())
        {
            var relationship = Assert.Single(executable.Annotations.OfType<ResourceRelationshipAnnotation>());
            Assert.Equal("kvstore", relationship.Resource.Name);
        }
    }
}
