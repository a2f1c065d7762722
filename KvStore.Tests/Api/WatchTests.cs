using System.Net;
using System.Net.ServerSentEvents;
using System.Text.Json;
using KvStore.Cli.Commands;

namespace KvStore.Tests.Api;

/// <summary><c>GET /watch</c>: every committed change, once and in order, on every node.</summary>
[Collection(SharedCluster.Name)]
public sealed class WatchTests(TestCluster cluster)
{
    private readonly string _name = $"watched {Guid.NewGuid()} ";

    [Fact]
    public async Task Every_node_tells_of_the_changes_under_a_prefix_in_the_order_of_the_log()
    {
        await cluster.WaitUntilVisibleEverywhereAsync();
        var watchers = await Task.WhenAll(cluster.Nodes.Select(node => Watcher.StartAsync(node, PathOf(_name))));

        var versions = new List<long>();
        for (var i = 0; i < 20; i++)
        {
            versions.Add((await cluster.Client.PutKeyAsync($"{_name}{i % 3}", $"{i}\n"))
                .AssertJson(HttpStatusCode.OK)
                .GetInt64("version"));
            (await cluster.Client.PutKeyAsync("another", "v")).AssertJson(HttpStatusCode.OK);
        }

        var deleted = (await cluster.Client.DeleteKeyAsync($"{_name}0")).AssertJson(HttpStatusCode.OK);

        foreach (var watcher in watchers)
        {
            for (var i = 0; i < versions.Count; i++)
            {
                var (kind, id, change) = await watcher.NextAsync();
                Assert.Equal(("put", change.GetString("token")), (kind, id));
                Assert.Equal(($"{_name}{i % 3}", $"{i}\n", versions[i]),
                    (change.GetString("key"), change.GetString("value"), change.GetInt64("version")));
            }

            var (last, _, gone) = await watcher.NextAsync();
            Assert.Equal(
                ("delete", $"{_name}0", deleted.GetString("token")),
                (last, gone.GetString("key"), gone.GetString("token")));
            watcher.Dispose();
        }
    }

    [Fact]
    public async Task Who_comes_back_to_another_node_with_the_last_id_misses_nothing_and_gets_a_batch_whole()
    {
        var first = (await cluster.Client.PutKeyAsync($"{_name}a", "1")).AssertJson(HttpStatusCode.OK);
        var second = (await cluster.Client.PostAsync("/batch", new
        {
            writes = (object[])
                [
                    new { key = $"{_name}a", delete = true },
                    new { key = $"{_name}b", value = "2" },
                    new { key = "another", value = "3" }
                ],
        })).AssertJson(HttpStatusCode.OK);

        using var watcher =
            await Watcher.StartAsync(cluster.Leader, $"{PathOf(_name)}&from={first.GetInt64("version")}");
        Assert.Equal(first.GetString("token"), (await watcher.NextAsync()).Id);
        var half = await watcher.NextAsync();
        // It has no id of its own, so the one before counts.
        Assert.Equal(("delete", first.GetString("token")), (half.Kind, half.Id));

        foreach (var node in cluster.Nodes)
        {
            using var back = await Watcher.StartAsync(node, $"{PathOf(_name)}&from=1", half.Id);
            Assert.Equal(("delete", second.GetInt64("version")), (await back.NextAsync()) is var (kind, _, change)
                ? (kind, change.GetInt64("version")) : default);
            Assert.Equal(
                ("put", second.GetString("token")),
                (await back.NextAsync()) is var (next, id, _) ? (next, id) : default);
        }
    }

    [Fact]
    public async Task It_ends_at_once_when_the_node_stops_and_never_tells_of_what_may_be_lost()
    {
        await using var own =
            await TestCluster.StartAsync(new TestCluster { Settings = new() { ["WRITE_TIMEOUT_MS"] = "2000" } });
        using var watcher = await Watcher.StartAsync(own.Leader, "/watch");
        // One is left, which is too few to commit.
        await Task.WhenAll(own.Followers.Skip(1).Select(follower => own.StopNodeAsync(follower.Id)));
        var write = own.Client.PutKeyAsync("lonely", "v");
        await Eventually.IsTrueAsync(
            "the write is in the log",
            async () => (await own.Client.GetKeyAsync("lonely")).Status == HttpStatusCode.OK);

        own.Leader.BeginShutdown();

        Assert.Null((await watcher.NextAsync()).Kind);
        _ = await write;
    }

