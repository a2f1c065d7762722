using System.Runtime.InteropServices;
using KvStore.Node.Integrity;
using KvStore.ServiceDefaults;

namespace KvStore.Node;

/// <summary>
/// Runs a node, and restarts it within the process whenever its <see cref="StoreSupervisor"/> has to reopen the store.
/// </summary>
/// <remarks>
/// Nearly every service holds something that it has read from the store, so all of them are replaced with it. The
/// listeners are closed for a fraction of a second. In a recovery, which can take long, a <see cref="RecoveryServer"/>
/// answers meanwhile.
/// </remarks>
internal static class NodeHost
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    /// <summary>Runs a node until the process is asked to stop.</summary>
    /// <inheritdoc cref="NodeApplication.Build" path="/exception"/>
    public static async Task RunAsync(string[] args, TimeProvider time)
    {
        // The application's own handlers would miss a signal that arrives while it is being replaced.
        using var stopping = new CancellationTokenSource();
        using var sigterm = PosixSignalRegistration.Create(PosixSignal.SIGTERM, _ => stopping.Cancel());
        using var sigint = PosixSignalRegistration.Create(PosixSignal.SIGINT, _ => stopping.Cancel());
        using var sigquit = PosixSignalRegistration.Create(PosixSignal.SIGQUIT, _ => stopping.Cancel());
        await RunAsync(args, time, stopping.Token);
    }

    /// <summary>Runs a node until <paramref name="stopping"/> is canceled or the application stops itself.</summary>
    /// <inheritdoc cref="NodeApplication.Build" path="/exception"/>
    public static async Task RunAsync(string[] args, TimeProvider time, CancellationToken stopping)
    {
        StoreSupervisor? supervisor = null;
        var mustReopen = true;
        while (mustReopen && !stopping.IsCancellationRequested)
        {
            await using var node = supervisor is { HasRecoveryRequest: true }
                ? await RecoverAsync(args, time, AddLastingServices)
                : NodeApplication.Build(args, AddLastingServices);
            supervisor = node.Services.GetRequiredService<StoreSupervisor>();
            await node.StartServicesAsync();
            await Task.Run(FailoverWarmUp.Run, CancellationToken.None);
            mustReopen = await WaitForReopenAsync(supervisor, node.Lifetime.ApplicationStopping, stopping);

            // Stopping closes the Redis connections and keeps the process busy, which would prolong the clients' pause.
            await node.Services.GetServices<IHostedService>().OfType<NodeLifecycle>().Single().HandOverAsync();
            await node.StopServicesAsync();
            await Task.Yield(); // Disposing joins the replication loop's thread, and this might be that thread.
        }

        void AddLastingServices(IServiceCollection services)
        {
            services.AddSingleton(time);
            if (!OperatingSystem.IsWindows()) // There, the process ends as soon as a handler of SIGTERM returns.
            {
                services.AddSingleton<IHostLifetime, SignalLifetime>();
            }

            if (supervisor is not null)
            {
                services.AddSingleton(supervisor);
            }
        }
    }

    // Building the node opens its store, which carries the recovery out. The node listens only once it is started.
    private static async Task<WebApplication> RecoverAsync(
        string[] args, TimeProvider time, Action<IServiceCollection> configureServices)
    {
        await using var server = RecoveryServer.Build(args, time);
        await server.StartAsync();
        try
        {
            return await Task.Run(() => NodeApplication.Build(args, configureServices));
        }
        finally
        {
            await server.StopAsync(new CancellationToken(canceled: true)); // No client's request is worth a wait.
        }
    }

    // Returns false if the node is to stop for good.
    private static async Task<bool> WaitForReopenAsync(
        StoreSupervisor supervisor, CancellationToken applicationStopping, CancellationToken stopping)
    {
        using var stopped = CancellationTokenSource.CreateLinkedTokenSource(applicationStopping, stopping);
        while (!stopped.IsCancellationRequested)
        {
            if (supervisor.Poll())
            {
                return true;
            }

            await Task.Delay(PollInterval, stopped.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        }

        return false;
    }
}
