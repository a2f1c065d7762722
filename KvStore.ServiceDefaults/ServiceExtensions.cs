using KvStore.ServiceDefaults.Configuration;
using KvStore.ServiceDefaults.Telemetry;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Diagnostics.HealthChecks;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Configuration.Memory;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Http.Resilience;
using Microsoft.Extensions.Options;
using OpenTelemetry;
using OpenTelemetry.Metrics;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;

namespace Microsoft.Extensions.Hosting;

/// <summary>
/// What every service of KvStore has in common: its log, its telemetry, its health and how it calls others.
/// </summary>
public static class ServiceExtensions
{
    private const string LiveTag = "live";

    private const string OwnPrefix = "KvStore.*"; // Of a service's sources and meters.

    // Far more than routes, followers and outcomes make. The SDK sets aside 2,000 for each instrument, which costs 10
    // MB.
    private const int SeriesMax = 200;

    // One line a message, and nothing that users of the service need not know.
    private static readonly KeyValuePair<string, string?>[] LogDefaults =
    [
        new("Logging:Console:FormatterName", "simple"),
        new("Logging:Console:FormatterOptions:SingleLine", "true"),
        new("Logging:Console:FormatterOptions:UseUtcTimestamp", "true"),
        new("Logging:Console:FormatterOptions:TimestampFormat", "yyyy-MM-dd'T'HH:mm:ss.fff'Z' "),
        new("Logging:LogLevel:Default", "Information"),
        new("Logging:LogLevel:Microsoft", "Warning"),
        // The program itself tells of a failed start.
        new("Logging:LogLevel:Microsoft.Extensions.Hosting.Internal.Host", "Critical"),
        new("Logging:LogLevel:System.Net.Http", "Warning"),
        new("Logging:LogLevel:Polly", "Warning"),
    ];

    /// <summary>Adds console logging, OpenTelemetry, health checks, service discovery and HTTP resilience.</summary>
    /// <exception cref="OptionsValidationException">
    /// Variables have values that are not allowed; the message names them all.
    /// </exception>
    public static void AddServiceDefaults(this IHostApplicationBuilder builder)
    {
        // Below every other source, so that a file or a variable can change each of them.
        builder.Configuration.Sources.Insert(0, new MemoryConfigurationSource { InitialData = LogDefaults });
        builder.ConfigureOpenTelemetry();
        builder.Services.AddHealthChecks().AddCheck("self", () => HealthCheckResult.Healthy(), [LiveTag]);
        builder.Services.AddServiceDiscovery();
        builder.Services.ConfigureHttpClientDefaults(http =>
        {
            // HONEST: a POST that failed may have been carried out, so only its sender may decide to send it again.
            // A circuit for each peer: one that is down must not cut off the others.
            http.AddStandardResilienceHandler(options => options.Retry.DisableForUnsafeHttpMethods())
                .SelectPipelineByAuthority();
            http.AddServiceDiscovery();
        });
    }

    // Metrics, which Prometheus may ask for, and traces and logs when somebody receives them.
    private static void ConfigureOpenTelemetry(this IHostApplicationBuilder builder)
    {
        var variables = new SettingsReader(builder.Configuration);
        var isReceived = variables.GetHttpUrl("OTEL_EXPORTER_OTLP_ENDPOINT") is not null;
        var sampler = TraceSampler.FromEnvironment(variables);
        var name = variables.GetString("NODE_ID") ?? builder.Environment.ApplicationName;
        variables.ThrowIfInvalid();

        var telemetry = builder.Services.AddOpenTelemetry()
            // What comes later wins, so OTEL_SERVICE_NAME overrides the name given here.
            .ConfigureResource(resource =>
                resource.Clear().AddService(name).AddTelemetrySdk().AddEnvironmentVariableDetector())
            .WithMetrics(metrics => metrics
                .AddAspNetCoreInstrumentation()
                .AddHttpClientInstrumentation()
                .AddRuntimeInstrumentation()
                .AddMeter(OwnPrefix)
                .AddView(_ => new MetricStreamConfiguration { CardinalityLimit = SeriesMax })
                .AddPrometheusExporter());
        if (!isReceived)
        {
            return;
        }

        telemetry
            .WithTracing(tracing => (sampler is null ? tracing : tracing.SetSampler(new ParentBasedSampler(sampler)))
                .AddAspNetCoreInstrumentation(http =>
                    http.Filter = context =>
                        TraceSampler.IsTraceablePath(context.Request.Path)
                        && sampler?.ShouldSampleCurrentRequest() != false)
                .AddHttpClientInstrumentation(http =>
                    http.FilterHttpRequestMessage =
                        request => TraceSampler.IsTraceablePath(request.RequestUri?.AbsolutePath))
                .AddSource(OwnPrefix))
            .WithLogging(configureBuilder: null, logging => logging.IncludeFormattedMessage = true)
            .UseOtlpExporter();
        builder.Services.AddHostedService<FinalTelemetryFlush>();

        // The exporters retry by themselves, and what their clients log would be exported, which is logged again.
        foreach (var client in (string[])["OtlpTraceExporter", "OtlpMetricExporter", "OtlpLogExporter"])
        {
            builder.Services.AddHttpClient(client).WithoutResilience().RemoveAllLoggers();
        }
    }

    /// <summary>
    /// Maps <c>/alive</c> (liveness), <c>/metrics</c> (Prometheus) and <c>/health</c> (readiness), in every
    /// environment.
    /// </summary>
    /// <param name="app">
    /// The application, built by a builder that <see cref="AddServiceDefaults"/> was called on.
    /// </param>
    /// <param name="mapHealth">False when the service maps a <c>/health</c> of its own.</param>
    public static void MapDefaultEndpoints(this WebApplication app, bool mapHealth = true)
    {
        app.MapHealthChecks("/alive", new HealthCheckOptions { Predicate = check => check.Tags.Contains(LiveTag) })
            .ForProbes();
        app.MapPrometheusScrapingEndpoint().ForProbes();
        if (mapHealth)
        {
            app.MapHealthChecks("/health").ForProbes();
        }
    }

    /// <summary>
    /// Takes the resilience handlers off a named client, whose caller owns retries and time limits itself.
    /// </summary>
    public static IHttpClientBuilder WithoutResilience(this IHttpClientBuilder client)
    {
#pragma warning disable EXTEXP0001 // The only way to opt out of a handler that ConfigureHttpClientDefaults adds; kept to this one place.
        return client.RemoveAllResilienceHandlers();
#pragma warning restore EXTEXP0001
    }

    // GET and HEAD only, since the middleware behind these endpoints would answer any method, and not in the request
    // metrics: a probe a second would hide what the service's users see. Probes do not log in.
    private static void ForProbes(this IEndpointConventionBuilder endpoint) =>
        endpoint
            .WithMetadata(new HttpMethodMetadata([HttpMethods.Get, HttpMethods.Head]))
            .AllowAnonymous()
            .DisableHttpMetrics();
}
