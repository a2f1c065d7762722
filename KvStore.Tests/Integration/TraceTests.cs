using KvStore.Client;
using KvStore.Web;
using Microsoft.Extensions.Configuration;

namespace KvStore.Tests.Integration;

/// <summary>Checks that trace context follows a write through replication.</summary>
[Collection(AppHostFixture.Name)]
public sealed class TraceTests(AppHostFixture fixture, ITestOutputHelper output) : AppHostTest(fixture, output)
{
    [Fact]
    public async Task A_trace_continues_through_the_primary_endpoint()
    {
        var traceId = ActivityTraceId.CreateRandom().ToHexString();
        var clientSpan = ActivitySpanId.CreateRandom().ToHexString();
        (await Cluster.Primary.Client.PutKeyTracedAsync("relayed", "value", traceId, clientSpan)).AssertOk();

        var spans = await Fixture.Telemetry.WaitForTraceAsync(
            trace => trace[0].TraceId == traceId && trace.Count(span => span.Kind == ActivityKind.Server) == 2,
            Eventually.Deadline);

        var relay = Assert.Single(spans, span => span.ParentSpanId == clientSpan);
        Assert.Equal((Cluster.Primary.Id, "POST /keys"), (relay.ServiceName, relay.Name));
        Assert.Equal(Cluster.Leader.Id, Assert.Single(spans, span => span.ParentSpanId == relay.SpanId).ServiceName);
    }

    [Fact]
    public async Task The_link_of_the_cluster_page_names_the_trace_that_has_the_write()
    {
        var client = new NodeClient(Cluster.Leader.Client);
        var page = WebOptions.Read(new ConfigurationBuilder()
            .AddCommandLine(["--NODES=leader=http://leader", "--ASPIRE_DASHBOARD_URL=http://localhost:18888"])
            .Build());
        var write = await client.WriteAsync(
            Cluster.Leader.Address, new("linked", "value"), ActivityTraceId.CreateRandom(), TestRun.Token);

        var status = await client.GetWriteStatusAsync(Cluster.Leader.Address, write.Version, write.Term, TestRun.Token);
        var spans = await Fixture.Telemetry.WaitForTraceAsync(
            trace => trace.Any(span => span.Kind == ActivityKind.Server
                && Equals(span.Attributes.GetValueOrDefault("kvstore.version"), write.Version)),
            Eventually.Deadline);

        Assert.Equal($"http://localhost:18888/traces/detail/{spans[0].TraceId}", $"{page.GetTraceUrl(status.TraceId)}");
    }

    [Fact]
    public async Task The_trace_of_a_write_is_one_tree_over_six_processes()
    {
        await Cluster.SetLagAsync(20, 120);
        var traceId = ActivityTraceId.CreateRandom().ToHexString();
        var clientSpan = ActivitySpanId.CreateRandom().ToHexString();
        (await Cluster.Leader.Client.PutKeyTracedAsync("traced", "value", traceId, clientSpan)).AssertOk();
        var followers = Cluster.Followers.Select(follower => follower.Id).ToList();

        var spans = await Fixture.Telemetry.WaitForTraceAsync(
            trace => trace[0].TraceId == traceId
                && trace.Any(span => span.ParentSpanId == clientSpan)
                && trace.Any(span => span.Name == "fsync")
                && followers.All(follower => trace.Any(span => span.Name == $"replicate {follower}"))
                && followers.All(follower => trace.Count(span => span.ServiceName == follower) == 2),
            Eventually.Deadline);

        var server = Assert.Single(spans, span => span.ParentSpanId == clientSpan);
        Assert.Equal((ActivityKind.Server, Cluster.Leader.Id), (server.Kind, server.ServiceName));
        Assert.Equal(server.SpanId, Assert.Single(spans, span => span.Name == "fsync").ParentSpanId);
        Assert.Equal(
            server.SpanId, Assert.Single(spans, span => span.Name == "wait for 3 of 5 followers").ParentSpanId);
        foreach (var follower in followers)
        {
            var replicate = Assert.Single(spans, span => span.Name == $"replicate {follower}");
            Assert.Equal(server.SpanId, replicate.ParentSpanId);
            var children = spans.Where(span => span.ServiceName == follower && span.ParentSpanId == replicate.SpanId);
            Assert.Equal(["append", "simulated lag"], children.Select(span => span.Name).Order());
        }
    }
}
