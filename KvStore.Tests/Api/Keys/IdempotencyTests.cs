using System.Net;

namespace KvStore.Tests.Api;

/// <summary>The <c>Idempotency-Key</c> header: a write that is retried with the same key is applied once.</summary>
[Collection(SharedCluster.Name)]
public sealed class IdempotencyTests(TestCluster cluster)
{
    private readonly string _id = Guid.NewGuid().ToString();

    [Fact]
    public async Task A_retry_returns_the_original_version_and_writes_nothing()
    {
        var original = (await cluster.Client.PutKeyAsync("k", "v", _id)).AssertOk();
        (await cluster.Client.PutKeyAsync("k", "newer")).AssertOk();
        var lastIndex = await cluster.GetLastIndexAsync();
        var writeCount = await GetWriteCountAsync();

        var retry = (await cluster.Client.PutKeyAsync("k", "v", _id)).AssertOk();

        Assert.Equal(original.GetInt64("version"), retry.GetInt64("version"));
        Assert.Equal(original.GetInt64("term"), retry.GetInt64("term"));
        Assert.Equal(("success", "v"), (retry.GetString("status"), retry.GetString("value")));
        Assert.InRange(retry.GetInt64("replicated_to"), 3, 5);
        Assert.Equal(lastIndex, await cluster.GetLastIndexAsync());
        Assert.Equal(writeCount, await GetWriteCountAsync());
        Assert.Equal("newer", await cluster.Client.GetValueAsync("k"));
    }

    [Fact]
    public async Task Concurrent_identical_requests_all_succeed_as_one_write()
    {
        for (var round = 1; round <= 10; round++)
        {
            var lastIndex = await cluster.GetLastIndexAsync();

            var responses = await Task.WhenAll(
                Enumerable.Range(0, 24).Select(_ => cluster.Client.PutKeyAsync("k", $"{round}", $"{_id}-{round}")));

            Assert.Equal(
                [lastIndex + 1],
                responses.Select(response => response.AssertOk().GetInt64("version")).Distinct());
            Assert.Equal(lastIndex + 1, await cluster.GetLastIndexAsync());
        }
    }

    [Fact]
    public async Task Of_concurrent_different_requests_with_one_idempotency_key_exactly_one_succeeds()
    {
        for (var round = 1; round <= 10; round++)
        {
            var responses = await Task.WhenAll(
                Enumerable.Range(0, 12).Select(i => cluster.Client.PutKeyAsync("k", $"{i}", $"{_id}-{round}")));

            var winner = Assert.Single(responses, response => response.Status == HttpStatusCode.OK).Json;
            Assert.All(responses.Where(response => response.Status != HttpStatusCode.OK), AssertConflict);
            Assert.Equal(winner.GetString("value"), await cluster.Client.GetValueAsync("k"));
        }
    }

    [Fact]
    public async Task A_retried_delete_returns_the_original_version()
    {
        (await cluster.Client.PutKeyAsync("removed", "v")).AssertOk();
        var version = (await cluster.Client.DeleteKeyAsync("removed", _id)).AssertOk().GetInt64("version");

        Assert.Equal(version, (await cluster.Client.DeleteKeyAsync("removed", _id)).AssertOk().GetInt64("version"));

        (await cluster.Client.DeleteKeyAsync("removed", $"{_id}-2")).AssertKeyNotFound();
    }

    [Fact]
    public async Task Reusing_an_idempotency_key_for_a_different_write_is_422()
    {
        (await cluster.Client.PutKeyAsync("k", "v", _id)).AssertOk();
        var lastIndex = await cluster.GetLastIndexAsync();

        AssertConflict(await cluster.Client.PutKeyAsync("k", "other", _id));
        AssertConflict(await cluster.Client.PutKeyAsync("other", "v", _id));
        AssertConflict(await cluster.Client.DeleteKeyAsync("k", _id));

        Assert.Equal("v", await cluster.Client.GetValueAsync("k"));
        Assert.Equal(lastIndex, await cluster.GetLastIndexAsync());
    }

    [Theory]
    [InlineData("")]
    [InlineData("two words")]
    [InlineData("tab\tinside")]
    [InlineData(256)]
    public async Task An_idempotency_key_that_is_not_1_to_255_visible_characters_is_422(object keyOrLength)
    {
        var lastIndex = await cluster.GetLastIndexAsync();
        var invalidId = keyOrLength is int length ? new string('x', length) : (string)keyOrLength;

        ApiResponse[] responses =
        [
            await cluster.Client.PutKeyAsync("k", "v", invalidId),
            await cluster.Client.DeleteKeyAsync("k", invalidId),
        ];

        foreach (var response in responses)
        {
            var problem = response.AssertProblem(HttpStatusCode.UnprocessableEntity);
            Assert.Contains("Idempotency-Key", problem.GetString("detail"), StringComparison.Ordinal);
            Assert.Equal("rejected", problem.GetString("outcome"));
        }

        Assert.Equal(lastIndex, await cluster.GetLastIndexAsync());
        (await cluster.Client.PutKeyAsync("k", "v", _id.PadRight(255, 'x'))).AssertOk();
    }

    private async Task<long> GetWriteCountAsync() =>
        (await cluster.Client.GetJsonAsync("/replication/writes")).GetInt64("writes");

    private static void AssertConflict(ApiResponse response) =>
        Assert.Equal("rejected", response.AssertProblem(HttpStatusCode.UnprocessableEntity).GetString("outcome"));
}
