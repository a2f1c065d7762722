using KvStore.Tests.Telemetry;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using OpenTelemetry.Trace;

namespace KvStore.Tests.ServiceDefaults;

/// <summary>Tests what a service exports over OTLP.</summary>
/// <remarks>
/// A tracer provider receives the spans of every test in the process, so these tests filter by path or by port.
/// </remarks>
[Collection(TracingTests.Name)]
public sealed class TelemetryExportTests
{
    private const string GreetingLog = "Said hello";

    private static readonly TimeSpan ExportTimeout = TimeSpan.FromSeconds(60);

    [Theory]
    [InlineData(null, "follower1")]
    [InlineData("leader", "leader")]
    public async Task All_signals_are_exported_under_the_node_ID_unless_a_service_name_is_set(
        string? serviceName, string expectedName)
    {
        await using var receiver = await OtlpReceiver.StartAsync();
        var settings = CreateExportSettings(receiver);
        settings["NODE_ID"] = "follower1";
        settings["OTEL_SERVICE_NAME"] = serviceName;
        await using var service = await StartServiceAsync(settings);

        await GetAsync(service, "/hello");
        await receiver.WaitForAsync(
            () => receiver.Spans.Any(IsHello) && receiver.Logs.Any(IsGreeting) && receiver.Metrics.Any(IsDuration),
            ExportTimeout);

        var span = Assert.Single(receiver.Spans, IsHello);
        var log = Assert.Single(receiver.Logs, IsGreeting);
        Assert.Equal(expectedName, span.ServiceName);
        Assert.Equal(expectedName, log.ServiceName);
        Assert.Equal(expectedName, receiver.Metrics.First(IsDuration).ServiceName);
        Assert.Equal(span.TraceId, log.TraceId);

        static bool IsHello(ReceivedSpan span) => Equals(span.Attributes.GetValueOrDefault("url.path"), "/hello");

        static bool IsGreeting(ReceivedLog log) => log.Body == GreetingLog;

        static bool IsDuration(ReceivedMetric metric) => metric.Name == "http.server.request.duration";
    }

    [Fact]
    public async Task Probes_scrapes_and_replication_requests_are_not_traced()
    {
        string[] paths = ["/health", "/alive", "/metrics", "/replicate", "/replicate/greeting", "/fan-out", "/hello"];
        await using var receiver = await OtlpReceiver.StartAsync();
        long port;
        await using (var service = await StartServiceAsync(CreateExportSettings(receiver)))
        {
            port = service.Port;
            foreach (var path in paths)
            {
                await GetAsync(service, path);
            }

            // Spans are exported in order, so any unwanted span arrives no later than the four expected ones.
            await receiver.WaitForAsync(() => GetServiceSpans().Count() >= 4, ExportTimeout);
        }

        Assert.Equal(
            ["Client /hello", "Server /fan-out", "Server /hello", "Server /hello"],
            GetServiceSpans().Select(span => $"{span.Kind} {GetPath(span)}").Order(StringComparer.Ordinal));

        IEnumerable<ReceivedSpan> GetServiceSpans() =>
            receiver.Spans.Where(span => Equals(span.Attributes.GetValueOrDefault("server.port"), port));

        static object GetPath(ReceivedSpan span) =>
            span.Attributes.GetValueOrDefault("url.path") ?? new Uri((string)span.Attributes["url.full"]!).AbsolutePath;
    }

    [Fact]
    public async Task Tracing_is_disabled_without_an_OTLP_endpoint()
    {
        await using var service = await StartServiceAsync([]);

        Assert.Null(service.Services.GetService<TracerProvider>());
    }

    [Fact]
    public void All_invalid_settings_are_reported_in_one_message()
    {
        var builder = TestService.CreateBuilder(new()
        {
            ["OTEL_EXPORTER_OTLP_ENDPOINT"] = "dashboard:4317",
            ["OTEL_TRACES_SAMPLER_ARG"] = "many",
        });

        var error = Assert.Throws<OptionsValidationException>(builder.AddServiceDefaults);

        Assert.Contains("OTEL_EXPORTER_OTLP_ENDPOINT is 'dashboard:4317', but must be an absolute URL", error.Message);
        Assert.Contains("OTEL_TRACES_SAMPLER_ARG is 'many', but must be a number from", error.Message);
    }

    private static Dictionary<string, string?> CreateExportSettings(OtlpReceiver receiver) => new()
    {
        ["OTEL_EXPORTER_OTLP_ENDPOINT"] = receiver.GrpcEndpoint,
        ["OTEL_BSP_SCHEDULE_DELAY"] = "200",
        ["OTEL_BLRP_SCHEDULE_DELAY"] = "200",
        ["OTEL_METRIC_EXPORT_INTERVAL"] = "500",

        // Samples every trace. With the default sampler, other tests' requests could use up the rate limit.
        ["OTEL_TRACES_SAMPLER"] = "parentbased_traceidratio",
    };

    private static Task<TestService> StartServiceAsync(Dictionary<string, string?> settings) =>
        TestService.StartAsync(settings, map: MapEndpoints);

    private static void MapEndpoints(WebApplication app)
    {
        // No other test class may use this path.
        app.MapGet("/hello", (ILoggerFactory loggerFactory) =>
        {
            LogGreeting(loggerFactory.CreateLogger("KvStore.Tests"));
            return "hello";
        });
        app.MapGet("/replicate/{**rest}", () => "replicated");
        app.MapGet("/fan-out", async (IHttpClientFactory clientFactory) =>
        {
            using var client = clientFactory.CreateClient();
            await client.GetStringAsync(app.Urls.First() + "/health");
            await client.GetStringAsync(app.Urls.First() + "/replicate");
            return await client.GetStringAsync(app.Urls.First() + "/hello");
        });
    }

    private static void LogGreeting(ILogger logger) =>
        logger.Log(LogLevel.Information, new EventId(1), GreetingLog, exception: null, static (text, _) => text);

    private static async Task GetAsync(TestService service, string path)
    {
        // Propagation is off, so that the request starts a new trace regardless of other listeners in this process.
        using var client = new HttpClient(new SocketsHttpHandler { ActivityHeadersPropagator = null });
        await client.GetStringAsync(service.Address + path);
    }
}
