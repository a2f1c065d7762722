using KvStore.ServiceDefaults;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Time.Testing;
using OpenTelemetry.Trace;

namespace KvStore.Tests.ServiceDefaults;

public sealed class TraceSamplerTests
{
    private const string IncomingRequest = "Microsoft.AspNetCore.Hosting.HttpRequestIn";
    private const string OutgoingRequest = "System.Net.Http.HttpRequestOut";

    private readonly FakeTimeProvider _time = new();

    [Theory]
    [InlineData(null, true)]
    [InlineData("always_on", true)] // Aspire sets this for every service.
    [InlineData("parentbased_always_on", true)]
    [InlineData("parentbased_traceidratio", false)]
    [InlineData("always_off", false)]
    public void The_rate_limit_replaces_only_the_always_on_samplers(string? samplerName, bool isRateLimited)
    {
        var configuration = new ConfigurationBuilder()
            .AddInMemoryCollection([new("OTEL_TRACES_SAMPLER", samplerName)])
            .Build();

        Assert.Equal(isRateLimited, TelemetrySettings.Read(configuration).TracesPerSecond is not null);
    }

    [Theory]
    [InlineData(50, 500, 505)] // Ten seconds at the rate, plus the burst.
    [InlineData(0.5, 5, 6)]
    public void Traces_start_at_the_configured_rate(double tracesPerSecond, int minTraces, int maxTraces)
    {
        var sampler = new TraceSampler(tracesPerSecond, _time);
        var sampled = 0;
        for (var ms = 0; ms < 10_000; ms++)
        {
            sampled += IsSampled(sampler, "write") ? 1 : 0;
            _time.Advance(TimeSpan.FromMilliseconds(1));
        }

        Assert.InRange(sampled, minTraces, maxTraces);
    }

    [Fact]
    public void Concurrent_threads_share_one_burst()
    {
        var sampler = new TraceSampler(10_000, _time);
        var sampled = 0;

        Parallel.For(0, 100_000, _ => Interlocked.Add(ref sampled, IsSampled(sampler, "write") ? 1 : 0));

        Assert.Equal(1_000, sampled);
    }

    [Fact]
    public void Incoming_requests_are_rate_limited_by_the_filter_unless_they_have_a_parent()
    {
        var sampler = new TraceSampler(1, _time);

        Assert.True(IsSampled(sampler, IncomingRequest));
        Assert.True(PassesFilter(sampler));
        Assert.False(PassesFilter(sampler));
        Assert.True(PassesFilter(sampler, parentId: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"));
    }

    [Fact]
    public void A_background_request_starts_no_trace_and_consumes_no_token()
    {
        var sampler = new TraceSampler(1, _time);

        Assert.False(IsSampled(sampler, OutgoingRequest));
        Assert.True(IsSampled(sampler, "write"));
    }

    private static bool IsSampled(TraceSampler sampler, string name)
    {
        var parameters = new SamplingParameters(default, ActivityTraceId.CreateRandom(), name, ActivityKind.Internal);
        return sampler.ShouldSample(parameters).Decision == SamplingDecision.RecordAndSample;
    }

    private static bool PassesFilter(TraceSampler sampler, string? parentId = null)
    {
        using var request = new Activity(IncomingRequest);
        if (parentId is not null)
        {
            request.SetParentId(parentId);
        }

        request.Start();
        return sampler.ShouldSampleCurrentRequest();
    }
}
