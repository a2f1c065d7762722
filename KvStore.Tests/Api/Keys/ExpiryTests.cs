using System.Net;
using System.Net.Http.Json;

namespace KvStore.Tests.Api;

/// <summary>Key expiration with <c>ttl_seconds</c>.</summary>
[Collection(SharedCluster.Name)]
public sealed class ExpiryTests(TestCluster cluster)
{
    [Fact]
    public async Task A_key_with_a_TTL_reports_its_expiry_time_and_expires_on_every_node()
    {
        var before = DateTimeOffset.UtcNow;
        (await cluster.Client.PostAsync("/keys", new { key = "short", value = "v", ttl_seconds = 0.4 })).AssertOk();
        (await cluster.Client.PostAsync("/keys", new { key = "long", value = "v", ttl_seconds = 3600 })).AssertOk();
        await cluster.WaitUntilVisibleEverywhereAsync();

        var reads = await Task.WhenAll(cluster.Nodes.Select(node => node.Client.GetJsonAsync("/keys/long")));
        var expiryTimes = reads.Select(read => read.GetProperty("expires_at").GetDateTimeOffset()).Distinct();
        Assert.InRange(Assert.Single(expiryTimes), before.AddSeconds(3599), DateTimeOffset.UtcNow.AddSeconds(3601));
        foreach (var node in cluster.Nodes)
        {
            await Eventually.IsTrueAsync(
                $"the key to expire on {node.Id}",
                async () => (await node.Client.GetKeyAsync("short")).Status == HttpStatusCode.NotFound);
            Assert.False((await node.Client.GetJsonAsync("/state")).GetProperty("store").HasProperty("short"));
        }

        (await cluster.Client.DeleteKeyAsync("short")).AssertKeyNotFound();
        (await cluster.Client.DeleteKeyAsync("long")).AssertOk();

        // Remove the expired key now, so that the expiry sweep appends no entry while another test counts entries.
        (await cluster.Client.PutKeyAsync("short", "v")).AssertOk();
        (await cluster.Client.DeleteKeyAsync("short")).AssertOk();
    }

    [Fact]
    public async Task Overwriting_a_key_without_a_TTL_removes_its_expiry()
    {
        (await cluster.Client.PostAsync("/keys", new { key = "kept", value = "v", ttl_seconds = 3600 })).AssertOk();
        (await cluster.Client.PutKeyAsync("kept", "w")).AssertOk();

        Assert.False((await cluster.Client.GetKeyAsync("kept")).AssertOk().HasProperty("expires_at"));
    }

    [Fact]
    public async Task The_TTL_is_part_of_the_request_that_an_idempotency_key_identifies()
    {
        var idempotencyKey = Guid.NewGuid().ToString();
        var version = (await WriteAsync(3600)).AssertOk().GetInt64("version");

        Assert.Equal(version, (await WriteAsync(3600)).AssertOk().GetInt64("version"));
        (await WriteAsync(60)).AssertProblem(HttpStatusCode.UnprocessableEntity);

        (await cluster.Client.DeleteKeyAsync("repeated")).AssertOk();

        Task<ApiResponse> WriteAsync(int ttlSeconds)
        {
            var body = JsonContent.Create(new { key = "repeated", value = "v", ttl_seconds = ttlSeconds });
            return cluster.Client.RequestAsync(HttpMethod.Post, "/keys", body, idempotencyKey: idempotencyKey);
        }
    }

    [Theory]
    [InlineData("0")]
    [InlineData("-1")]
    [InlineData("1000000001")]
    [InlineData("1e999")]
    [InlineData("\"60s\"")]
    [InlineData("\"NaN\"")]
    [InlineData("\"\"")]
    [InlineData("true")]
    public async Task A_TTL_that_is_not_a_positive_number_within_the_limit_is_422(string seconds)
    {
        var lastIndex = await cluster.GetLastIndexAsync();

        (await cluster.Client.PostRawAsync("/keys", $$"""{"key":"bad","value":"v","ttl_seconds":{{seconds}}}"""))
            .AssertValidationProblem("ttl_seconds");

        Assert.Equal(lastIndex, await cluster.GetLastIndexAsync());
    }
}
