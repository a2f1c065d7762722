using Microsoft.Extensions.Logging;

namespace KvStore.Hosting;

/// <summary>Logs each tenth of a resize, and in between what a slow one is doing or waiting for.</summary>
internal sealed class ResizeProgress(string cluster, ILogger logger, TimeProvider time)
{
    private static readonly TimeSpan MaxSilence = TimeSpan.FromMinutes(2);

    private int _loggedTenths;
    private long _loggedAt = time.GetTimestamp();

    /// <summary>Takes what is going on, and the share of the slots that has moved, from 0 to 1.</summary>
    public void Report(string status, double progress)
    {
        var tenths = (int)(10 * progress);
        if (tenths > _loggedTenths || time.GetElapsedTime(_loggedAt) >= MaxSilence)
        {
            _loggedTenths = tenths;
            _loggedAt = time.GetTimestamp();
            logger.LogInformation("Resizing {Cluster}, {Percent} %: {Status}", cluster, 10 * tenths, status);
        }
    }
}
