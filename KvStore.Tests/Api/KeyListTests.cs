using System.Net;

namespace KvStore.Tests.Api;

/// <summary><c>GET /keys?prefix=&amp;after=&amp;limit=</c>.</summary>
[Collection(SharedCluster.Name)]
public sealed class KeyListTests(TestCluster cluster)
{
    // In the order of their bytes, which is not that of UTF-16.
    private static readonly string[] Keys =
        ["list/", "list/a b", "list/a+b", "list/a/1", "list/b", "list/é", "list/\uFFFF", "list/😀"];

    [Fact]
    public async Task Every_node_lists_the_keys_with_a_prefix_in_parts_that_follow_one_another()
    {
        foreach (var key in (string[])[.. Keys.Reverse(), "lisa", "list", "list0", "lit"])
        {
            (await cluster.Client.PutKeyAsync(key, "v")).AssertJson(HttpStatusCode.OK);
        }

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            Assert.Equal(
                Keys,
                (await node.Client.FetchAsync("/keys?prefix=list/")).AssertJson(HttpStatusCode.OK).GetStrings("keys"));
            for (var limit = 1; limit <= Keys.Length + 1; limit++)
            {
                Assert.Equal(Keys.Chunk(limit), await ReadPartsAsync(node, limit));
            }
        }
    }

    [Fact]
    public async Task Without_a_prefix_the_parts_are_all_keys()
    {
        (await cluster.Client.PutKeyAsync("some key", "v")).AssertJson(HttpStatusCode.OK);
        var all = (await cluster.Client.FetchAsync("/keys")).AssertJson(HttpStatusCode.OK).GetStrings("keys");

        Assert.Equal(
            all,
            (await cluster.Client.FetchAsync("/keys?limit=10000")).AssertJson(HttpStatusCode.OK).GetStrings("keys"));
        Assert.Equal(
            all.Take(1),
            (await cluster.Client.FetchAsync("/keys?limit=1")).AssertJson(HttpStatusCode.OK).GetStrings("keys"));
        Assert.Empty((await cluster.Client.FetchAsync($"/keys?limit=1&after={Uri.EscapeDataString(all[^1])}"))
            .AssertJson(HttpStatusCode.OK).GetStrings("keys"));
    }

    [Fact]
    public async Task A_session_sends_its_token_as_a_header()
    {
        var token =
            (await cluster.Client.PutKeyAsync("of a session", "v")).AssertJson(HttpStatusCode.OK).GetString("token");
        foreach (var node in cluster.Nodes)
        {
            Assert.Equal(["of a session"],
                (await FetchAsync(node, "/keys?prefix=of%20a%20session&after=a", token))
                    .AssertJson(HttpStatusCode.OK)
                    .GetStrings("keys"));
            Assert.Equal(
                "v",
                (await FetchAsync(node, "/keys/of%20a%20session", token))
                    .AssertJson(HttpStatusCode.OK)
                    .GetString("value"));
            Assert.True((await FetchAsync(node, "/state", token))
                .AssertJson(HttpStatusCode.OK)
                .GetProperty("store")
                .HasProperty("of a session"));
            (await FetchAsync(node, "/keys?limit=1", "0-1")).AssertProblem(HttpStatusCode.Gone);
            (await FetchAsync(node, "/keys?limit=1", "x")).AssertProblem(HttpStatusCode.UnprocessableEntity);
        }
    }

    [Theory]
    [InlineData("0")]
    [InlineData("10001")]
    [InlineData("-1")]
    [InlineData("x")]
    [InlineData("")]
    public async Task A_limit_is_a_whole_number_up_to_10000(string limit) =>
        (await cluster.Client.FetchAsync($"/keys?limit={limit}")).AssertProblem(HttpStatusCode.UnprocessableEntity);

    private static Task<ApiResponse> FetchAsync(TestNode node, string path, string token) =>
        node.Client.RequestAsync(HttpMethod.Get, path, header: ("KvStore-Token", token));

    private static async Task<List<IReadOnlyList<string>>> ReadPartsAsync(TestNode node, int limit)
    {
        var parts = new List<IReadOnlyList<string>>();
        for (var after = ""; after is not null && parts.Count <= Keys.Length;)
        {
            var part = (await node.Client.FetchAsync(
                $"/keys?prefix=list/&limit={limit}&after={Uri.EscapeDataString(after)}"))
                .AssertJson(HttpStatusCode.OK);
            parts.Add(part.GetStrings("keys"));
            after = part.HasProperty("next") ? part.GetString("next") : null;
        }

        return parts;
    }
}
