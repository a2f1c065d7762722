using System.Net;
using System.Net.Http.Json;
using KvStore.Node.Http;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Api;

/// <summary><c>POST /batch</c>, which applies all of its writes or none.</summary>
[Collection(SharedCluster.Name)]
public sealed class BatchTests(TestCluster cluster)
{
    private readonly string _prefix = $"batch {Guid.NewGuid()} ";

    [Fact]
    public async Task A_batch_is_one_log_entry_and_becomes_visible_on_every_node()
    {
        (await cluster.Client.PutKeyAsync($"{_prefix}old", "v")).AssertOk();
        var version = await cluster.GetLastIndexAsync() + 1;

        var response = await WriteAsync(
            new { key = $"{_prefix}a", value = "1", ttl_seconds = 3600 },
            new { key = $"{_prefix}old", delete = true },
            new { key = $"{_prefix}b", value_base64 = "/w==" },
            new { key = $"{_prefix}missing", delete = true });

        var batch = response.AssertOk();
        Assert.Equal("success", batch.GetString("status"));
        Assert.Equal(4, batch.GetInt64("count"));
        Assert.Equal(version, batch.GetInt64("version"));
        Assert.True(batch.GetProperty("committed").GetBoolean());
        Assert.InRange(batch.GetInt64("replicated_to"), 3, 5);
        Assert.False(batch.HasProperty("key"));
        Assert.Equal(version, await cluster.GetLastIndexAsync());

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            var read = (await node.Client.GetKeyAsync($"{_prefix}a")).AssertOk();
            Assert.Equal("1", read.GetString("value"));
            Assert.Equal(version, read.GetInt64("version"));
            Assert.True(read.HasProperty("expires_at"));
            Assert.Equal("/w==", (await node.Client.GetKeyAsync($"{_prefix}b")).AssertOk().GetString("value_base64"));
            (await node.Client.GetKeyAsync($"{_prefix}old")).AssertKeyNotFound();
        }
    }

    [Fact]
    public async Task A_failed_precondition_rejects_the_whole_batch_and_names_the_key()
    {
        var tag = (await cluster.Client.PutKeyAsync($"{_prefix}a", "1")).Headers.ETag!.Tag;
        var lastIndex = await cluster.GetLastIndexAsync();

        var problem = (await WriteAsync(
            new { key = $"{_prefix}a", value = "2", if_match = tag },
            new { key = $"{_prefix}b", delete = true, if_match = "3-17" },
            new { key = $"{_prefix}c", value = "x", if_match = "*" }))
            .AssertProblem(HttpStatusCode.PreconditionFailed);

        Assert.Equal(($"{_prefix}b", "rejected"), (problem.GetString("key"), problem.GetString("outcome")));
        Assert.Contains(_prefix, problem.GetString("detail"), StringComparison.Ordinal);
        Assert.Equal(lastIndex, await cluster.GetLastIndexAsync());
        Assert.Equal("1", await cluster.Client.GetValueAsync($"{_prefix}a"));

        (await WriteAsync(
            new { key = $"{_prefix}a", value = "2", if_match = tag.Trim('"') },
            new { key = $"{_prefix}c", value = "x", if_none_match = "*" })).AssertOk();
    }

    [Fact]
    public async Task Readers_never_observe_part_of_a_batch()
    {
        string[] keys = [$"{_prefix}left", $"{_prefix}right"];
        (await cluster.Client.PutKeyAsync(keys[0], "v")).AssertOk();
        await cluster.WaitUntilVisibleEverywhereAsync();

        var moves = MoveBackAndForthAsync();
        while (!moves.IsCompleted)
        {
            foreach (var node in cluster.Nodes)
            {
                var page = await node.Client.GetJsonAsync($"/keys?prefix={Uri.EscapeDataString(_prefix)}");
                Assert.Single(page.GetStrings("keys"));
            }
        }

        await moves;

        // Each batch deletes one key and writes the other, so exactly one of them exists at any time.
        async Task MoveBackAndForthAsync()
        {
            for (var i = 0; i < 50; i++)
            {
                var delete = new { key = keys[i % 2], delete = true };
                var put = new { key = keys[(i + 1) % 2], value = "v" };
                (await WriteAsync(delete, put)).AssertOk();
            }
        }
    }

    [Fact]
    public async Task A_retried_batch_is_applied_once_even_if_it_changed_nothing()
    {
        object[] writes = [new { key = $"{_prefix}a", value = "1" }, new { key = $"{_prefix}missing", delete = true }];
        foreach (var write in writes)
        {
            var idempotencyKey = Guid.NewGuid().ToString();
            var original = (await WriteAsync(idempotencyKey, write)).AssertOk();

            var retry = (await WriteAsync(idempotencyKey, write)).AssertOk();
            var conflict = await WriteAsync(idempotencyKey, write, new { key = "another", value = "v" });

            Assert.Equal(original.GetInt64("version"), retry.GetInt64("version"));
            conflict.AssertProblem(HttpStatusCode.UnprocessableEntity);
        }
    }

    [Fact]
    public void A_batch_that_deletes_an_expired_key_leaves_no_elements_and_records_the_expiry()
    {
        using var store = new CommandHarness();
        store.SetKeyspaceEvents("Ex");
        var rowCount = store.CountRows();
        store.Run("HSETEX", "k", "EX", "60", "FIELDS", "1", "f", "v");
        store.Run("PEXPIRE", "k", "10");
        store.NowMs += 20;

        store.Write(new WriteRequest(IsBatch: true, [new KeyWrite("k"u8.ToArray(), Value: null)]).Execute);

        store.SweepExpired();
        Assert.Equal(rowCount, store.CountRows());
        Assert.Equal("expired k", store.DequeueEvents());
    }

    [Fact]
    public async Task A_batch_has_at_most_1000_writes()
    {
        object[] puts = [.. Enumerable.Range(0, 1000).Select(i => new { key = $"{_prefix}{i}", value = "v" })];
        object[] deletes = [.. Enumerable.Range(0, 1000).Select(i => new { key = $"{_prefix}{i}", delete = true })];

        Assert.Equal(1000, (await WriteAsync(puts)).AssertOk().GetInt64("count"));
        (await WriteAsync([.. puts, new { key = $"{_prefix}more", value = "v" }])).AssertValidationProblem("writes");
        (await WriteAsync(deletes)).AssertOk();
    }

    [Theory]
    [InlineData("{}", "writes")]
    [InlineData("""{"writes":{}}""", "writes")]
    [InlineData("""{"writes":[null]}""", "writes[0]")]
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
    [InlineData("""{"writes":[{"key":"a","value":"1","if_none_match":7}]}""", "writes[0].if_none_match")]
    [InlineData(
        """{"writes":[{"key":"a","value":"1"},{"key":"b","value":"1"},{"key":"a","delete":true}]}""", "writes[2].key")]
    public async Task A_validation_error_names_the_path_of_the_field(string body, string path)
    {
        var lastIndex = await cluster.GetLastIndexAsync();

        var problem = (await cluster.Client.PostRawAsync("/batch", body)).AssertValidationProblem(path);

        Assert.Contains(path, problem.GetString("detail"), StringComparison.Ordinal);
        Assert.Equal(lastIndex, await cluster.GetLastIndexAsync());
    }

    [Fact]
    public async Task A_follower_rejects_a_batch_and_names_the_leader()
    {
        var response = await cluster.Followers[0].Client.PostRawAsync("/batch", "{}");

        Assert.Equal(
            cluster.Leader.Url,
            response.AssertProblem(HttpStatusCode.MethodNotAllowed, "Method Not Allowed").GetString("leader"));
    }

    private Task<ApiResponse> WriteAsync(params object[] writes) => cluster.Client.PostAsync("/batch", new { writes });

    private Task<ApiResponse> WriteAsync(string idempotencyKey, params object[] writes) =>
        cluster.Client.RequestAsync(
            HttpMethod.Post, "/batch", JsonContent.Create(new { writes }), idempotencyKey: idempotencyKey);
}
