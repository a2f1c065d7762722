using KvStore.Tests.Telemetry;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using OpenTelemetry.Trace;

namespace KvStore.Tests.ServiceDefaults;

public sealed class TelemetryExportTests
{
    [Theory]
    [InlineData(null, "follower1")]
    [InlineData("leader", "leader")]
    public async Task Traces_logs_and_metrics_go_to_the_standard_endpoint_under_the_name_of_the_node(
        string? serviceName, string expected)
    {
        await using var receiver = await OtlpReceiver.StartAsync();
        var variables = To(receiver);
        (variables["NODE_ID"], variables["OTEL_SERVICE_NAME"]) = ("follower1", serviceName);
        await using (var service = await StartAsync(variables))
        {
            await GetAsync(service, "/hello");
        }

        // All was flushed when the service stopped.
        var span = Assert.Single(
            receiver.Spans, span => Equals(span.Attributes.GetValueOrDefault("url.path"), "/hello"));
        var log = Assert.Single(receiver.Logs, log => log.Body == "Said hello");
        Assert.Equal((expected, expected, span.TraceId), (span.ServiceName, log.ServiceName, log.TraceId));
        Assert.Contains(receiver.Metrics, metric =>
            metric.Name == "http.server.request.duration" && metric.ServiceName == expected);
    }

    [Fact]
    public async Task Probes_scrapes_and_replication_leave_no_span()
    {
        await using var receiver = await OtlpReceiver.StartAsync();
        int port;
        await using (var service = await StartAsync(To(receiver)))
        {
            port = service.Port;
            foreach (var path in
                new[] { "/health", "/alive", "/metrics", "/replicate", "/replicate/greeting", "/fan-out", "/hello" })
            {
                await GetAsync(service, path);
            }

            // What came before the last request has been exported with it.
            await receiver.WaitForAsync(() => Spans().Count() >= 4, TimeSpan.FromSeconds(60));
        }

        IEnumerable<ReceivedSpan> Spans() =>
            receiver.Spans.Where(span => Equals(span.Attributes.GetValueOrDefault("server.port"), (long)port));
        var paths = Spans().Select(span =>
            $"{span.Kind} {span.Attributes.GetValueOrDefault("url.path") ?? new Uri((string)span.Attributes["url.full"]!).AbsolutePath}");
        Assert.Equal(
            ["Client /hello", "Server /fan-out", "Server /hello", "Server /hello"],
            paths.Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Without_a_receiver_nothing_traces()
    {
        await using var service = await StartAsync([]);

        Assert.Null(service.Services.GetService<TracerProvider>());
    }

    [Fact]
    public void Every_refused_variable_is_named_in_one_message()
    {
        var builder = TestService.Builder(
            new() { ["OTEL_EXPORTER_OTLP_ENDPOINT"] = "dashboard:4317", ["OTEL_TRACES_SAMPLER_ARG"] = "many" });

        var error = Assert.Throws<OptionsValidationException>(builder.AddServiceDefaults);

        Assert.Contains(
            "OTEL_EXPORTER_OTLP_ENDPOINT is 'dashboard:4317', allowed is an absolute address", error.Message);
        Assert.Contains("OTEL_TRACES_SAMPLER_ARG is 'many', allowed is a number from", error.Message);
    }

    // Every trace: the limit of this process's samplers counts the requests to other tests' nodes too.
    private static Dictionary<string, string?> To(OtlpReceiver receiver) => new()
    {
        ["OTEL_EXPORTER_OTLP_ENDPOINT"] = receiver.GrpcEndpoint,
        ["OTEL_TRACES_SAMPLER"] = "parentbased_traceidratio",
    };

    private static Task<TestService> StartAsync(Dictionary<string, string?> variables) =>
        TestService.StartAsync(variables, map: app =>
        {
            // No other test has this path: the services of all of them are in one process, and each hears the spans of
            // all.
            app.MapGet("/hello", (ILoggerFactory loggers) =>
            {
                SaidHello(loggers.CreateLogger("KvStore.Tests"));
                return "hello";
            });
            app.MapGet("/replicate/{**rest}", () => "replicated");
            app.MapGet("/fan-out", async (IHttpClientFactory clients) =>
            {
                using var client = clients.CreateClient();
                await client.GetStringAsync(app.Urls.First() + "/health");
                await client.GetStringAsync(app.Urls.First() + "/replicate");
                return await client.GetStringAsync(app.Urls.First() + "/hello");
            });
        });

    private static void SaidHello(ILogger logger) =>
        logger.Log(LogLevel.Information, new EventId(1), "Said hello", exception: null, static (text, _) => text);

    private static async Task GetAsync(TestService service, string path)
    {
        // Without propagation, so that the request starts a trace whatever else listens in this process.
        using var client = new HttpClient(new SocketsHttpHandler { ActivityHeadersPropagator = null });
        await client.GetStringAsync(service.Address + path);
    }
}
