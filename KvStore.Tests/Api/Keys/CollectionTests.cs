using System.Net;

namespace KvStore.Tests.Api;

/// <summary>Reading Redis hashes, lists, sets, sorted sets, streams and chunked strings over HTTP.</summary>
[Collection(SharedCluster.Name)]
public sealed class CollectionTests(TestCluster cluster)
{
    [Fact]
    public async Task A_hash_is_a_JSON_object_on_every_node_and_at_every_consistency_level()
    {
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await redis.ExecuteAsync("HSET cart tea 2 cup 1");
        await cluster.WaitUntilVisibleEverywhereAsync();
        var token = (await cluster.Client.GetKeyAsync("cart")).Json.GetString("token");

        Task<ApiResponse>[] reads =
        [
            .. cluster.Nodes.Select(node => node.Client.GetKeyAsync("cart")),
            cluster.Client.FetchAsync("/keys/cart?latest=true"),
            cluster.Followers[0].Client.FetchAsync($"/keys/cart?after={token}"),
        ];
        foreach (var response in await Task.WhenAll(reads))
        {
            var read = response.AssertOk();
            Assert.Equal("hash", read.GetString("type"));
            Assert.Equal("""{"tea":"2","cup":"1"}""", read.GetProperty("value").GetRawText());
        }

        var state = await cluster.Client.GetJsonAsync("/state");
        Assert.Equal("hash", state.GetProperty("types").GetString("cart"));
        (await cluster.Client.DeleteKeyAsync("cart")).AssertOk();
        (await cluster.Client.GetKeyAsync("cart")).AssertProblem(HttpStatusCode.NotFound);
    }

    [Theory]
    [InlineData("RPUSH some b a", "list", """["b","a"]""")]
    [InlineData("SADD some b a", "set", """["b","a"]""")]
    [InlineData("ZADD some 2 a 1.5 b inf c", "sorted_set", """{"b":1.5,"a":2,"c":"inf"}""")]
    [InlineData("XADD some 1-2 f v", "stream", """[{"id":"1-2","fields":{"f":"v"}}]""")]
    public async Task Each_data_type_has_its_own_JSON_shape(string command, string type, string value)
    {
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await redis.ExecuteAsync(command);

        var read = (await cluster.Client.GetKeyAsync("some")).AssertOk();
        Assert.Equal((type, value), (read.GetString("type"), $"{read.GetProperty("value")}"));
        (await cluster.Client.DeleteKeyAsync("some")).AssertOk();
    }

    [Theory]
    [InlineData("'HSET', KEYS[1], string.char(254), 1, string.char(255), 2")]
    [InlineData("'ZADD', KEYS[1], 1, string.char(255)")]
    [InlineData("'XADD', KEYS[1], '1-1', 'f', 1, 'f', 2")]
    public async Task A_collection_with_names_that_a_JSON_object_cannot_hold_is_422(string arguments)
    {
        await cluster.Leader.ExecuteAsync($"EVAL \"redis.call({arguments})\" 1 unrepresentable");

        var response = await cluster.Client.GetKeyAsync("unrepresentable");

        (await cluster.Client.DeleteKeyAsync("unrepresentable")).AssertOk();
        var problem = response.AssertProblem(HttpStatusCode.UnprocessableEntity);
        Assert.Contains("Redis client", problem.GetString("detail"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_chunked_string_reads_like_any_other_string()
    {
        var text = new string('v', 100_000);
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await redis.ExecuteAsync($"MSET chunked:1 {text} chunked:2 small");
        await redis.ExecuteAsync("APPEND chunked:1 tail");
        await redis.ExecuteAsync("SETBIT chunked:3 16000 1");
        var binary = Convert.ToBase64String([.. new byte[2_000], 0x80]);

        var read = (await cluster.Client.GetKeyAsync("chunked:1")).AssertOk();
        var state = await cluster.Client.GetJsonAsync("/state");

        Assert.Equal($"{text}tail", read.GetString("value"));
        Assert.False(read.TryGetProperty("type", out _));
        Assert.Equal($"{text}tail", state.GetProperty("store").GetString("chunked:1"));
        Assert.Equal("small", state.GetProperty("store").GetString("chunked:2"));
        Assert.Equal(binary, state.GetProperty("store_base64").GetString("chunked:3"));
        await redis.ExecuteAsync("DEL chunked:1 chunked:2 chunked:3");
    }

    [Fact]
    public async Task A_collection_with_a_long_element_is_streamed()
    {
        var text = new string('v', 200_000);
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await redis.ExecuteAsync($"RPUSH streamed {text}");

        using var response = await cluster.Client.GetAsync("/keys/streamed", TestRun.Token);

        Assert.True(response.Headers.TransferEncodingChunked);
        var json = await response.Content.ReadAsStringAsync(TestRun.Token);
        Assert.Contains($"\"value\":[\"{text}\"]", json, StringComparison.Ordinal);
        await redis.ExecuteAsync("DEL streamed");
    }

    [Fact]
    public async Task The_version_of_a_hash_changes_when_a_field_does()
    {
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await redis.ExecuteAsync("HSET tagged a 1 b 1");
        var before = (await cluster.Client.GetKeyAsync("tagged")).Json.GetInt64("version");

        await redis.ExecuteAsync("HSET tagged a 2");

        Assert.True((await cluster.Client.GetKeyAsync("tagged")).Json.GetInt64("version") > before);
        (await cluster.Client.DeleteKeyAsync("tagged")).AssertOk();
    }
}
