using KvStore.ServiceDefaults.Configuration;
using KvStore.ServiceDefaults.Telemetry;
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
    [InlineData("always_on", true)] // Aspire sets it for every service.
    [InlineData("parentbased_always_on", true)]
    [InlineData("parentbased_traceidratio", false)]
    [InlineData("always_off", false)]
    public void Who_asks_for_every_trace_gets_the_limit_and_the_others_are_the_SDKs(string? name, bool isLimited)
    {
        var configuration =
            new ConfigurationBuilder().AddInMemoryCollection([new("OTEL_TRACES_SAMPLER", name)]).Build();

        Assert.Equal(isLimited, TraceSampler.FromEnvironment(new SettingsReader(configuration)) is not null);
    }

    [Theory]
    [InlineData(50, 500, 505)] // Ten seconds, and the burst of a tenth of a second.
    [InlineData(0.5, 5, 6)]
    public void No_more_traces_begin_than_the_rate_allows(double perSecond, int min, int max)
    {
        var sampler = new TraceSampler(perSecond, _time);
        var begun = 0;
        for (var ms = 0; ms < 10_000; ms++)
        {
            begun += IsSampled(sampler, "write") ? 1 : 0;
            _time.Advance(TimeSpan.FromMilliseconds(1));
        }

        Assert.InRange(begun, min, max);
    }

    [Fact]
    public void Threads_that_ask_at_once_share_the_limit()
    {
        var sampler = new TraceSampler(10_000, _time);
        var begun = 0;

        Parallel.For(0, 100_000, _ => Interlocked.Add(ref begun, IsSampled(sampler, "write") ? 1 : 0));

        Assert.Equal(1_000, begun);
    }

    [Fact]
    public void A_request_is_decided_on_when_its_path_is_known_and_follows_its_parent()
    {
        var sampler = new TraceSampler(1, _time);

        Assert.True(IsSampled(sampler, IncomingRequest));
        Assert.True(Admits(sampler));
        Assert.False(Admits(sampler));
        Assert.True(Admits(sampler, parent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"));
    }

    [Fact]
    public void A_background_call_begins_no_trace_and_takes_no_place()
    {
        var sampler = new TraceSampler(1, _time);

        Assert.False(IsSampled(sampler, OutgoingRequest));
        Assert.True(IsSampled(sampler, "write"));
    }

    private static bool IsSampled(TraceSampler sampler, string name) =>
        sampler.ShouldSample(new(default, ActivityTraceId.CreateRandom(), name, ActivityKind.Internal)).Decision
            == SamplingDecision.RecordAndSample;

    private static bool Admits(TraceSampler sampler, string? parent = null)
    {
        using var request = new Activity(IncomingRequest);
        if (parent is not null)
        {
            request.SetParentId(parent);
        }

        request.Start();
        return sampler.ShouldSampleCurrentRequest();
    }
}
