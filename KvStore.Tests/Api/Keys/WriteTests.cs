using System.Net;

namespace KvStore.Tests.Api;

/// <summary>Successful writes, and reading them back.</summary>
[Collection(SharedCluster.Name)]
public sealed class WriteTests(TestCluster cluster)
{
    [Fact]
    public async Task Versions_increase_with_each_write_and_a_read_returns_the_newest()
    {
        var versions = new List<long>();
        for (var i = 0; i < 5; i++)
        {
            versions.Add((await cluster.Client.PutKeyAsync("counted", $"{i}")).AssertOk().GetInt64("version"));
        }

        Assert.Equal(versions.Order().Distinct(), versions);
        var read = (await cluster.Client.GetKeyAsync("counted")).AssertOk();
        Assert.Equal("4", read.GetString("value"));
        Assert.Equal(versions[^1], read.GetInt64("version"));
    }

    [Fact]
    public async Task A_write_is_readable_on_the_leader_immediately_and_on_every_follower_eventually()
    {
        var version = (await cluster.Client.PutKeyAsync("everywhere", "v")).AssertOk().GetInt64("version");

        (await cluster.Client.GetKeyAsync("everywhere")).AssertOk();
        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            var read = (await node.Client.GetKeyAsync("everywhere")).AssertOk();
            Assert.Equal("everywhere", read.GetString("key"));
            Assert.Equal("v", read.GetString("value"));
            Assert.Equal(version, read.GetInt64("version"));
        }
    }

    [Fact]
    public async Task A_successful_write_is_already_readable_on_a_quorum_of_followers()
    {
        for (var i = 0; i < 20; i++)
        {
            var value = $"{i}";
            (await cluster.Client.PutKeyAsync("quorum", value)).AssertOk();

            var reads = await Task.WhenAll(cluster.Followers.Select(follower => follower.Client.GetKeyAsync("quorum")));

            var fresh = reads.Where(read => read.Status == HttpStatusCode.OK && read.Json.GetString("value") == value);
            Assert.InRange(fresh.Count(), 3, 5);
        }
    }

    [Fact]
    public async Task An_empty_value_can_be_written_and_read()
    {
        Assert.Equal("", (await cluster.Client.PutKeyAsync("empty", "")).AssertOk().GetString("value"));
        Assert.Equal("", await cluster.Client.GetValueAsync("empty"));
    }

    [Theory]
    [InlineData("application/json")]
    [InlineData("application/json; charset=utf-8")]
    [InlineData("Application/JSON")]
    [InlineData("application/vnd.kv+json")]
    public async Task Any_spelling_of_the_JSON_content_type_is_accepted(string contentType)
    {
        var content = new ByteArrayContent("""{"key":"typed","value":"v"}"""u8.ToArray());
        content.Headers.TryAddWithoutValidation("Content-Type", contentType);

        (await cluster.Client.RequestAsync(HttpMethod.Post, "/keys", content)).AssertOk();
    }

    [Fact]
    public async Task An_unknown_key_is_404_on_every_node()
    {
        foreach (var node in cluster.Nodes)
        {
            (await node.Client.GetKeyAsync("never written")).AssertKeyNotFound();
        }
    }

    [Fact]
    public async Task Every_node_lists_its_keys()
    {
        (await cluster.Client.PutKeyAsync("listed", "v")).AssertOk();
        await cluster.WaitUntilVisibleEverywhereAsync();

        foreach (var node in cluster.Nodes)
        {
            var keys = (await node.Client.GetJsonAsync("/keys")).GetStrings("keys");
            Assert.Contains("listed", keys);
            Assert.Equal(keys.Distinct(), keys);
        }
    }

    [Fact]
    public async Task The_state_includes_versions_and_on_a_follower_its_ID()
    {
        var version = (await cluster.Client.PutKeyAsync("stated", "v")).AssertOk().GetInt64("version");
        await cluster.WaitUntilVisibleEverywhereAsync();

        foreach (var node in cluster.Nodes)
        {
            var state = await node.Client.GetJsonAsync("/state");
            var store = state.GetProperty("store");
            Assert.Equal("v", store.GetString("stated"));
            Assert.Equal(store.EnumerateObject().Count(), state.GetInt64("keys_count"));
            Assert.Equal(version, state.GetProperty("versions").GetInt64("stated"));
            Assert.Equal(store.GetPropertyNames(), state.GetProperty("versions").GetPropertyNames());
            Assert.Equal(
                node == cluster.Leader ? null : node.Id,
                state.HasProperty("follower_id") ? state.GetString("follower_id") : null);
        }
    }
}
