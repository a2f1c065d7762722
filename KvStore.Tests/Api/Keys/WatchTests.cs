using System.Collections;
using System.Net;
using System.Reflection;
using System.Text.Json;
using KvStore.Node.Replication;
using KvStore.Tests.Cli;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Api;

/// <summary><c>GET /watch</c>, which streams every committed change once and in log order, on any node.</summary>
[Collection(SharedCluster.Name)]
public sealed class WatchTests(TestCluster cluster)
{
    private readonly string _prefix = $"watched {Guid.NewGuid()} ";

    private string WatchPath => $"/watch?prefix={Uri.EscapeDataString(_prefix)}";

    [Fact]
    public async Task Every_node_streams_the_changes_under_a_prefix_in_log_order()
    {
        await cluster.WaitUntilVisibleEverywhereAsync();
        var watchers = await Task.WhenAll(cluster.Nodes.Select(node => Watcher.StartAsync(node, WatchPath)));

        var writes = new List<JsonElement>();
        for (var i = 0; i < 6; i++)
        {
            writes.Add((await cluster.Client.PutKeyAsync($"{_prefix}{i % 3}", $"{i}\n")).AssertOk());
            (await cluster.Client.PutKeyAsync("unwatched", "v")).AssertOk();
        }

        var delete = (await cluster.Client.DeleteKeyAsync($"{_prefix}0")).AssertOk();

        foreach (var watcher in watchers)
        {
            foreach (var write in writes)
            {
                var put = await watcher.ReadEventAsync("put");
                Assert.Equal(put.GetString("token"), watcher.LastEventId);
                Assert.Equal(write.GetString("key"), put.GetString("key"));
                Assert.Equal(write.GetString("value"), put.GetString("value"));
                Assert.Equal(write.GetInt64("version"), put.GetInt64("version"));
            }

            var deleted = await watcher.ReadEventAsync("delete");
            Assert.Equal($"{_prefix}0", deleted.GetString("key"));
            Assert.Equal(delete.GetString("token"), deleted.GetString("token"));
            watcher.Dispose();
        }
    }

    [Fact]
    public async Task An_event_has_the_value_of_a_large_string_unless_only_a_change_was_logged()
    {
        var key = $"{_prefix}large";
        var value = new string('v', 100_000);
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var watcher = await Watcher.StartAsync(cluster.Followers[0], WatchPath);

        (await cluster.Client.PutKeyAsync(key, value)).AssertOk();
        await redis.ExecuteAsync($"APPEND \"{key}\" tail");
        (await cluster.Client.DeleteKeyAsync(key)).AssertOk();

        Assert.Equal(value, (await watcher.ReadEventAsync("put")).GetString("value"));
        var append = await watcher.ReadEventAsync("put");
        Assert.Equal(JsonValueKind.Null, append.GetProperty("value").ValueKind);
        Assert.Equal("string", append.GetString("type"));
        await watcher.ReadEventAsync("delete");
    }

    [Fact]
    public async Task A_client_that_reconnects_in_the_middle_of_a_batch_receives_the_whole_batch_from_any_node()
    {
        var put = (await cluster.Client.PutKeyAsync($"{_prefix}a", "1")).AssertOk();
        object[] writes =
        [
            new { key = $"{_prefix}a", delete = true },
            new { key = $"{_prefix}b", value = "2" },
            new { key = "unwatched", value = "3" },
        ];
        var batch = (await cluster.Client.PostAsync("/batch", new { writes })).AssertOk();

        using var watcher = await Watcher.StartAsync(cluster.Leader, $"{WatchPath}&from={put.GetInt64("version")}");
        await watcher.ReadEventAsync("put");
        Assert.Equal(put.GetString("token"), watcher.LastEventId);
        await watcher.ReadEventAsync("delete");
        Assert.Equal(put.GetString("token"), watcher.LastEventId); // Only the last event of a batch has an ID.

        foreach (var node in cluster.Nodes)
        {
            using var resumed = await Watcher.StartAsync(node, $"{WatchPath}&from=1", watcher.LastEventId);
            Assert.Equal(batch.GetInt64("version"), (await resumed.ReadEventAsync("delete")).GetInt64("version"));
            await resumed.ReadEventAsync("put");
            Assert.Equal(batch.GetString("token"), resumed.LastEventId);
        }
    }

    [Fact]
    public async Task A_watch_omits_uncommitted_writes_and_ends_when_the_node_shuts_down()
    {
        await using var minority = await TestCluster.StartAsync(new TestCluster { Size = 3 });
        using var watcher = await Watcher.StartAsync(minority.Leader, "/watch");
        await Task.WhenAll(minority.StopNodeAsync("follower1"), minority.StopNodeAsync("follower2"));
        var write = await minority.Client.PutKeyAsync("uncommitted", "v");
        Assert.Equal("unknown", write.AssertProblem(HttpStatusCode.ServiceUnavailable).GetString("outcome"));
        Assert.Equal("v", await minority.Client.GetValueAsync("uncommitted"));

        minority.Leader.BeginShutdown();

        await watcher.AssertEndOfStreamAsync();
    }

