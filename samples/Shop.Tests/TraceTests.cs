using KvStore.Tests.Telemetry;

/// <summary>Checks that a trace runs from the shop's HTTP request to the disk of each follower.</summary>
public sealed class TraceTests
{
    private const int TimeoutMs = 300_000;

    [Fact(Timeout = TimeoutMs)]
    public async Task The_request_is_an_ancestor_of_each_followers_fsync()
    {
        var cancellation = TestContext.Current.CancellationToken;
        await using var telemetry = await OtlpReceiver.StartAsync();
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.Shop_AppHost>(cancellation);
        builder.CreateResourceBuilder<KvStoreResource>("kvstore").WithFollowers(2);
        foreach (var resource in builder.Resources.OfType<IResourceWithEnvironment>())
        {
            builder.CreateResourceBuilder(resource)
                .WithEnvironment("OTEL_EXPORTER_OTLP_ENDPOINT", telemetry.GrpcEndpoint)
                .WithEnvironment("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc");
        }

        await using var app = await builder.BuildAsync(cancellation);
        await app.StartAsync(cancellation);
        await app.ResourceNotifications.WaitForResourceHealthyAsync("shop", cancellation);
        using var browser = new HttpClient { BaseAddress = app.GetEndpoint("shop") };

        await browser.GetStringAsync("/", cancellation);

        await telemetry.WaitForTraceAsync(
            trace => trace.Count(span => span.Name == "append" && DescendsFromRequest(span, trace)) == 2,
            TimeSpan.FromMinutes(2));
    }

    private static bool DescendsFromRequest(ReceivedSpan span, IReadOnlyList<ReceivedSpan> trace) =>
        span.Name == "GET /"
        || trace.Any(parent => parent.SpanId == span.ParentSpanId && DescendsFromRequest(parent, trace));
}