    [Fact]
    public async Task What_the_log_no_longer_has_is_410_and_who_waits_for_it_is_told()
    {
        var folder = Directory.CreateTempSubdirectory("kvstore-watch-tests-");
        var path = Path.Combine(folder.FullName, "snapshot");
        (await cluster.Client.PutKeyAsync("k", "v")).AssertJson(HttpStatusCode.OK);
        Assert.Equal(0, await SnapshotCommand.RunAsync(["save", "--node", cluster.Leader.Url, path]));
        await using var restored = new TestCluster();
        Assert.Equal(
            0, await SnapshotCommand.RunAsync(["restore", path, "--data", restored.GetDataDirectory("leader")]));
        folder.Delete(recursive: true);

        // A follower with an empty log, which gets all that was in it as a snapshot.
        using var watcher = await Watcher.StartAsync(await restored.StartNodeAsync("follower1"), "/watch?from=1");
        foreach (var id in (string[])["leader", "follower2", "follower3", "follower4", "follower5"])
        {
            await restored.StartNodeAsync(id);
        }

        await restored.WaitUntilHealthyAsync();

        var (kind, _, problem) = await watcher.NextAsync();
        Assert.Equal(("lost", 410), (kind, problem.GetInt64("status")));
        Assert.Null((await watcher.NextAsync()).Kind);
        (await restored.Client.FetchAsync("/watch?from=1")).AssertProblem(HttpStatusCode.Gone);
    }

    [Theory]
    [InlineData("x")]
    [InlineData("-1")]
    [InlineData("")]
    public async Task Nonsense_is_422(string from)
    {
        (await cluster.Client.FetchAsync($"/watch?from={from}")).AssertProblem(HttpStatusCode.UnprocessableEntity);
        (await cluster.Client.RequestAsync(HttpMethod.Get, "/watch", header: ("Last-Event-ID", from)))
            .AssertProblem(HttpStatusCode.UnprocessableEntity);
    }

    [Fact]
    public async Task So_many_may_watch_a_node_and_no_more()
    {
        // Twice, since those who went away make room.
        for (var round = 0; round < 2; round++)
        {
            var watchers = await Task.WhenAll(
                Enumerable.Range(0, 100).Select(_ => Watcher.StartAsync(cluster.Followers[4], "/watch")));

            var refused = await cluster.Followers[4].Client.FetchAsync("/watch");

            refused.AssertProblem(HttpStatusCode.ServiceUnavailable);
            refused.AssertRetryAfter();
            Assert.All(watchers, watcher => watcher.Dispose());
        }
    }

    private static string PathOf(string prefix) => $"/watch?prefix={Uri.EscapeDataString(prefix)}";

    private sealed class Watcher(HttpResponseMessage response, SseParser<string> parser) : IDisposable
    {
        private readonly IAsyncEnumerator<SseItem<string>> _events = parser.EnumerateAsync().GetAsyncEnumerator();

        public static async Task<Watcher> StartAsync(TestNode node, string path, string? lastEventId = null)
        {
            // Those of the test before may still hold every place: a node sees a moment later that they have gone.
            var response = await Eventually.WaitForAsync(
                () =>
                {
                    var request = new HttpRequestMessage(HttpMethod.Get, path);
                    request.Headers.TryAddWithoutValidation("Last-Event-ID", lastEventId is null ? [] : [lastEventId]);
                    return node.Client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
                },
                response => response.StatusCode != HttpStatusCode.ServiceUnavailable,
                response => $"{response.StatusCode}",
                "a place");
            Assert.Equal(
                (HttpStatusCode.OK, "text/event-stream"),
                (response.StatusCode, response.Content.Headers.ContentType?.MediaType));
            return new Watcher(response, SseParser.Create(await response.Content.ReadAsStreamAsync()));
        }

        // The id is what a client sends that comes back now. Nothing when it has ended.
        public async Task<(string? Kind, string Id, JsonElement Change)> NextAsync() =>
            await _events.MoveNextAsync().AsTask().WaitAsync(TimeSpan.FromMinutes(1))
            ? (_events.Current.EventType, parser.LastEventId, JsonDocument.Parse(_events.Current.Data).RootElement)
            : default;

        public void Dispose() => response.Dispose();
    }
}
