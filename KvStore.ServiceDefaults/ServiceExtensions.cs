using System.Diagnostics.Metrics;
using KvStore.ServiceDefaults;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Diagnostics.HealthChecks;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Configuration.Memory;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using OpenTelemetry;
using OpenTelemetry.Metrics;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;

namespace Microsoft.Extensions.Hosting;

/// <summary>
/// The Aspire service defaults that every KvStore service uses: logging, telemetry, health checks and HTTP clients.
/// </summary>
public static class ServiceExtensions
{
    private const string LivenessTag = "live";

    // Matches the names of KvStore's activity sources and meters.
    private const string InstrumentationPattern = "KvStore.*";

    // Far more series than the combinations of routes, followers and outcomes produce. By default the SDK preallocates
    // 2,000 per instrument, which costs 10 MB.
    private const int MaxSeriesPerInstrument = 200;

    private static readonly string[] OtlpClientNames = ["OtlpTraceExporter", "OtlpMetricExporter", "OtlpLogExporter"];

    // One line per message, without the frameworks' informational messages.
    private static readonly KeyValuePair<string, string?>[] LoggingDefaults =
    [
        new("Logging:Console:FormatterName", "simple"),
        new("Logging:Console:FormatterOptions:SingleLine", "true"),
        new("Logging:Console:FormatterOptions:UseUtcTimestamp", "true"),
        new("Logging:Console:FormatterOptions:TimestampFormat", "yyyy-MM-dd'T'HH:mm:ss.fff'Z' "),
        new("Logging:LogLevel:Default", "Information"),
        new("Logging:LogLevel:Microsoft", "Warning"),

        // Each service reports a startup failure itself, without the host's stack trace.
        new("Logging:LogLevel:Microsoft.Extensions.Hosting.Internal.Host", "Critical"),
        new("Logging:LogLevel:System.Net.Http", "Warning"),

        // It would log every attempt of every poll of a node that keeps failing.
        new("Logging:LogLevel:Polly", "None"),
    ];

    /// <summary>Adds console logging, OpenTelemetry, health checks and service discovery.</summary>
    /// <exception cref="OptionsValidationException">
    /// One or more telemetry settings are invalid. The message lists all of them.
    /// </exception>
    public static void AddServiceDefaults(this IHostApplicationBuilder builder)
    {
        // The first source has the lowest precedence, so a file or an environment variable can override each default.
        builder.Configuration.Sources.Insert(0, new MemoryConfigurationSource { InitialData = LoggingDefaults });
        builder.ConfigureOpenTelemetry();
        builder.Services.AddHealthChecks().AddCheck("self", () => HealthCheckResult.Healthy(), [LivenessTag]);
        builder.Services.AddSingleton<TaskWatcher>();
        builder.Services.AddHostedService(provider => provider.GetRequiredService<TaskWatcher>());
        builder.Services.AddServiceDiscovery();
        builder.Services.ConfigureHttpClientDefaults(http => http.AddServiceDiscovery());
    }

    /// <summary>
    /// Maps <c>/alive</c> (liveness), <c>/health</c> (readiness) and <c>/metrics</c> (Prometheus) in every environment.
    /// </summary>
    /// <param name="app">An application whose builder was configured with <see cref="AddServiceDefaults"/>.</param>
    /// <param name="mapHealth">False if the service maps its own <c>/health</c> endpoint.</param>
    public static void MapDefaultEndpoints(this WebApplication app, bool mapHealth = true)
    {
        var liveness = new HealthCheckOptions { Predicate = check => check.Tags.Contains(LivenessTag) };
        app.MapHealthChecks("/alive", liveness).AsProbeEndpoint();
        app.MapPrometheusScrapingEndpoint().AsProbeEndpoint();
        if (mapHealth)
        {
            app.MapHealthChecks("/health").AsProbeEndpoint();
        }
    }

