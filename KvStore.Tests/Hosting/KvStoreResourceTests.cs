namespace KvStore.Tests.Hosting;

/// <summary>What <c>AddKvStore</c> puts into an application, without starting it.</summary>
public sealed class KvStoreResourceTests
{
    [Fact]
    public async Task A_cluster_has_as_many_nodes_as_was_said_last_and_its_connection_string_names_them_all()
    {
        await using var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>();

        var cluster = builder.AddKvStore("shop").WithFollowers(1).WithFollowers(3).WithFollowers(2).Resource;

        string[] nodes = ["shop-leader", "shop-follower1", "shop-follower2"];
        var added = builder.Resources.OfType<KvStoreNodeResource>().Where(node => node.Cluster == cluster);
        Assert.Equal(nodes, added.Select(node => node.Name));
        Assert.StartsWith(
            string.Concat(nodes.Select(node => $"{{{node}.bindings.redis.host}}:{{{node}.bindings.redis.port}},"))
                + "password={shop-password.value}",
            cluster.ConnectionStringExpression.ValueExpression, StringComparison.Ordinal);
        Assert.Equal(
            ["Host", "Port", "Password", "Uri", "HttpUri"],
            ((IResourceWithConnectionString)cluster).GetConnectionProperties().Select(property => property.Key));
    }

    [Fact]
    public async Task A_quorum_of_more_followers_than_there_are_is_refused_at_the_start()
    {
        await using var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>();
        builder.AddKvStore("shop").WithWriteQuorum(4).WithFollowers(3);
        await using var app = await builder.BuildAsync();

        var error = await Assert.ThrowsAsync<AggregateException>(() => app.StartAsync());
        Assert.Equal(
            "WithWriteQuorum(4) asks for more followers than 'shop' has, which are 3.",
            Assert.Single(error.InnerExceptions).Message);
    }

    [Fact]
    public async Task The_dashboard_draws_one_arrow_for_each_node()
    {
        await using var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>();

        Assert.All(builder.Resources.OfType<ExecutableResource>(), program =>
            Assert.Equal(
                "kvstore", Assert.Single(program.Annotations.OfType<ResourceRelationshipAnnotation>()).Resource.Name));
    }
}
