using System.Collections.Concurrent;
using OpenTelemetry;
using OpenTelemetry.Logs;
using OpenTelemetry.Metrics;
using OpenTelemetry.Trace;

namespace KvStore.Tests.ServiceDefaults;

/// <summary>
/// A service that ends sends what telemetry is left, and does not wait long for a receiver that is not there.
/// </summary>
public sealed class FinalTelemetryFlushTests
{
    [Fact]
    public async Task Each_signal_has_a_second_when_the_service_ends()
    {
        using var dead = new DeadAddress();
        var limits = new ConcurrentDictionary<string, int>();
        var service = await TestService.StartAsync(
            new() { ["OTEL_EXPORTER_OTLP_ENDPOINT"] = dead.Url },
            builder =>
            {
                var services = builder.Services;
                services.ConfigureOpenTelemetryTracerProvider(traces =>
                    traces.AddProcessor(new Ending<Activity>("traces", limits)));
                services.ConfigureOpenTelemetryLoggerProvider(logs =>
                    logs.AddProcessor(new Ending<LogRecord>("logs", limits)));
                services.ConfigureOpenTelemetryMeterProvider(metrics => metrics.AddReader(new EndingReader(limits)));
            },
            _ => { });

        await service.DisposeAsync();

        Assert.Equal(["logs", "metrics", "traces"], limits.Keys.Order());
        Assert.All(limits.Values, limit => Assert.InRange(limit, 0, 1000)); // The SDK's own is five seconds.
    }

    private sealed class Ending<T>(string signal, ConcurrentDictionary<string, int> limits) : BaseProcessor<T>
    {
        protected override bool OnShutdown(int timeoutMilliseconds) => limits.TryAdd(signal, timeoutMilliseconds);
    }

    private sealed class EndingReader(ConcurrentDictionary<string, int> limits) : MetricReader
    {
        protected override bool OnShutdown(int timeoutMilliseconds) => limits.TryAdd("metrics", timeoutMilliseconds);
    }
}
