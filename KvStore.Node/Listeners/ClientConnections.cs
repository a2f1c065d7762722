using KvStore.Node.Execution;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections.Features;

namespace KvStore.Node.Listeners;

/// <summary>
/// Closes the connections of the HTTP and Redis listeners at shutdown, so that a stalled client cannot delay it.
/// </summary>
internal sealed class ClientConnections(CommandQueue commands, Admission admission, TimeProvider time)
{
    private const int MaxQuietPeriodWaits = 4;

    private static readonly TimeSpan ShutdownGracePeriod = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan QuietPeriod = TimeSpan.FromMilliseconds(500);

    private volatile bool _isShuttingDown;
    private volatile bool _hasRecentRedirect;

    /// <summary>
    /// After a leadership transfer at shutdown, waits up to 2 s for writes to stop arriving. A client whose connection
    /// is closed during a request cannot tell that nothing was written, so a redirect is better.
    /// </summary>
    public async Task WaitForWritesToStopAsync()
    {
        _hasRecentRedirect = true;
        _isShuttingDown = true;
        for (var i = 0; i < MaxQuietPeriodWaits && Interlocked.Exchange(ref _hasRecentRedirect, false); i++)
        {
            await Task.Delay(QuietPeriod, time);
        }
    }

    /// <summary>
    /// Records that an HTTP write is being redirected to the leader. During shutdown this also closes the connection
    /// after the response, so that the client sends no further write on it.
    /// </summary>
    public void OnWriteRedirected(HttpContext context)
    {
        if (_isShuttingDown)
        {
            _hasRecentRedirect = true;
            context.Features.Get<IConnectionLifetimeNotificationFeature>()?.RequestClose();
        }
    }

    /// <summary>Waits for the writes in flight and a grace period, then aborts the remaining connections.</summary>
    public async Task CloseAllAsync()
    {
        await commands.DrainAsync();
        await Task.Delay(ShutdownGracePeriod, time);
        admission.AbortAll();
    }
}
