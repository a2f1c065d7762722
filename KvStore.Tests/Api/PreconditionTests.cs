using System.Net;
using System.Net.Http.Json;

namespace KvStore.Tests.Api;

/// <summary>ETags, and what clients do with them (RFC 9110, section 13).</summary>
[Collection(SharedCluster.Name)]
public sealed class PreconditionTests(TestCluster cluster)
{
    private const string IfMatch = "If-Match";
    private const string IfNoneMatch = "If-None-Match";

    private readonly string _key = $"{Guid.NewGuid()}";

    [Fact]
    public async Task A_write_and_every_read_of_it_have_one_ETag_made_of_term_and_version()
    {
        var write = await cluster.Client.PutKeyAsync(_key, "v");
        var tag = write.Headers.ETag!.Tag;
        Assert.Equal($"\"{write.Json.GetInt64("term")}-{write.Json.GetInt64("version")}\"", tag);

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            Assert.Equal(tag, (await node.Client.GetKeyAsync(_key)).Headers.ETag?.Tag);
            Assert.Equal(tag, (await node.Client.RequestAsync(HttpMethod.Head, PathOf(_key))).Headers.ETag?.Tag);
        }

        Assert.NotEqual(tag, (await cluster.Client.PutKeyAsync(_key, "v")).Headers.ETag!.Tag);
    }

    [Fact]
    public async Task Who_has_the_value_gets_304_without_a_body_until_there_is_another()
    {
        var tag = await WriteAsync("v");
        foreach (var known in (string[])[tag, $"W/{tag}", $"\"other\", {tag}", "*"])
        {
            var answer = await cluster.Client.RequestAsync(HttpMethod.Get, PathOf(_key), header: (IfNoneMatch, known));

            Assert.Equal((HttpStatusCode.NotModified, ""), (answer.Status, answer.Text));
            Assert.Equal(tag, answer.Headers.ETag!.Tag);
        }

        (await cluster.Client.PutKeyAsync(_key, "w")).AssertJson(HttpStatusCode.OK);

        Assert.Equal("w", (await cluster.Client.RequestAsync(HttpMethod.Get, PathOf(_key), header: (IfNoneMatch, tag)))
            .AssertJson(HttpStatusCode.OK).GetString("value"));
    }

    [Fact]
    public async Task No_condition_is_passed_over_wherever_it_stands()
    {
        await WriteAsync("1");

        (await cluster.Client.PostAsync("/keys", new { key = _key, value = "2", if_none_match = "*" }))
            .AssertProblem(HttpStatusCode.PreconditionFailed);
        var batch = JsonContent.Create(new { writes = new[] { new { key = _key, value = "2" } } });
        (await cluster.Client.RequestAsync(HttpMethod.Post, "/batch", batch, header: (IfNoneMatch, "*")))
            .AssertProblem(HttpStatusCode.UnprocessableEntity);

        Assert.Equal("1", (await cluster.Client.GetKeyAsync(_key)).Json.GetString("value"));
    }

    [Fact]
    public async Task If_Match_lets_a_write_through_only_while_the_value_is_the_one_that_was_seen()
    {
        var tag = await WriteAsync("1");

        (await cluster.Client.PutKeyIfAsync(_key, "2", IfMatch, $"\"1-1\", {tag}")).AssertJson(HttpStatusCode.OK);

        foreach (var stale in (string[])[tag, $"W/{tag}", "\"other\""])
        {
            await FailsAsync(() => cluster.Client.PutKeyIfAsync(_key, "3", IfMatch, stale));
            await FailsAsync(() =>
                cluster.Client.RequestAsync(HttpMethod.Delete, PathOf(_key), header: (IfMatch, stale)));
        }

        (await cluster.Client.PutKeyIfAsync(_key, "4", IfMatch, "*")).AssertJson(HttpStatusCode.OK);
        (await cluster.Client.RequestAsync(HttpMethod.Delete, PathOf(_key), header: (IfMatch, "*")))
            .AssertJson(HttpStatusCode.OK);
        await FailsAsync(() => cluster.Client.PutKeyIfAsync(_key, "5", IfMatch, "*"));
        (await cluster.Client.RequestAsync(HttpMethod.Delete, PathOf(_key), header: (IfMatch, "*")))
            .AssertProblem(HttpStatusCode.NotFound, "Key not found");
    }

    [Fact]
    public async Task Of_many_who_create_a_key_at_once_exactly_one_does()
    {
        var answers = await Task.WhenAll(
            Enumerable.Range(0, 20).Select(i => cluster.Client.PutKeyIfAsync(_key, $"{i}", IfNoneMatch, "*")));

        var made = Assert.Single(answers, answer => answer.Status == HttpStatusCode.OK).Json;
        Assert.All(answers.Where(answer => answer.Status != HttpStatusCode.OK), answer =>
        {
            var problem = answer.AssertProblem(HttpStatusCode.PreconditionFailed);
            Assert.Equal((_key, made.GetInt64("version"), "rejected"),
                (problem.GetString("key"), problem.GetInt64("version"), problem.GetString("outcome")));
        });
        Assert.Equal(made.GetString("value"), (await cluster.Client.GetKeyAsync(_key)).Json.GetString("value"));
    }

    [Fact]
    public async Task Nobody_who_counts_up_with_If_Match_loses_a_count()
    {
        (await cluster.Client.PutKeyAsync(_key, "0")).AssertJson(HttpStatusCode.OK);

        await Task.WhenAll(Enumerable.Range(0, 4).Select(async _ =>
        {
            for (var done = 0; done < 10;)
            {
                var read = await cluster.Client.GetKeyAsync(_key);
                var next = int.Parse(read.Json.GetString("value")) + 1;
                var write = await cluster.Client.PutKeyIfAsync(_key, $"{next}", IfMatch, read.Headers.ETag!.Tag);
                done += write.Status == HttpStatusCode.OK ? 1 : 0;
            }
        }));

        Assert.Equal("40", (await cluster.Client.GetKeyAsync(_key)).Json.GetString("value"));
    }

    [Fact]
    public async Task A_repeated_write_gets_its_first_answer_although_its_condition_holds_no_longer()
    {
        var first =
            (await cluster.Client.PutKeyIfAsync(_key, "v", IfNoneMatch, "*", _key)).AssertJson(HttpStatusCode.OK);

        Assert.Equal(first.GetInt64("version"),
            (await cluster.Client.PutKeyIfAsync(_key, "v", IfNoneMatch, "*", _key))
                .AssertJson(HttpStatusCode.OK)
                .GetInt64("version"));

        // The condition belongs to the write.
        (await cluster.Client.PutKeyIfAsync(_key, "v", IfMatch, "*", _key))
            .AssertProblem(HttpStatusCode.UnprocessableEntity);
        (await cluster.Client.PutKeyAsync(_key, "v", _key)).AssertProblem(HttpStatusCode.UnprocessableEntity);
    }

    [Theory]
    [InlineData("3-17")]
    [InlineData("\"3-17")]
    [InlineData("\"3-17\" \"3-18\"")]
    [InlineData("")]
    public async Task What_is_no_list_of_tags_is_422(string tags)
    {
        foreach (var header in (string[])[IfMatch, IfNoneMatch])
        {
            var refused = (await cluster.Client.PutKeyIfAsync(_key, "v", header, tags))
                .AssertProblem(HttpStatusCode.UnprocessableEntity);
            Assert.Contains("ETag", refused.GetString("detail"), StringComparison.Ordinal);
            (await cluster.Client.RequestAsync(HttpMethod.Get, PathOf(_key), header: (header, tags)))
                .AssertProblem(HttpStatusCode.UnprocessableEntity);
        }
    }

    private static string PathOf(string key) => $"/keys/{Uri.EscapeDataString(key)}";

    private async Task<string> WriteAsync(string value)
    {
        var answer = await cluster.Client.PutKeyAsync(_key, value);
        answer.AssertJson(HttpStatusCode.OK);
        return answer.Headers.ETag!.Tag;
    }

    private async Task FailsAsync(Func<Task<ApiResponse>> write)
    {
        var before = await cluster.GetLastIndexAsync();

        Assert.Equal("rejected", (await write()).AssertProblem(HttpStatusCode.PreconditionFailed).GetString("outcome"));

        Assert.Equal(before, await cluster.GetLastIndexAsync());
    }
}
