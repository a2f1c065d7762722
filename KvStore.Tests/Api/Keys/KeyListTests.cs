using System.Net;

namespace KvStore.Tests.Api;

/// <summary>Paging through keys with the <c>prefix</c>, <c>limit</c> and <c>after</c> parameters.</summary>
[Collection(SharedCluster.Name)]
public sealed class KeyListTests(TestCluster cluster)
{
    // Sorted by UTF-8 bytes. In UTF-16 order, the last two would be swapped.
    private static readonly string[] Keys =
        ["list/", "list/a b", "list/a+b", "list/a/1", "list/b", "list/é", "list/\uFFFF", "list/😀"];

    [Fact]
    public async Task Every_node_lists_the_keys_with_a_prefix_in_consecutive_pages()
    {
        foreach (var key in (string[])[.. Keys.Reverse(), "lisa", "list", "list0", "lit"])
        {
            (await cluster.Client.PutKeyAsync(key, "v")).AssertOk();
        }

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            Assert.Equal(Keys, (await node.Client.GetJsonAsync("/keys?prefix=list/")).GetStrings("keys"));
            for (var limit = 1; limit <= Keys.Length + 1; limit++)
            {
                Assert.Equal(Keys.Chunk(limit), await ReadPagesAsync(node, limit));
            }
        }
    }

    [Fact]
    public async Task Without_a_prefix_the_pages_cover_all_keys()
    {
        (await cluster.Client.PutKeyAsync("some key", "v")).AssertOk();
        var all = (await cluster.Client.GetJsonAsync("/keys")).GetStrings("keys");

        Assert.Equal(all, (await cluster.Client.GetJsonAsync("/keys?limit=10000")).GetStrings("keys"));
        Assert.Equal(all.Take(1), (await cluster.Client.GetJsonAsync("/keys?limit=1")).GetStrings("keys"));
        var pastEnd = await cluster.Client.GetJsonAsync($"/keys?limit=1&after={Uri.EscapeDataString(all[^1])}");
        Assert.Empty(pastEnd.GetStrings("keys"));
    }

    [Fact]
    public async Task The_session_token_can_be_sent_as_a_header()
    {
        var token = (await cluster.Client.PutKeyAsync("session", "v")).AssertOk().GetString("token");
        foreach (var node in cluster.Nodes)
        {
            var page = (await FetchAsync(node, "/keys?prefix=session&after=a", token)).AssertOk();
            Assert.Equal(["session"], page.GetStrings("keys"));
            Assert.Equal("v", (await FetchAsync(node, "/keys/session", token)).AssertOk().GetString("value"));
            var state = (await FetchAsync(node, "/state", token)).AssertOk();
            Assert.True(state.GetProperty("store").HasProperty("session"));
            (await FetchAsync(node, "/keys?limit=1", "0-1")).AssertProblem(HttpStatusCode.Gone);
            (await FetchAsync(node, "/keys?limit=1", "x")).AssertProblem(HttpStatusCode.UnprocessableEntity);
        }
    }

    [Theory]
    [InlineData("FLUSHALL")]
    [InlineData("EVAL \"return redis.call('FLUSHDB')\" 0")]
    public async Task A_flush_is_refused_unless_it_is_allowed(string command)
    {
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        Assert.StartsWith(
            "-ERR FLUSHALL and FLUSHDB are disabled", await redis.ExecuteAsync(command), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("0")]
    [InlineData("10001")]
    [InlineData("-1")]
    [InlineData("x")]
    [InlineData("")]
    public async Task A_limit_that_is_not_an_integer_from_1_to_10000_is_422(string limit) =>
        (await cluster.Client.FetchAsync($"/keys?limit={limit}")).AssertProblem(HttpStatusCode.UnprocessableEntity);

    private static Task<ApiResponse> FetchAsync(TestNode node, string path, string token) =>
        node.Client.RequestAsync(HttpMethod.Get, path, header: ("KvStore-Token", token));

    private static async Task<List<IReadOnlyList<string>>> ReadPagesAsync(TestNode node, int limit)
    {
        var pages = new List<IReadOnlyList<string>>();
        string? cursor = "";
        while (cursor is not null && pages.Count <= Keys.Length) // The bound ends the loop if paging never does.
        {
            var query = $"prefix=list/&limit={limit}&after={Uri.EscapeDataString(cursor)}";
            var page = await node.Client.GetJsonAsync($"/keys?{query}");
            pages.Add(page.GetStrings("keys"));
            cursor = page.HasProperty("next") ? page.GetString("next") : null;
        }

        return pages;
    }
}
