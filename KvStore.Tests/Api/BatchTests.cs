using System.Net;
using System.Net.Http.Json;

namespace KvStore.Tests.Api;

/// <summary><c>POST /batch</c>: all writes at once, or none.</summary>
[Collection(SharedCluster.Name)]
public sealed class BatchTests(TestCluster cluster)
{
    private readonly string _name = $"batch {Guid.NewGuid()} ";

    [Fact]
    public async Task It_is_one_entry_and_every_node_shows_all_of_it()
    {
        (await cluster.Client.PutKeyAsync($"{_name}old", "v")).AssertJson(HttpStatusCode.OK);
        var before = await cluster.GetLastIndexAsync();

        var answer = (await WriteAsync(
            new { key = $"{_name}a", value = "1", ttl_seconds = 3600 }, new { key = $"{_name}old", delete = true },
            new { key = $"{_name}b", value_base64 = "/w==" },
            new { key = $"{_name}missing", delete = true })).AssertJson(HttpStatusCode.OK);

        Assert.Equal(
            ("success", 4, before + 1),
            (answer.GetString("status"), answer.GetInt64("count"), answer.GetInt64("version")));
        Assert.True(
            answer.GetProperty("committed").GetBoolean()
                && answer.GetInt64("replicated_to") >= 3
                && !answer.HasProperty("key"));
        Assert.Equal(before + 1, await cluster.GetLastIndexAsync());
        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            var read = (await node.Client.GetKeyAsync($"{_name}a")).AssertJson(HttpStatusCode.OK);
            Assert.Equal(
                ("1", before + 1, true),
                (read.GetString("value"), read.GetInt64("version"), read.HasProperty("expires_at")));
            Assert.Equal(
                "/w==",
                (await node.Client.GetKeyAsync($"{_name}b")).AssertJson(HttpStatusCode.OK).GetString("value_base64"));
            (await node.Client.GetKeyAsync($"{_name}old")).AssertProblem(HttpStatusCode.NotFound);
        }
    }

    [Fact]
    public async Task When_one_condition_fails_nothing_is_written_and_its_key_is_named()
    {
        var tag = (await cluster.Client.PutKeyAsync($"{_name}a", "1")).Headers.ETag!.Tag;
        var before = await cluster.GetLastIndexAsync();

        var problem = (await WriteAsync(
            new { key = $"{_name}a", value = "2", if_match = tag },
            new { key = $"{_name}b", delete = true, if_match = "3-17" },
            new { key = $"{_name}c", value = "x", if_match = "*" })).AssertProblem(HttpStatusCode.PreconditionFailed);

        Assert.Equal(($"{_name}b", "rejected"), (problem.GetString("key"), problem.GetString("outcome")));
        Assert.Contains(_name, problem.GetString("detail"), StringComparison.Ordinal);
        Assert.Equal(before, await cluster.GetLastIndexAsync());
        Assert.Equal("1", (await cluster.Client.GetKeyAsync($"{_name}a")).Json.GetString("value"));

        (await WriteAsync(
            new { key = $"{_name}a", value = "2", if_match = tag.Trim('"') },
            new { key = $"{_name}c", value = "x", if_none_match = "*" })).AssertJson(HttpStatusCode.OK);
    }

    [Fact]
    public async Task Who_reads_what_is_moved_to_and_fro_always_finds_one_of_two_keys()
    {
        var here = $"{_name}here";
        var there = $"{_name}there";
        (await cluster.Client.PutKeyAsync(here, "v")).AssertJson(HttpStatusCode.OK);
        await cluster.WaitUntilVisibleEverywhereAsync();

        var moves = Task.Run(async () =>
        {
            for (var i = 0; i < 50; i++)
            {
                (await WriteAsync(
                    new { key = i % 2 == 0 ? here : there, delete = true },
                    new { key = i % 2 == 0 ? there : here, value = "v" })).AssertJson(HttpStatusCode.OK);
            }
        });
        while (!moves.IsCompleted)
        {
            foreach (var node in cluster.Nodes)
            {
                Assert.Single((await node.Client.FetchAsync($"/keys?prefix={Uri.EscapeDataString(_name)}"))
                    .AssertJson(HttpStatusCode.OK).GetStrings("keys"));
            }
        }

        await moves;
    }

    [Fact]
    public async Task A_repeated_one_is_made_once_also_when_it_changed_nothing()
    {
        foreach (var write in (object[])[
            new { key = $"{_name}a", value = "1" },
            new { key = $"{_name}missing", delete = true }
        ])
        {
            var id = Guid.NewGuid().ToString();
            var first = (await WriteAsync(id, write)).AssertJson(HttpStatusCode.OK);

            Assert.Equal(
                first.GetInt64("version"),
                (await WriteAsync(id, write)).AssertJson(HttpStatusCode.OK).GetInt64("version"));

            (await WriteAsync(id, write, new { key = "another", value = "v" }))
                .AssertProblem(HttpStatusCode.UnprocessableEntity);
        }
    }

    [Fact]
    public async Task A_thousand_writes_are_one_batch_and_one_more_is_too_many()
    {
        object[] writes = [.. Enumerable.Range(0, 1000).Select(i => new { key = $"{_name}{i}", value = "v" })];

        Assert.Equal(1000, (await WriteAsync(writes)).AssertJson(HttpStatusCode.OK).GetInt64("count"));
        (await WriteAsync([.. writes, new { key = $"{_name}more", value = "v" }])).AssertValidationProblem("writes");

        (await WriteAsync([.. Enumerable.Range(0, 1000).Select(i => new { key = $"{_name}{i}", delete = true })]))
            .AssertJson(HttpStatusCode.OK);
    }

    [Theory]
    [InlineData("{}", "writes")]
    [InlineData("""{"writes":{}}""", "writes")]
    [InlineData("""{"writes":[]}""", "writes")]
    [InlineData("""{"writes":[{"key":"a","value":"1"},7]}""", "writes[1]")]
    [InlineData("""{"writes":[{"key":"a","value":"1"},{"\ud800":7}]}""", "writes[1]")]
    [InlineData("""{"writes":[{"key":"a","value":"1"},{"value":"1"}]}""", "writes[1].key")]
    [InlineData("""{"writes":[{"key":"a"}]}""", "writes[0].value")]
    [InlineData("""{"writes":[{"key":"a","delete":false}]}""", "writes[0].value")]
    [InlineData("""{"writes":[{"key":"a","delete":"yes"}]}""", "writes[0].delete")]
    [InlineData("""{"writes":[{"key":"a","delete":true,"value":"1"}]}""", "writes[0].delete")]
    [InlineData("""{"writes":[{"key":"a","value":"1","ttl_seconds":0}]}""", "writes[0].ttl_seconds")]
    [InlineData("""{"writes":[{"key":"a","value":"1","if_match":"\"3-17"}]}""", "writes[0].if_match")]
    [InlineData("""{"writes":[{"key":"a","value":"1","if_none_match":null}]}""", "writes[0].if_none_match")]
    [InlineData(
        """{"writes":[{"key":"a","value":"1"},{"key":"b","value":"1"},{"key":"a","delete":true}]}""", "writes[2].key")]
    public async Task The_place_of_what_is_wrong_is_named(string body, string place)
    {
        var before = await cluster.GetLastIndexAsync();

        Assert.Contains(
            place,
            (await cluster.Client.PostRawAsync("/batch", body)).AssertValidationProblem(place).GetString("detail"),
            StringComparison.Ordinal);

        Assert.Equal(before, await cluster.GetLastIndexAsync());
    }

    [Fact]
    public async Task A_follower_names_the_leader()
    {
        var answer = await cluster.Followers[0].Client.PostRawAsync("/batch", "{}");

        Assert.Equal(
            cluster.Leader.Url,
            answer.AssertProblem(HttpStatusCode.MethodNotAllowed, "Method Not Allowed").GetString("leader"));
    }

    private Task<ApiResponse> WriteAsync(params object[] writes) => cluster.Client.PostAsync("/batch", new { writes });

    private Task<ApiResponse> WriteAsync(string idempotencyKey, params object[] writes) =>
        cluster.Client.RequestAsync(
            HttpMethod.Post, "/batch", JsonContent.Create(new { writes }), idempotencyKey: idempotencyKey);
}
