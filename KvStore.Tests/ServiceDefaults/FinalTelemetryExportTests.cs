using System.Collections.Concurrent;
using Microsoft.AspNetCore.Builder;
using OpenTelemetry;
using OpenTelemetry.Logs;
using OpenTelemetry.Metrics;
using OpenTelemetry.Trace;

namespace KvStore.Tests.ServiceDefaults;

public sealed class FinalTelemetryExportTests
{
    // The timeout with which each signal's pipeline was shut down, in milliseconds.
    private readonly ConcurrentDictionary<string, int> _timeouts = new();

    [Fact]
    public async Task Shutdown_exports_each_signal_with_a_timeout_of_at_most_one_second()
    {
        using var collector = new ClosedPort();
        var service = await TestService.StartAsync(
            new() { ["OTEL_EXPORTER_OTLP_ENDPOINT"] = collector.Url }, AddShutdownRecorders);

        await service.DisposeAsync();

        Assert.Equal(["logs", "metrics", "traces"], _timeouts.Keys.Order());
        Assert.All(_timeouts.Values, timeout => Assert.InRange(timeout, 0, 1000)); // The SDK's default is 5 s.
    }

    private void AddShutdownRecorders(WebApplicationBuilder builder)
    {
        builder.Services.ConfigureOpenTelemetryTracerProvider(
            traces => traces.AddProcessor(new RecordingProcessor<Activity>("traces", _timeouts)));
        builder.Services.ConfigureOpenTelemetryLoggerProvider(
            logs => logs.AddProcessor(new RecordingProcessor<LogRecord>("logs", _timeouts)));
        builder.Services.ConfigureOpenTelemetryMeterProvider(
            metrics => metrics.AddReader(new RecordingMetricReader(_timeouts)));
    }

    private sealed class RecordingProcessor<T>(string signal, ConcurrentDictionary<string, int> timeouts)
        : BaseProcessor<T>
    {
        protected override bool OnShutdown(int timeoutMilliseconds) => timeouts.TryAdd(signal, timeoutMilliseconds);
    }

    private sealed class RecordingMetricReader(ConcurrentDictionary<string, int> timeouts) : MetricReader
    {
        protected override bool OnShutdown(int timeoutMilliseconds) => timeouts.TryAdd("metrics", timeoutMilliseconds);
    }
}