    // Metrics are always collected, because Prometheus can scrape them. Traces and logs need an OTLP endpoint.
    private static void ConfigureOpenTelemetry(this IHostApplicationBuilder builder)
    {
        // OpenTelemetry's instrumentation tags only the requests that are sampled. ASP.NET Core's own would prepare the
        // tags for every request, and erase the reason for a failed write from its span's status.
        AppContext.SetSwitch("Microsoft.AspNetCore.Hosting.SuppressActivityOpenTelemetryData", true);

        var settings = TelemetrySettings.Read(builder.Configuration);
        var serviceName = builder.Configuration["NODE_ID"]?.Trim() is { Length: > 0 } nodeId
            ? nodeId
            : builder.Environment.ApplicationName;
        var shard = builder.Configuration["SHARD"]?.Trim();

        // Later detectors take precedence, so OTEL_SERVICE_NAME overrides serviceName.
        var telemetry = builder.Services.AddOpenTelemetry()
            .ConfigureResource(resource => resource
                .Clear()
                .AddService(serviceName)
                .AddAttributes(string.IsNullOrEmpty(shard) ? [] : [new("kvstore.shard", shard)])
                .AddTelemetrySdk()
                .AddEnvironmentVariableDetector())
            .WithMetrics(metrics => metrics
                .AddAspNetCoreInstrumentation()
                .AddHttpClientInstrumentation()
                .AddRuntimeInstrumentation()
                .AddMeter(InstrumentationPattern)
                .AddPrometheusExporter());
        builder.Services.ConfigureOpenTelemetryMeterProvider(ConfigureMetricStreams);
        if (!settings.HasOtlpEndpoint)
        {
            return;
        }

        var sampler = settings.TracesPerSecond is { } rate ? new TraceSampler(rate, TimeProvider.System) : null;
        telemetry
            .WithTracing(tracing => ConfigureTracing(tracing, sampler, settings.TracesKeys))
            .WithLogging(configureBuilder: null, logging => logging.IncludeFormattedMessage = true)
            .UseOtlpExporter();
        builder.Services.AddHostedService<FinalTelemetryExport>();

        // Logging the exporters' requests would export those logs, in an endless loop.
        foreach (var clientName in OtlpClientNames)
        {
            builder.Services.AddHttpClient(clientName).RemoveAllLoggers();
        }
    }

    // The SDK listens to every meter in the process. Where several services share one, as in tests, each would export
    // the others' measurements, and would lose an instrument when another service stops.
    private static void ConfigureMetricStreams(IServiceProvider services, MeterProviderBuilder metrics)
    {
        var ownFactory = services.GetRequiredService<IMeterFactory>();
        metrics.AddView(instrument => instrument.Meter.Scope is IMeterFactory factory && factory != ownFactory
            ? MetricStreamConfiguration.Drop
            : new MetricStreamConfiguration { CardinalityLimit = MaxSeriesPerInstrument });
    }

    private static void ConfigureTracing(TracerProviderBuilder tracing, TraceSampler? sampler, bool tracesKeys)
    {
        if (sampler is not null)
        {
            tracing.SetSampler(new ParentBasedSampler(sampler));
        }

        tracing
            .AddAspNetCoreInstrumentation(options =>
            {
                options.Filter = ShouldTraceIncoming;
                options.EnrichWithHttpResponse = tracesKeys ? null : RemoveKeys;
            })
            .AddHttpClientInstrumentation(options => options.FilterHttpRequestMessage = ShouldTraceOutgoing)
            .AddSource(InstrumentationPattern);

        static void RemoveKeys(Activity span, HttpResponse _) =>
            span.SetTag("url.path", span.GetTagItem("http.route")).SetTag("url.query", null);

        bool ShouldTraceIncoming(HttpContext context) =>
            TraceSampler.IsTraceablePath(context.Request.Path)
            && (sampler is null || sampler.ShouldSampleCurrentRequest());

        static bool ShouldTraceOutgoing(HttpRequestMessage request) =>
            TraceSampler.IsTraceablePath(request.RequestUri?.AbsolutePath);
    }

    // Restricts the endpoint to GET and HEAD, because the middleware behind it would accept any method. Probes are
    // unauthenticated, and are left out of the request metrics, where they would drown out the clients' requests.
    private static void AsProbeEndpoint(this IEndpointConventionBuilder endpoint) => endpoint
        .WithMetadata(new HttpMethodMetadata([HttpMethods.Get, HttpMethods.Head]))
        .AllowAnonymous()
        .DisableHttpMetrics();
}
