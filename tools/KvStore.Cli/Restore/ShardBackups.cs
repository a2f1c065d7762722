using KvStore.Backup;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Restore;

/// <summary>The backups of the incarnation that a shard had at some time. Its folder has those of all.</summary>
/// <param name="Name">The shard's name, which is that of its folder.</param>
/// <param name="History">That of the incarnation that the operator has chosen, or else of the last to begin.</param>
/// <param name="IsChosen">Whether the operator has chosen it.</param>
/// <param name="Count">The number of incarnations that had begun by then.</param>
/// <param name="Rival">An earlier incarnation that has backed up at least as long; null if there is none.</param>
internal sealed record ShardBackups(string Name, BackupHistory History, bool IsChosen, int Count, BackupHistory? Rival)
{
    /// <summary>Finds the incarnation; null if the shard has no backups from before that time.</summary>
    /// <param name="time">Null for the latest point.</param>
    /// <param name="clusterIds">The incarnations that the operator has chosen, of any shards.</param>
    public static ShardBackups? Find(
        string name, BackupCatalog catalog, DateTimeOffset? time, IReadOnlyCollection<string> clusterIds)
    {
        var timeMs = time?.ToUnixTimeMilliseconds() ?? long.MaxValue;
        var begun = catalog.Histories.Where(history => history.Ranges is [var first, ..] && first.FirstTimeMs <= timeMs)
            .OrderBy(history => history.Ranges[0].FirstTimeMs)
            .ToList();
        if (begun.Find(history => clusterIds.Contains(history.ClusterId)) is { } chosen)
        {
            return new ShardBackups(name, chosen, IsChosen: true, begun.Count, Rival: null);
        }

        return begun is [.. var earlier, var last]
            ? new(name, last, IsChosen: false, begun.Count, earlier.Find(other => GetEndMs(other) >= GetEndMs(last)))
            : null;

        long GetEndMs(BackupHistory history) => Math.Min(timeMs, history.Ranges[^1].LastTimeMs);
    }

    /// <exception cref="CliException">The operator has to choose between two incarnations.</exception>
    public void ThrowIfAmbiguous()
    {
        // The earlier one may have been replaced and come back, or the later one may have been a rehearsal.
        if (Rival is not null)
        {
            throw new CliException(
                $"Two clusters have backed up as {Name}: {Rival.ClusterId} ({Rival.Ranges[^1]}) went on after "
                + $"{History.ClusterId} ({History.Ranges[^1]}) had begun. Choose one with --cluster: that which your "
                + "applications have used.");
        }
    }

    /// <summary>Returns the point for a time. An idle shard has archived nothing since its last write.</summary>
    public RestorePoint GetPoint(DateTimeOffset? time)
    {
        var isAfterEnd = time?.ToUnixTimeMilliseconds() > History.Ranges[^1].LastTimeMs;
        return new RestorePoint(isAfterEnd ? null : time, ClusterId: History.ClusterId);
    }
}
