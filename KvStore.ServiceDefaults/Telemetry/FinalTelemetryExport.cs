using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using OpenTelemetry.Logs;
using OpenTelemetry.Metrics;
using OpenTelemetry.Trace;

namespace KvStore.ServiceDefaults;

/// <summary>Exports buffered traces, metrics and logs at shutdown, waiting at most one second.</summary>
/// <remarks>
/// The SDK also exports them when it is disposed, but waits five seconds for each signal. With an unreachable collector
/// and retries enabled, as they are under Aspire, that would delay shutdown until the process is killed. This service
/// is registered before all other hosted services, so it stops after them.
/// </remarks>
internal sealed class FinalTelemetryExport(IServiceProvider services) : IHostedService
{
    private const int TimeoutMs = 1_000;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.WhenAll(
        Task.Run(() => services.GetService<TracerProvider>()?.Shutdown(TimeoutMs), CancellationToken.None),
        Task.Run(() => services.GetService<MeterProvider>()?.Shutdown(TimeoutMs), CancellationToken.None),
        Task.Run(() => services.GetService<LoggerProvider>()?.Shutdown(TimeoutMs), CancellationToken.None));
}
