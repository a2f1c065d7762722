using Xunit.Abstractions;

namespace KvStore.Tests.Integration;

/// <summary>Checks that trace context follows a write through replication.</summary>
[Collection(IntegrationTests.Name)]
public sealed class TraceTests(ClusterFixture fixture, ITestOutputHelper output) : ClusterTest(fixture, output)
{
    [Fact]
    public async Task A_trace_continues_through_the_primary_endpoint()
    {
        var traceId = ActivityTraceId.CreateRandom().ToHexString();
        var clientSpan = ActivitySpanId.CreateRandom().ToHexString();
        var write = await Cluster.WriteAsync("relayed", "value", $"00-{traceId}-{clientSpan}-01", Cluster.Primary);
        Assert.True(write.IsAcknowledged, write.Detail);

        var spans = await Cluster.Telemetry.WaitForTraceAsync(
            trace => trace[0].TraceId == traceId && trace.Count(span => span.Kind == ActivityKind.Server) == 2,
            Cluster.Deadline);

        var relay = Assert.Single(spans, span => span.ParentSpanId == clientSpan);
        Assert.Equal(Cluster.Primary, relay.ServiceName);
        Assert.Equal(Cluster.Leader, Assert.Single(spans, span => span.ParentSpanId == relay.SpanId).ServiceName);
    }

    [Fact]
    public async Task The_trace_of_a_write_is_one_tree_over_six_processes()
    {
        await Cluster.SetLagAsync(20, 120);
        var traceId = ActivityTraceId.CreateRandom().ToHexString();
        var clientSpan = ActivitySpanId.CreateRandom().ToHexString();
        var write = await Cluster.WriteAsync("traced", "value", traceParent: $"00-{traceId}-{clientSpan}-01");
        Assert.True(write.IsAcknowledged, write.Detail);

        var spans = await Cluster.Telemetry.WaitForTraceAsync(
            trace => trace[0].TraceId == traceId
                && trace.Any(span => span.ParentSpanId == clientSpan)
                && trace.Any(span => span.Name == "commit")
                && Cluster.Followers.All(follower => trace.Any(span => span.Name == $"replicate {follower}"))
                && Cluster.Followers.All(follower => trace.Count(span => span.ServiceName == follower) == 2),
            Cluster.Deadline);

        var server = Assert.Single(spans, span => span.ParentSpanId == clientSpan);
        Assert.Equal((ActivityKind.Server, Cluster.Leader), (server.Kind, server.ServiceName));
        Assert.Equal(server.SpanId, Assert.Single(spans, span => span.Name == "commit").ParentSpanId);
        Assert.Equal(
            server.SpanId, Assert.Single(spans, span => span.Name == "wait for 3 of 5 followers").ParentSpanId);
        foreach (var follower in Cluster.Followers)
        {
            var replicate = Assert.Single(spans, span => span.Name == $"replicate {follower}");
            Assert.Equal(server.SpanId, replicate.ParentSpanId);
            var children = spans.Where(span => span.ServiceName == follower && span.ParentSpanId == replicate.SpanId);
            Assert.Equal(["append", "simulated lag"], children.Select(span => span.Name).Order());
        }
    }
}