    [Fact]
    public async Task A_compacted_version_is_410_and_ends_a_watch_that_is_waiting_for_it()
    {
        // A cluster that is restored from a snapshot has no log entries for the snapshot's data.
        await using var restored = new TestCluster { Size = 2, Secret = SecuredCluster.Secret };
        var snapshot = restored.GetDataDirectory("backup.snapshot");
        var dataDirectory = restored.GetDataDirectory("leader");
        (await cluster.Client.PutKeyAsync("k", "v")).AssertOk();
        (await KvStoreCli.RunAsync("snapshot", "save", "--node", cluster.Leader.Url, snapshot)).AssertSuccess();
        (await KvStoreCli.RunAsync("snapshot", "restore", snapshot, "--data", dataDirectory)).AssertSuccess();

        // The follower starts with an empty log, and then installs the leader's snapshot instead of version 1.
        // Until then it admits only the operator.
        var follower = await restored.StartNodeAsync("follower1");
        follower.Client.DefaultRequestHeaders.Authorization = new("Bearer", restored.Secret);
        using var watcher = await Watcher.StartAsync(follower, "/watch?from=1");
        await restored.StartNodeAsync("leader");
        await restored.WaitUntilHealthyAsync();

        Assert.Equal(410, (await watcher.ReadEventAsync("lost")).GetInt64("status"));
        await watcher.AssertEndOfStreamAsync();
        (await restored.Client.FetchAsync("/watch?from=1")).AssertProblem(HttpStatusCode.Gone);
    }

    [Fact]
    public async Task A_flush_ends_a_watch_after_the_changes_before_it()
    {
        await using var flushable = await TestCluster.StartAsync(
            new TestCluster { Size = 2, Settings = new() { ["ALLOW_FLUSH"] = "true" } });
        using var redis = await RedisClient.ConnectAsync(flushable.GetRedisPort("leader"));
        using var watcher = await Watcher.StartAsync(flushable.Followers[0], "/watch?prefix=k");

        await redis.ExecuteAsync("SET k v");
        await redis.ExecuteAsync("FLUSHALL");

        var version = await flushable.GetLastIndexAsync();
        await watcher.ReadEventAsync("put");
        var lost = await watcher.ReadEventAsync("lost");
        Assert.StartsWith($"Version {version} deleted all keys", lost.GetString("detail"), StringComparison.Ordinal);
        await watcher.AssertEndOfStreamAsync();
        Assert.Equal("", (await flushable.Client.GetJsonAsync($"/writes/{version}")).GetString("key"));
        Assert.Empty((await flushable.Client.GetJsonAsync("/keys")).GetStrings("keys"));
    }

    [Theory]
    [InlineData("x")]
    [InlineData("-1")]
    [InlineData("")]
    public async Task An_invalid_start_position_is_422(string position)
    {
        var inQuery = await cluster.Client.FetchAsync($"/watch?from={position}");
        var inHeader = await cluster.Client.RequestAsync(HttpMethod.Get, "/watch", header: ("Last-Event-ID", position));

        inQuery.AssertProblem(HttpStatusCode.UnprocessableEntity);
        inHeader.AssertProblem(HttpStatusCode.UnprocessableEntity);
    }

    [Fact]
    public async Task Watchers_that_disconnect_leave_no_waits_on_the_replication_loop()
    {
        const int WatcherCount = 300;
        var node = cluster.Followers[3];
        var loop = node.Services.GetRequiredService<ReplicationLoop>();
        using var client = Watcher.CreateClient(node);

        // Watchers at different indexes cannot share a wait.
        foreach (var index in Enumerable.Range(1_000_000_000, WatcherCount))
        {
            await Eventually.IsTrueAsync("a free watcher slot", async () =>
            {
                var url = new Uri(node.Address, $"/watch?from={index}");
                using var response = await client.GetAsync(url, HttpCompletionOption.ResponseHeadersRead);
                return response.IsSuccessStatusCode;
            });
        }

        // The node may have yet to notice the disconnection of up to 100 watchers.
        await loop.InvokeAsync(_ => { });
        var waitCount = await loop.QueryAsync(
            replica => ((ICollection)GetField(GetField(replica, "_reads"), "_waiters")).Count);
        Assert.InRange(waitCount, 0, WatcherCount - 50);

        static object GetField(object owner, string name) =>
            owner.GetType().GetField(name, BindingFlags.Instance | BindingFlags.NonPublic)!.GetValue(owner)!;
    }

    [Fact]
    public async Task A_node_accepts_at_most_100_watchers()
    {
        var node = cluster.Followers[4];
        using var client = Watcher.CreateClient(node);

        // The second round shows that watchers release their slots when they disconnect.
        for (var round = 0; round < 2; round++)
        {
            var watchers =
                await Task.WhenAll(Enumerable.Range(0, 100).Select(_ => Watcher.StartAsync(client, "/watch")));

            var response = await node.Client.FetchAsync("/watch");

            response.AssertProblem(HttpStatusCode.ServiceUnavailable);
            response.AssertRetryAfter();
            Array.ForEach(watchers, watcher => watcher.Dispose());
        }
    }
}
