using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.ServiceDefaults;

/// <summary>An OTLP collector that is down or hung neither causes warnings nor blocks shutdown.</summary>
public sealed class UnavailableCollectorTests
{
    private const int RequestCount = 200;

    // Much longer than a normal shutdown, but shorter than waiting for the collector once per pending export.
    private static readonly TimeSpan ShutdownTimeout = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task A_collector_that_refuses_connections_does_not_affect_the_service()
    {
        using var collector = new ClosedPort();
        await AssertServiceIsUnaffectedAsync(collector.Url);
    }

    [Fact]
    public async Task A_collector_that_never_responds_does_not_affect_the_service()
    {
        using var collector = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        collector.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        collector.Listen(100); // The kernel completes the handshakes, but the connections are never read.
        await AssertServiceIsUnaffectedAsync($"http://{collector.LocalEndPoint}");
    }

    private static async Task AssertServiceIsUnaffectedAsync(string endpoint)
    {
        using var recorder = new WarningRecorder();
        var service = await TestService.StartAsync(
            new()
            {
                ["OTEL_EXPORTER_OTLP_ENDPOINT"] = endpoint,
                ["OTEL_BSP_SCHEDULE_DELAY"] = "1",
                ["OTEL_BLRP_SCHEDULE_DELAY"] = "1",
                ["OTEL_METRIC_EXPORT_INTERVAL"] = "1",
                ["OTEL_TRACES_SAMPLER"] = "traceidratio",
            },
            builder => builder.Logging.AddProvider(recorder),
            app => app.MapGet("/greeting", () => "hello"));
        using var client = new HttpClient(new SocketsHttpHandler { ActivityHeadersPropagator = null });
        for (var i = 0; i < RequestCount; i++)
        {
            await client.GetStringAsync(service.Address + "/greeting");
        }

        await service.DisposeAsync().AsTask().WaitAsync(ShutdownTimeout);

        Assert.Empty(recorder.Warnings);
    }

    // Records warnings and errors from every category.
    private sealed class WarningRecorder : ILoggerProvider
    {
        private readonly ConcurrentQueue<string> _warnings = new();

        public IReadOnlyCollection<string> Warnings => _warnings;

        public ILogger CreateLogger(string categoryName) => new Logger(categoryName, _warnings);

        public void Dispose()
        {
        }

        private sealed class Logger(string category, ConcurrentQueue<string> warnings) : ILogger
        {
            public IDisposable? BeginScope<TState>(TState state)
                where TState : notnull => null;

            public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Warning;

            public void Log<TState>(
                LogLevel logLevel,
                EventId eventId,
                TState state,
                Exception? exception,
                Func<TState, Exception?, string> formatter)
            {
                if (IsEnabled(logLevel))
                {
                    warnings.Enqueue($"{category}: {formatter(state, exception)}");
                }
            }
        }
    }
}
