using System.Net;
using System.Net.Http.Json;

namespace KvStore.Tests.Api;

/// <summary><c>ttl_seconds</c>: a value that ends.</summary>
[Collection(SharedCluster.Name)]
public sealed class ExpiryTests(TestCluster cluster)
{
    [Fact]
    public async Task A_value_says_when_it_ends_and_is_gone_from_every_node_then()
    {
        var before = DateTimeOffset.UtcNow;
        (await cluster.Client.PostAsync("/keys", new { key = "short", value = "v", ttl_seconds = 0.4 }))
            .AssertJson(HttpStatusCode.OK);
        (await cluster.Client.PostAsync("/keys", new { key = "long", value = "v", ttl_seconds = 3600 }))
            .AssertJson(HttpStatusCode.OK);
        await cluster.WaitUntilVisibleEverywhereAsync();

        var ends = (await Task.WhenAll(cluster.Nodes.Select(async node =>
            (await node.Client.GetKeyAsync("long"))
                .AssertJson(HttpStatusCode.OK)
                .GetProperty("expires_at")
                .GetDateTimeOffset()))).Distinct();
        Assert.InRange(Assert.Single(ends), before.AddSeconds(3599), DateTimeOffset.UtcNow.AddSeconds(3601));
        foreach (var node in cluster.Nodes)
        {
            await Eventually.IsTrueAsync($"the value is gone from {node.Id}", async () =>
                (await node.Client.GetKeyAsync("short")).Status == HttpStatusCode.NotFound);
            Assert.False((await node.Client.FetchAsync("/state"))
                .AssertJson(HttpStatusCode.OK)
                .GetProperty("store")
                .HasProperty("short"));
        }

        (await cluster.Client.DeleteKeyAsync("short")).AssertProblem(HttpStatusCode.NotFound, "Key not found");
        (await cluster.Client.DeleteKeyAsync("long")).AssertJson(HttpStatusCode.OK);

        // Else the leader deletes it a moment later, while another test counts what is logged.
        (await cluster.Client.PutKeyAsync("short", "v")).AssertJson(HttpStatusCode.OK);
        (await cluster.Client.DeleteKeyAsync("short")).AssertJson(HttpStatusCode.OK);
    }

    [Fact]
    public async Task A_later_write_without_it_makes_the_value_stay()
    {
        (await cluster.Client.PostAsync("/keys", new { key = "kept", value = "v", ttl_seconds = 3600 }))
            .AssertJson(HttpStatusCode.OK);
        (await cluster.Client.PutKeyAsync("kept", "w")).AssertJson(HttpStatusCode.OK);

        Assert.False(
            (await cluster.Client.GetKeyAsync("kept")).AssertJson(HttpStatusCode.OK).HasProperty("expires_at"));
    }

    [Fact]
    public async Task It_belongs_to_a_write_that_is_sent_again()
    {
        var id = Guid.NewGuid().ToString();
        var version = (await WriteAsync(3600)).AssertJson(HttpStatusCode.OK).GetInt64("version");

        Assert.Equal(version, (await WriteAsync(3600)).AssertJson(HttpStatusCode.OK).GetInt64("version"));
        (await WriteAsync(60)).AssertProblem(HttpStatusCode.UnprocessableEntity);

        (await cluster.Client.DeleteKeyAsync("repeated")).AssertJson(HttpStatusCode.OK);

        Task<ApiResponse> WriteAsync(int seconds) =>
            cluster.Client.RequestAsync(HttpMethod.Post, "/keys",
                JsonContent.Create(new { key = "repeated", value = "v", ttl_seconds = seconds }), idempotencyKey: id);
    }

    [Theory]
    [InlineData("0")]
    [InlineData("-1")]
    [InlineData("1000000001")]
    [InlineData("1e999")]
    [InlineData("\"60\"")]
    [InlineData("null")]
    [InlineData("true")]
    public async Task Anything_but_a_number_above_0_and_up_to_the_limit_is_422(string seconds)
    {
        var before = await cluster.GetLastIndexAsync();

        (await cluster.Client.PostRawAsync("/keys", $$"""{"key":"bad","value":"v","ttl_seconds":{{seconds}}}"""))
            .AssertValidationProblem("ttl_seconds");

        Assert.Equal(before, await cluster.GetLastIndexAsync());
    }
}
