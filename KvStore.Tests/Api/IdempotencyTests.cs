using System.Net;

namespace KvStore.Tests.Api;

/// <summary>
/// <c>Idempotency-Key</c>: a write that is sent again under the same key is the same write, and is made once.
/// </summary>
[Collection(SharedCluster.Name)]
public sealed class IdempotencyTests(TestCluster cluster)
{
    private readonly string _name = Guid.NewGuid().ToString();

    [Fact]
    public async Task A_repeated_write_has_the_same_version_and_writes_nothing_new()
    {
        var first = (await cluster.Client.PutKeyAsync("k", "v", _name)).AssertJson(HttpStatusCode.OK);
        (await cluster.Client.PutKeyAsync("k", "newer")).AssertJson(HttpStatusCode.OK);
        var last = await cluster.GetLastIndexAsync();
        var counted = await CountedAsync();

        var again = (await cluster.Client.PutKeyAsync("k", "v", _name)).AssertJson(HttpStatusCode.OK);

        Assert.Equal(
            (first.GetInt64("version"), first.GetInt64("term")), (again.GetInt64("version"), again.GetInt64("term")));
        Assert.Equal(("success", "v"), (again.GetString("status"), again.GetString("value")));
        Assert.InRange(again.GetInt64("replicated_to"), 3, 5);
        Assert.Equal(last, await cluster.GetLastIndexAsync());
        Assert.Equal(counted, await CountedAsync());
        Assert.Equal("newer", (await cluster.Client.GetKeyAsync("k")).Json.GetString("value"));
    }

    [Fact]
    public async Task Many_at_once_with_one_key_are_one_write_and_all_succeed()
    {
        for (var round = 1; round <= 10; round++)
        {
            var last = await cluster.GetLastIndexAsync();

            var answers = await Task.WhenAll(
                Enumerable.Range(0, 24).Select(_ => cluster.Client.PutKeyAsync("k", $"{round}", $"{_name}-{round}")));

            Assert.Equal(
                [last + 1],
                answers.Select(answer => answer.AssertJson(HttpStatusCode.OK).GetInt64("version")).Distinct());
            Assert.Equal(last + 1, await cluster.GetLastIndexAsync());
        }
    }

    [Fact]
    public async Task Of_many_at_once_with_one_key_and_different_values_one_is_made_and_the_others_are_422()
    {
        for (var round = 1; round <= 10; round++)
        {
            var answers = await Task.WhenAll(
                Enumerable.Range(0, 12).Select(i => cluster.Client.PutKeyAsync("k", $"{i}", $"{_name}-{round}")));

            var made = Assert.Single(answers, answer => answer.Status == HttpStatusCode.OK).Json;
            Assert.All(answers.Where(answer => answer.Status != HttpStatusCode.OK), IsReused);
            Assert.Equal(made.GetString("value"), (await cluster.Client.GetKeyAsync("k")).Json.GetString("value"));
        }
    }

    [Fact]
    public async Task A_repeated_delete_succeeds_with_the_same_version()
    {
        (await cluster.Client.PutKeyAsync("removed", "v")).AssertJson(HttpStatusCode.OK);
        var version =
            (await cluster.Client.DeleteKeyAsync("removed", _name)).AssertJson(HttpStatusCode.OK).GetInt64("version");

        Assert.Equal(
            version,
            (await cluster.Client.DeleteKeyAsync("removed", _name)).AssertJson(HttpStatusCode.OK).GetInt64("version"));

        (await cluster.Client.DeleteKeyAsync("removed", $"{_name}-2"))
            .AssertProblem(HttpStatusCode.NotFound, "Key not found");
    }

    [Fact]
    public async Task A_key_that_names_another_write_is_422_and_nothing_is_written()
    {
        (await cluster.Client.PutKeyAsync("k", "v", _name)).AssertJson(HttpStatusCode.OK);
        var last = await cluster.GetLastIndexAsync();

        IsReused(await cluster.Client.PutKeyAsync("k", "other", _name));
        IsReused(await cluster.Client.PutKeyAsync("other", "v", _name));
        IsReused(await cluster.Client.DeleteKeyAsync("k", _name));

        Assert.Equal("v", (await cluster.Client.GetKeyAsync("k")).Json.GetString("value"));
        Assert.Equal(last, await cluster.GetLastIndexAsync());
    }

    [Theory]
    [InlineData("")]
    [InlineData("two words")]
    [InlineData("tab\tinside")]
    [InlineData(256)]
    public async Task A_key_that_is_not_1_to_255_visible_characters_is_422_and_nothing_is_written(object key)
    {
        var last = await cluster.GetLastIndexAsync();
        var text = key is int length ? new string('x', length) : (string)key;

        foreach (var answer in (ApiResponse[])[
            await cluster.Client.PutKeyAsync("k", "v", text),
            await cluster.Client.DeleteKeyAsync("k", text)
        ])
        {
            var problem = answer.AssertProblem(HttpStatusCode.UnprocessableEntity);
            Assert.Contains("Idempotency-Key", problem.GetString("detail"), StringComparison.Ordinal);
            Assert.Equal("rejected", problem.GetString("outcome"));
        }

        Assert.Equal(last, await cluster.GetLastIndexAsync());
        (await cluster.Client.PutKeyAsync("k", "v", _name.PadRight(255, 'x'))).AssertJson(HttpStatusCode.OK);
    }

    [Fact]
    public async Task It_is_the_same_write_after_a_failover()
    {
        await using var own = await TestCluster.StartAsync(new TestCluster());
        var first = (await own.Client.PutKeyAsync("k", "v", _name)).AssertJson(HttpStatusCode.OK);
        await own.StopNodeAsync("leader");
        var next = (await own.WaitForLeaderAsync())!;

        var again = (await next.Client.PutKeyAsync("k", "v", _name)).AssertJson(HttpStatusCode.OK);

        Assert.Equal(
            (first.GetInt64("version"), first.GetInt64("term")), (again.GetInt64("version"), again.GetInt64("term")));
        IsReused(await next.Client.PutKeyAsync("k", "other", _name));
    }

    private async Task<long> CountedAsync() =>
        (await cluster.Client.FetchAsync("/replication/writes")).AssertJson(HttpStatusCode.OK).GetInt64("writes");

    private static void IsReused(ApiResponse answer) =>
        Assert.Equal("rejected", answer.AssertProblem(HttpStatusCode.UnprocessableEntity).GetString("outcome"));
}
