using System.Net;

namespace KvStore.Tests.Redis;

/// <summary>JSON documents through the protocols, scripts, users and the HTTP API of a cluster.</summary>
public sealed class JsonClusterTests(ProxiedCluster cluster) : IClassFixture<ProxiedCluster>
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Replies_have_the_shape_of_the_protocol_also_in_transactions_and_scripts(bool isProxied)
    {
        using var redis = await cluster.GetServer(isProxied).ConnectRedisAsync();
        const string Script =
            "EVAL \"redis.setresp(ARGV[1] + 0) return redis.call('JSON.NUMINCRBY', 'n', '$[0]', 0)\" 0";

        Assert.Equal(
            ["+OK", "$7 [2,1.5]", "$5 array", "$3 [2]", "*1 :2"],
            await redis.ExecutePipelineAsync(
                "JSON.SET n $ [1,0.5]", "JSON.NUMINCRBY n $[*] 1", "JSON.TYPE n", $"{Script} 2", $"{Script} 3"));
        await redis.ExecuteAsync("HELLO 3");
        var replies = await redis.ExecutePipelineAsync("MULTI", "JSON.NUMINCRBY n $[*] 1", "JSON.TYPE n", "EXEC");
        Assert.Equal("*2 *2 :3 ,2.5 *1 $5 array", replies[^1]);
    }

    [Fact]
    public async Task The_category_json_and_the_keys_of_MGET_and_MSET_are_checked()
    {
        using var redis = await cluster.GetServer(isProxied: true).ConnectRedisAsync();
        await redis.ExecuteAsync("ACL SETUSER documents reset on >password ~own:* +@json");
        await redis.ExecuteAsync("AUTH documents password");

        var replies = await redis.ExecutePipelineAsync(
            "JSON.MSET own:a $ 1 own:b $ 2", "JSON.MGET own:a own:b .", "JSON.MGET own:a other .",
            "JSON.MSET own:a $ 1 other $ 2", "JSON.DEBUG MEMORY other", "GET own:a");

        Assert.Equal(["+OK", "*2 $1 1 $1 2"], replies[..2]);
        Assert.All(replies[2..], reply => Assert.StartsWith("-NOPERM", reply));
    }

    [Theory]
    [InlineData(3)]
    [InlineData(100_000)]
    public async Task HTTP_returns_a_document_as_the_value_and_edits_it_whole(int count)
    {
        var client = cluster.GetServer(isProxied: false).Client;
        var text = $$"""{"é":null,"n":[{{string.Join(',', Enumerable.Repeat("1.0", count))}}]}""";
        var edit = new { operation = "put", type = "json", key = "document", name = "", value = text };
        Assert.Equal(HttpStatusCode.NoContent, (await client.PostAsync("/admin/data/value", edit)).Status);

        var read = (await client.GetKeyAsync("document")).AssertOk();
        var page = (await client.FetchAsync("/admin/data/value?key_base64=ZG9jdW1lbnQ")).Json;

        Assert.Equal(("json", text), (read.GetString("type"), read.GetProperty("value").GetRawText()));
        Assert.Equal(Encoding.UTF8.GetByteCount(text), page.GetProperty("key").GetInt64("size"));
        var window = page.GetArray("elements")[0].GetProperty("value_base64").GetBytesFromBase64();
        Assert.StartsWith(Encoding.UTF8.GetString(window), text);
    }
}
