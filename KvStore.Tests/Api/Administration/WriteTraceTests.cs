using System.Net;
using KvStore.Tests.Telemetry;
using Shop;
using StackExchange.Redis;

namespace KvStore.Tests.Api;

/// <summary>
/// The spans of a traced write. All nodes share this process, so each exporter also sends the other nodes' spans.
/// </summary>
[Trait(Speed.Trait, Speed.Medium)]
[Collection(TracingTests.Name)]
public sealed class WriteTraceTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    private string _traceId = ActivityTraceId.CreateRandom().ToHexString();
    private OtlpReceiver _receiver = null!;

    public async ValueTask InitializeAsync() => _receiver = await OtlpReceiver.StartAsync();

    public async ValueTask DisposeAsync() => await _receiver.DisposeAsync();

    [Fact]
    public async Task A_trace_has_spans_for_the_quorum_wait_the_fsync_and_each_followers_append_and_lag()
    {
        await using var cluster =
            await StartClusterAsync(size: 6, new() { ["MIN_DELAY_MS"] = "20", ["MAX_DELAY_MS"] = "120" });

        var write = (await cluster.Client.PutKeyTracedAsync("k", "v", _traceId)).AssertOk();

        // The request, the quorum wait and the fsync, plus "replicate", "append" and "simulated lag" per follower.
        // A new leader can also make the write wait.
        await _receiver.WaitForAsync(
            () => GetSpans().Count(span => !span.Attributes.ContainsKey("kvstore.reason")) == 3 + (5 * 3), Deadline);
        var spans = GetSpans();
        var request = Assert.Single(spans, span => span.Kind == ActivityKind.Server);
        Assert.Equal(write.GetInt64("version"), request.Attributes["kvstore.version"]);
        Assert.Equal(3L, request.Attributes["kvstore.write_quorum"]);
        Assert.Equal("success", request.Attributes["kvstore.outcome"]);
        Assert.Equal(request.SpanId, Assert.Single(spans, span => span.Name == "fsync").ParentSpanId);

        var replications = spans
            .Where(span => span.Name.StartsWith("replicate ", StringComparison.Ordinal))
            .OrderBy(span => span.End)
            .ToList();
        Assert.Equal(
            cluster.Followers.Select(node => $"replicate {node.Id}"), replications.Select(span => span.Name).Order());
        foreach (var replication in replications)
        {
            Assert.Equal(request.SpanId, replication.ParentSpanId);
            var children = spans.FindAll(span => span.ParentSpanId == replication.SpanId);
            var append = Assert.Single(children, span => span.Name == "append");
            var lag = Assert.Single(children, span => span.Name == "simulated lag");
            Assert.InRange((lag.End - lag.Start).TotalMilliseconds, 20, 120); // The drawn lag, not a measurement.
            Assert.True(append.End <= replication.End, "The append ended after the acknowledgement.");
            Assert.True(lag.End <= replication.End, "The simulated lag ended after the acknowledgement.");
        }

        // The wait ends with the third acknowledgement.
        var wait = Assert.Single(spans, span => span.Name == "wait for 3 of 5 followers");
        Assert.Equal(request.SpanId, wait.ParentSpanId);
        Assert.Equal(ActivityStatusCode.Unset, wait.Status);
        Assert.InRange(wait.End, replications[2].End, request.End);
    }

    [Fact]
    public async Task A_write_that_waits_before_it_is_logged_has_the_reason_in_its_trace_and_in_a_metric()
    {
        await using var cluster = await StartClusterAsync(size: 2, []);
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        await redis.ExecutePipelineAsync($"TRACEPARENT {CreateTraceParent()}", $"SET k {new string('v', 3 << 20)}");

        var wait = await WaitForSpanAsync("wait for fragments");
        Assert.Equal((await WaitForSpanAsync("SET")).SpanId, wait.ParentSpanId);
        Assert.Equal("fragments", wait.Attributes["kvstore.reason"]);
        var metrics = await cluster.Client.GetStringAsync("/metrics", TestRun.Token);
        Assert.Matches("""kvstore_write_waits_total{.*kvstore_reason="fragments".*} 1\b""", metrics);
        Assert.Matches("""kvstore_write_wait_time_seconds_total{.*kvstore_reason="quota".*} 0\s""", metrics);
    }

    [Fact]
    public async Task A_Redis_write_starts_its_own_trace()
    {
        await using var cluster = await StartClusterAsync(size: 2, []);
        using var redis = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        Assert.Equal("+OK", await redis.ExecuteAsync("SET k v"));

        await _receiver.WaitForAsync(() => _receiver.Spans.Any(span => span.Name == "SET" && HasChild(span)), Deadline);

        bool HasChild(ReceivedSpan parent) => _receiver.Spans.Any(span => span.ParentSpanId == parent.SpanId);
    }

    [Theory]
    [InlineData("true", "SET 'city'", "/keys/city")]
    [InlineData("false", "SET", "/keys/{key}")]
    public async Task A_span_names_the_client_and_the_database_and_optionally_the_key(
        string tracesKeys, string query, string path)
    {
        await using var cluster = await StartClusterAsync(size: 1, new() { ["TRACE_KEYS"] = tracesKeys });
        using var redis = await cluster.Leader.ConnectRedisAsync();
        using var read = new HttpRequestMessage(HttpMethod.Get, "/keys/city");
        read.Headers.Add("traceparent", CreateTraceParent());

        await redis.ExecutePipelineAsync(
            "SELECT 2", "CLIENT SETNAME ada", $"TRACEPARENT {CreateTraceParent()}", "SET city secret", "INCR untraced");
        await cluster.Client.RequestAsync(read);

        Assert.Equal(path, (await WaitForSpanAsync("GET /keys/{key}")).Attributes["url.path"]);
        var attributes = (await WaitForSpanAsync("SET")).Attributes;
        Assert.Equal(query, attributes["db.query.text"]);
        Assert.Equal("2", attributes["db.namespace"]);
        Assert.Equal("ada", attributes["kvstore.client.name"]);
        Assert.Equal("127.0.0.1", attributes["client.address"]);
        Assert.DoesNotContain(GetSpans(), span => span.Name == "INCR");
        Assert.StartsWith("-ERR the context", await redis.ExecuteAsync("TRACEPARENT 1"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_span_has_no_argument_that_is_not_a_key()
    {
        await using var cluster = await StartClusterAsync(size: 1, []);
        using var redis = await cluster.Leader.ConnectRedisAsync();

        await redis.ExecutePipelineAsync(
            $"TRACEPARENT {CreateTraceParent()}",
            "FUNCTION LOAD REPLACE \"#!lua name=secret\nredis.register_function('f', function() end)\"");

        Assert.Equal("FUNCTION", (await WaitForSpanAsync("FUNCTION")).Attributes["db.query.text"]);
    }

    [Fact]
    public async Task Concurrent_callers_of_one_multiplexer_each_continue_their_own_span()
    {
        const int Count = 100;
        await using var cluster = await StartClusterAsync(size: 1, []);
        await using var redis = await ConnectionMultiplexer.ConnectAsync(
            $"{cluster.Leader.RedisAddress},connectTimeout=60000,syncTimeout=60000");

        await Task.WhenAll(Enumerable.Range(0, Count).Select(_ => Task.Run(async () =>
        {
            using var request = new Activity("request").SetParentId(CreateTraceParent()).Start();
            Assert.Equal(1, await redis.GetDatabase().TracedAsync(db => db.StringIncrementAsync($"{request.SpanId}")));
        })));

        await _receiver.WaitForAsync(() => GetSpans().Count(span => span.Name == "MULTI INCR") == Count, Deadline);
        Assert.All(
            GetSpans().Where(span => span.Name == "MULTI INCR"),
            span => Assert.Equal($"MULTI INCR '{span.ParentSpanId}'", span.Attributes["db.query.text"]));
    }

    [Fact]
    public async Task The_wait_for_the_next_leader_is_in_the_trace_of_each_request()
    {
        await using var exporter = await StartClusterAsync(size: 1, []);
        await using var test = await Proxy.RelayScenario.StartAsync();
        var idle = await test.ConnectAsync($"TRACEPARENT {CreateTraceParent()}");
        var waiting = await test.ConnectAsync($"TRACEPARENT {CreateTraceParent()}");
        test.SilenceLeader();
        await waiting.SendPipelineAsync("INCR n");
        var write = test.Proxy.Client.PutKeyTracedAsync("city", "Soroca", _traceId);
        await test.WaitForReplyAsync("EXISTS n city", ":2");

        await test.CrashLeaderAsync();

        Assert.Equal(":1", await waiting.ReadReplyAsync());
        (await write).AssertOk();
        await _receiver.WaitForAsync(
            () => GetSpans().Where(span => span.Name == "wait for leader").DistinctBy(s => s.ParentSpanId).Count() == 2,
            Deadline);
        await idle.ExecuteAsync("DECR n"); // Its context has moved to the next leader with it.
        await WaitForSpanAsync("DECR");
    }

    [Fact]
    public async Task A_failover_is_a_trace_with_a_span_for_each_step()
    {
        await using var exporter = await StartClusterAsync(size: 1, []);
        await using var test = await Proxy.RelayScenario.StartAsync();
        var client = await test.ConnectAsync("PING");
        test.SilenceLeader();
        await client.SendPipelineAsync("INCR n");
        await test.WaitForReplyAsync("EXISTS n", ":1");

        (await test.Cluster.PostAdminAsync("/admin/cut/600")).AssertOk();

        Assert.Equal(":1", await client.ReadReplyAsync());
        await Eventually.IsTrueAsync("the trace to be recorded", async () =>
        {
            var failover = (await test.Proxy.GetJsonAsync("/replication")).GetProperty("last_failover");
            _traceId = failover.TryGetProperty("trace_id", out var id) ? $"{id}" : "";
            return _traceId.Length > 0;
        });
        foreach (var name in new[] { "failover", "detection", "election", "lease wait", "first commit", "recovery" })
        {
            await WaitForSpanAsync(name);
        }
    }

    [Fact]
    public async Task A_write_that_misses_its_quorum_has_an_error_status_with_the_acknowledgement_count()
    {
        const string WaitSpanName = "wait for 2 of 2 followers";
        await using var cluster = await StartClusterAsync(
            size: 3, new() { ["WRITE_QUORUM"] = "2", ["WRITE_TIMEOUT_MS"] = "3000" });
        await cluster.PauseReplicationAsync("follower2");

        (await cluster.Client.PutKeyTracedAsync("k", "v", _traceId)).AssertProblem(HttpStatusCode.ServiceUnavailable);

        await _receiver.WaitForAsync(() => GetSpans().Any(span => span.Kind == ActivityKind.Server), Deadline);
        await _receiver.WaitForAsync(() => GetSpans().Any(span => span.Name == WaitSpanName), Deadline);
        var spans = GetSpans();
        var request = Assert.Single(spans, span => span.Kind == ActivityKind.Server);
        Assert.Equal("unknown", request.Attributes["kvstore.outcome"]);
        Assert.Equal(1L, request.Attributes["kvstore.replicated_to"]);
        Assert.Equal(2L, request.Attributes["kvstore.write_quorum"]);
        Assert.StartsWith("1 of 2 confirmations: ", request.StatusMessage, StringComparison.Ordinal);
        Assert.Equal(ActivityStatusCode.Error, Assert.Single(spans, span => span.Name == WaitSpanName).Status);
        Assert.All(
            spans.Where(span => span.Status == ActivityStatusCode.Error),
            span => Assert.Contains("error.type", span.Attributes.Keys));
    }

    [Fact]
    public async Task A_Redis_write_that_gets_an_error_has_its_code_as_the_type()
    {
        await using var cluster = await StartClusterAsync(size: 1, settings: []);
        using var redis = await cluster.Leader.ConnectRedisAsync();

        await redis.ExecutePipelineAsync("SET k v", $"TRACEPARENT {CreateTraceParent()}", "LPUSH k v");

        var span = await WaitForSpanAsync("LPUSH");
        Assert.Equal(ActivityStatusCode.Error, span.Status);
        Assert.Equal("WRONGTYPE", span.Attributes["error.type"]);
        Assert.Equal("WRONGTYPE", span.Attributes["db.response.status_code"]);
    }

    [Fact]
    public async Task A_Redis_write_that_a_follower_refuses_is_a_failed_span()
    {
        await using var cluster = await StartClusterAsync(size: 3, settings: []);
        using var redis = await cluster.Followers[0].ConnectRedisAsync();

        var replies = await redis.ExecutePipelineAsync($"TRACEPARENT {CreateTraceParent()}", "SET k v");

        var span = await WaitForSpanAsync("SET");
        Assert.StartsWith($"-{span.Attributes["error.type"]} ", replies[1], StringComparison.Ordinal);
    }

    private string CreateTraceParent() => $"00-{_traceId}-{ActivitySpanId.CreateRandom()}-01";

    private async Task<ReceivedSpan> WaitForSpanAsync(string name)
    {
        await _receiver.WaitForAsync(() => GetSpans().Exists(span => span.Name == name), Deadline);
        return GetSpans().First(span => span.Name == name);
    }

    private Task<TestCluster> StartClusterAsync(int size, Dictionary<string, string> settings)
    {
        settings["OTEL_EXPORTER_OTLP_ENDPOINT"] = _receiver.GrpcEndpoint;
        settings["OTEL_BSP_SCHEDULE_DELAY"] = "100";

        // The sampler sees the requests of all tests in this process, which would exhaust its default rate limit.
        settings["OTEL_TRACES_SAMPLER_ARG"] = "1000000";
        return TestCluster.StartAsync(new TestCluster { Size = size, Settings = settings });
    }

    // Returns the spans of this test's trace, without the duplicates from the other nodes' exporters.
    private List<ReceivedSpan> GetSpans() =>
        [.. _receiver.Spans.Where(span => span.TraceId == _traceId).DistinctBy(span => span.SpanId)];
}
