using KvStore.Tests.Sharding;

namespace KvStore.Tests.Web;

/// <summary>The cluster page of a cluster with shards.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ShardPageTests
{
    [Fact]
    public async Task The_page_lists_the_nodes_of_all_shards_and_has_the_details_of_each()
    {
        await using TestShard first = new("shard1"), second = new("shard2", size: 3);
        await TestShard.StartAllAsync(first, second);
        await using var web = await TestWebApp.StartAsync(first.Nodes);
        using var client = web.CreateClient();
        using var login = await client.GetAsync($"/login?t={TestWebApp.Token}", TestRun.Token);
        client.DefaultRequestHeaders.Add("Cookie", login.Headers.GetValues("Set-Cookie").Single().Split(';')[0]);

        await WaitForAsync("/?shard=shard2", "aria-label=\"follower2\" data-state=\"follower\"");
        await second.Nodes.StopNodeAsync("follower2");

        var page = await WaitForAsync("/", "follower2 (unreachable)");
        Assert.DoesNotContain("aria-label=\"follower2\"", page);
        await WaitForAsync("/?shard=gone", "This page knows no shard named");

        Task<string> WaitForAsync(string path, string text) => Eventually.WaitForAsync(
            () => client.GetStringAsync(path), html => html.Contains(text), html => html, $"{text} in {path}");
    }
}
