using System.Net;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Api;

/// <summary>What Redis clients keep in hashes, lists and sets can be read over HTTP, too.</summary>
[Collection(SharedCluster.Name)]
public sealed class CollectionTests(TestCluster cluster)
{
    [Fact]
    public async Task A_hash_is_an_object_on_every_node_and_however_it_is_read()
    {
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await redis.ExecuteAsync("HSET cart tea 2 cup 1");
        await cluster.WaitUntilVisibleEverywhereAsync();
        var token = (await cluster.Client.GetKeyAsync("cart")).Json.GetString("token");

        foreach (var read in cluster.Nodes.Select(node => node.Client.GetKeyAsync("cart"))
            .Append(cluster.Client.FetchAsync("/keys/cart?latest=true"))
            .Append(cluster.Followers[0].Client.FetchAsync($"/keys/cart?after={token}")))
        {
            var answer = (await read).AssertJson(HttpStatusCode.OK);
            Assert.Equal(
                ("hash", """{"cup":"1","tea":"2"}"""), (answer.GetString("type"), $"{answer.GetProperty("value")}"));
        }

        var state = (await cluster.Client.FetchAsync("/state")).AssertJson(HttpStatusCode.OK);
        Assert.Equal("hash", state.GetProperty("types").GetString("cart"));
        (await cluster.Client.DeleteKeyAsync("cart")).AssertJson(HttpStatusCode.OK);
        (await cluster.Client.GetKeyAsync("cart")).AssertProblem(HttpStatusCode.NotFound);
    }

    [Theory]
    [InlineData("RPUSH some b a", "list", """["b","a"]""")]
    [InlineData("SADD some b a", "set", """["a","b"]""")]
    [InlineData("ZADD some 2 a 1.5 b inf c", "sorted_set", """{"b":1.5,"a":2,"c":"inf"}""")]
    [InlineData("XADD some 1-2 f v", "stream", """[{"id":"1-2","fields":{"f":"v"}}]""")]
    public async Task Each_kind_has_its_form(string command, string type, string value)
    {
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await redis.ExecuteAsync(command);

        var read = (await cluster.Client.GetKeyAsync("some")).AssertJson(HttpStatusCode.OK);
        Assert.Equal((type, value), (read.GetString("type"), $"{read.GetProperty("value")}"));
        (await cluster.Client.DeleteKeyAsync("some")).AssertJson(HttpStatusCode.OK);
    }

    [Fact]
    public async Task Its_tag_changes_with_each_field()
    {
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await redis.ExecuteAsync("HSET tagged a 1 b 1");
        var before = (await cluster.Client.GetKeyAsync("tagged")).Json.GetInt64("version");

        await redis.ExecuteAsync("HSET tagged a 2");

        Assert.True((await cluster.Client.GetKeyAsync("tagged")).Json.GetInt64("version") > before);
        (await cluster.Client.DeleteKeyAsync("tagged")).AssertJson(HttpStatusCode.OK);
    }
}
