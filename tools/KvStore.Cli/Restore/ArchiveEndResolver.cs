using KvStore.Backup;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Restore;

/// <summary>Finds the point that a time after the last archived write stands for.</summary>
/// <remarks>
/// The backups of a quiet cluster look the same as backups that are behind. Only the leader can tell them apart: every
/// write of a time that has passed is in its log, so backups that reach the end of that log have them all.
/// </remarks>
internal static class ArchiveEndResolver
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>Replaces a time after the last archived write with its index, if no later write precedes it.</summary>
    /// <returns>The same point if the backups contain it, or if no leader vouches for them.</returns>
    /// <exception cref="CliException">The leader has entries that do not reach the backups in time.</exception>
    public static async Task<RestorePoint> ResolveAsync(
        IBackupTarget target, RestorePoint point, Func<ClusterClient> connect, CancellationToken cancellationToken)
    {
        if (point.Time is not { } time || time > DateTimeOffset.UtcNow)
        {
            return point;
        }

        var timeMs = time.ToUnixTimeMilliseconds();
        var histories = (await BackupCatalog.LoadAsync(target, cancellationToken)).GetHistories(point.ClusterId);
        if (histories[^1].Ranges is not [.., var last] || last.LastTimeMs >= timeMs)
        {
            return point;
        }

        var cluster = connect();
        if (await FindLeaderAsync(cluster, cancellationToken) is not { Problem: null, ClusterId: { } id } leader
            || !histories.Any(other => other.ClusterId == id))
        {
            return point;
        }

        for (var waited = Stopwatch.StartNew(); ; await Task.Delay(PollInterval, cancellationToken))
        {
            var history = await BackupHistory.LoadAsync(target, id, cancellationToken);
            if (history.Ranges is not [.., var end] || end.LastTimeMs >= timeMs)
            {
                return point;
            }

            if (end.LastIndex >= leader.LastIndex)
            {
                return new RestorePoint(Index: end.LastIndex, ClusterId: id);
            }

            if (waited.Elapsed > cluster.Nodes.StatusTimeout)
            {
                throw new CliException(
                    $"Cannot restore to {point}: the backups are behind. They end at index {end.LastIndex} "
                    + $"({BackupRange.Format(end.LastTimeMs)}), and the leader's log at {leader.LastIndex}. See "
                    + "kvstore status, wait longer with --timeout, or choose an earlier point.");
            }
        }
    }

    private static async Task<ReplicationInfo?> FindLeaderAsync(
        ClusterClient cluster, CancellationToken cancellationToken)
    {
        try
        {
            return (await cluster.GetStatusAsync(cancellationToken)).Leader?.Status;
        }
        catch (NodeException)
        {
            return null;
        }
    }
}
