using System.Net;
using KvStore.Tests.Redis;
using KvStore.Tests.Telemetry;

namespace KvStore.Tests.Api;

/// <summary>
/// What a write's trace tells. All nodes are in this process, so the leader's exporter has the followers' spans too.
/// </summary>
public sealed class WriteTraceTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    private readonly string _traceId = ActivityTraceId.CreateRandom().ToHexString();
    private OtlpReceiver? _receiver;

    private OtlpReceiver Receiver =>
        _receiver ?? throw new InvalidOperationException("The receiver has not been started.");

    public async Task InitializeAsync() => _receiver = await OtlpReceiver.StartAsync();

    public async Task DisposeAsync() => await Receiver.DisposeAsync();

    [Fact]
    public async Task It_shows_the_wait_for_the_quorum_the_commit_and_each_followers_work_and_lag()
    {
        await using var cluster = await StartAsync(new() { ["MIN_DELAY_MS"] = "20", ["MAX_DELAY_MS"] = "120" });

        var answer = (await cluster.Client.PutKeyTracedAsync("k", "v", _traceId)).AssertJson(HttpStatusCode.OK);

        // The request, the wait, the commit, and for each follower its share, its append and its lag.
        await Receiver.WaitForAsync(() => Trace().Count == 18, Deadline);
        var request = Assert.Single(Trace(), span => span.Kind == ActivityKind.Server);
        Assert.Equal((answer.GetInt64("version"), 3L, "success"),
            (request.Attributes["kvstore.version"],
                request.Attributes["kvstore.write_quorum"],
                request.Attributes["kvstore.outcome"]));
        Assert.Equal(request.SpanId, Assert.Single(Trace(), span => span.Name == "commit").ParentSpanId);
        var shares = Trace()
            .Where(span => span.Name.StartsWith("replicate ", StringComparison.Ordinal))
            .OrderBy(span => span.End)
            .ToList();
        Assert.Equal(
            cluster.Followers.Select(node => $"replicate {node.Id}"), shares.Select(span => span.Name).Order());
        Assert.All(shares, share =>
        {
            Assert.Equal(request.SpanId, share.ParentSpanId);
            var append = Assert.Single(Trace(), span => span.Name == "append" && span.ParentSpanId == share.SpanId);
            var lag = Assert.Single(Trace(), span => span.Name == "simulated lag" && span.ParentSpanId == share.SpanId);
            Assert.InRange((lag.End - lag.Start).TotalMilliseconds, 20, 120);
            Assert.True(
                append.End <= share.End && lag.End <= share.End, "A follower went on working after it had confirmed.");
        });

        // It ends at the third confirmation.
        var wait = Assert.Single(Trace(), span => span.Name == "wait for 3 of 5 followers");
        Assert.Equal((request.SpanId, ActivityStatusCode.Unset), (wait.ParentSpanId, wait.Status));
        Assert.InRange(wait.End, shares[2].End, request.End);

        // A write of a Redis client begins a trace of its own.
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        Assert.Equal("+OK", await redis.ExecuteAsync("SET k v"));
        await Receiver.WaitForAsync(() =>
            Receiver.Spans.Any(span =>
                span.Name == "set" && Receiver.Spans.Any(wait => wait.ParentSpanId == span.SpanId)), Deadline);
    }

    [Fact]
    public async Task A_write_without_its_quorum_is_an_error_that_says_how_many_confirmed()
    {
        await using var cluster = await StartAsync(new() { ["WRITE_QUORUM"] = "5", ["WRITE_TIMEOUT_MS"] = "5000" });
        (await cluster.Client.PostAdminAsync("/admin/replication/follower3/pause")).AssertJson(HttpStatusCode.OK);

        (await cluster.Client.PutKeyTracedAsync("k", "v", _traceId)).AssertProblem(HttpStatusCode.ServiceUnavailable);

        await Receiver.WaitForAsync(() => Trace().Any(span => span.Kind == ActivityKind.Server)
            && Trace().Any(span => span.Name.StartsWith("wait", StringComparison.Ordinal)), Deadline);
        var request = Assert.Single(Trace(), span => span.Kind == ActivityKind.Server);
        var tags = request.Attributes;
        Assert.Equal(
            ("unknown", 4L, 5L),
            (tags["kvstore.outcome"], tags["kvstore.replicated_to"], tags["kvstore.write_quorum"]));
        Assert.StartsWith("4 of 5 confirmations: ", request.StatusMessage, StringComparison.Ordinal);
        Assert.Equal(
            ActivityStatusCode.Error, Assert.Single(Trace(), span => span.Name == "wait for 5 of 5 followers").Status);
    }

    // The sampler sees the requests of every test in this process, and at the usual rate they would take this one's
    // place.
    private Task<TestCluster> StartAsync(Dictionary<string, string> settings) => TestCluster.StartAsync(new TestCluster
    {
        Settings = new(settings)
        {
            ["OTEL_EXPORTER_OTLP_ENDPOINT"] = Receiver.GrpcEndpoint,
            ["OTEL_BSP_SCHEDULE_DELAY"] = "100",
            ["OTEL_TRACES_SAMPLER_ARG"] = "1000000",
        },
    });

    private List<ReceivedSpan> Trace() =>
        [.. Receiver.Spans.Where(span => span.TraceId == _traceId).DistinctBy(span => span.SpanId)];
}
