using System.Net;

namespace KvStore.Tests.Api;

/// <summary>Writes that succeed, and what can be read of them.</summary>
[Collection(SharedCluster.Name)]
public sealed class WriteTests(TestCluster cluster)
{
    [Fact]
    public async Task Versions_go_up_by_one_write_and_a_read_names_the_newest()
    {
        var versions = new List<long>();
        for (var i = 0; i < 5; i++)
        {
            versions.Add((await cluster.Client.PutKeyAsync("counted", $"{i}"))
                .AssertJson(HttpStatusCode.OK)
                .GetInt64("version"));
        }

        Assert.Equal(versions.Order().Distinct(), versions);
        var read = (await cluster.Client.GetKeyAsync("counted")).AssertJson(HttpStatusCode.OK);
        Assert.Equal("4", read.GetString("value"));
        Assert.Equal(versions[^1], read.GetInt64("version"));
    }

    [Fact]
    public async Task A_write_is_readable_on_the_leader_at_once_and_on_every_follower_in_the_end()
    {
        var version =
            (await cluster.Client.PutKeyAsync("everywhere", "v")).AssertJson(HttpStatusCode.OK).GetInt64("version");

        (await cluster.Client.GetKeyAsync("everywhere")).AssertJson(HttpStatusCode.OK);
        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            var read = (await node.Client.GetKeyAsync("everywhere")).AssertJson(HttpStatusCode.OK);
            Assert.Equal("everywhere", read.GetString("key"));
            Assert.Equal("v", read.GetString("value"));
            Assert.Equal(version, read.GetInt64("version"));
        }
    }

    [Fact]
    public async Task A_success_means_that_at_least_W_followers_can_already_serve_it()
    {
        for (var i = 0; i < 20; i++)
        {
            (await cluster.Client.PutKeyAsync("quorum", $"{i}")).AssertJson(HttpStatusCode.OK);

            var reads = await Task.WhenAll(cluster.Followers.Select(follower => follower.Client.GetKeyAsync("quorum")));

            Assert.True(
                reads.Count(read => read.Status == HttpStatusCode.OK && read.Json.GetString("value") == $"{i}") >= 3);
        }
    }

    [Fact]
    public async Task An_empty_value_is_a_value()
    {
        Assert.Equal(
            "", (await cluster.Client.PutKeyAsync("empty", "")).AssertJson(HttpStatusCode.OK).GetString("value"));
        Assert.Equal("", (await cluster.Client.GetKeyAsync("empty")).AssertJson(HttpStatusCode.OK).GetString("value"));
    }

    [Theory]
    [InlineData("application/json")]
    [InlineData("application/json; charset=utf-8")]
    [InlineData("Application/JSON")]
    [InlineData("application/vnd.kv+json")]
    public async Task Any_spelling_of_the_JSON_content_type_is_taken(string contentType)
    {
        var content = new ByteArrayContent("""{"key":"typed","value":"v"}"""u8.ToArray());
        content.Headers.TryAddWithoutValidation("Content-Type", contentType);

        (await cluster.Client.RequestAsync(HttpMethod.Post, "/keys", content)).AssertJson(HttpStatusCode.OK);
    }

    [Fact]
    public async Task An_unknown_key_is_404_on_every_node()
    {
        foreach (var node in cluster.Nodes)
        {
            (await node.Client.GetKeyAsync("never written")).AssertProblem(HttpStatusCode.NotFound, "Key not found");
        }
    }

    [Fact]
    public async Task Every_node_lists_its_keys()
    {
        (await cluster.Client.PutKeyAsync("listed", "v")).AssertJson(HttpStatusCode.OK);
        await cluster.WaitUntilVisibleEverywhereAsync();

        foreach (var node in cluster.Nodes)
        {
            var keys = (await node.Client.FetchAsync("/keys")).AssertJson(HttpStatusCode.OK).GetStrings("keys");
            Assert.Contains("listed", keys);
            Assert.Equal(keys.Distinct(), keys);
        }
    }

    [Fact]
    public async Task Every_node_shows_its_state_with_versions_and_a_follower_its_id()
    {
        var version =
            (await cluster.Client.PutKeyAsync("stated", "v")).AssertJson(HttpStatusCode.OK).GetInt64("version");
        await cluster.WaitUntilVisibleEverywhereAsync();

        foreach (var node in cluster.Nodes)
        {
            var state = (await node.Client.FetchAsync("/state")).AssertJson(HttpStatusCode.OK);
            var store = state.GetProperty("store");
            Assert.Equal("v", store.GetString("stated"));
            Assert.Equal(store.EnumerateObject().Count(), state.GetInt64("keys_count"));
            Assert.Equal(version, state.GetProperty("versions").GetInt64("stated"));
            Assert.Equal(
                store.EnumerateObject().Select(member => member.Name),
                state.GetProperty("versions").EnumerateObject().Select(member => member.Name));
            Assert.Equal(
                node == cluster.Leader ? null : node.Id,
                state.HasProperty("follower_id") ? state.GetString("follower_id") : null);
        }
    }
}
