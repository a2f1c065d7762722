using KvStore.Backup;
using KvStore.Cli.Infrastructure;
using KvStore.Storage;

namespace KvStore.Cli.Restore;

/// <summary>The backups of the incarnation that a shard had at some time. Its folder has those of all.</summary>
/// <param name="Name">The shard's name, or the location of its folder.</param>
/// <param name="History">That of the incarnation that the operator has chosen, or else of the last to begin.</param>
/// <param name="IsChosen">Whether the operator has chosen it.</param>
/// <param name="All">The histories in the folder, in the order of their oldest points.</param>
/// <param name="Time">Null for the latest point.</param>
internal sealed record ShardBackups(
    string Name, BackupHistory History, bool IsChosen, IReadOnlyList<BackupHistory> All, DateTimeOffset? Time)
{
    public const string ClusterIdsHint =
        @"--cluster takes one ID for each shard, as in ID1,ID2. With Helm, use --set 'restore.cluster=ID1\,ID2'. "
        + "If you restore all shards, first uninstall the new release, and delete its volumes.";

    /// <summary>The histories that began before <see cref="History"/>.</summary>
    public List<BackupHistory> Earlier => [.. All.TakeWhile(history => history != History)];

    /// <summary>Whether the time is after the last archived write, as it is for a shard that was idle.</summary>
    public bool IsAfterEnd => Time?.ToUnixTimeMilliseconds() > History.Ranges[^1].LastTimeMs;

    public RestorePoint Point => new(IsAfterEnd ? null : Time, ClusterId: History.ClusterId);

    /// <summary>Finds the incarnation; null if the shard has no backups from before that time.</summary>
    /// <param name="time">Null for the latest point.</param>
    /// <param name="clusterIds">The incarnations that the operator has chosen, of any shards.</param>
    public static ShardBackups? Find(
        string name, BackupCatalog catalog, DateTimeOffset? time, IReadOnlyCollection<string> clusterIds)
    {
        var all = catalog.Histories.Where(history => history.Ranges is not []).OrderBy(GetStartMs).ToList();
        var begun = all.FindAll(history => time is null || GetStartMs(history) <= time.Value.ToUnixTimeMilliseconds());
        var chosen = begun.Find(history => clusterIds.Contains(history.ClusterId));
        return begun is [] ? null : new(name, chosen ?? begun[^1], IsChosen: chosen is not null, all, time);
    }

    /// <summary>Checks what the times of the backups tell, which takes no download.</summary>
    /// <exception cref="CliException">The operator has to choose an incarnation.</exception>
    public void CheckTimes()
    {
        if (IsChosen)
        {
            return;
        }

        // The earlier one may have been replaced and come back, or the later one may have been a rehearsal.
        if (Earlier.Find(other => GetEndMs(other) >= GetEndMs(History)) is { } rival)
        {
            throw AskForChoice(DescribeOverlap(rival));
        }

        // Retention leaves no trace of when a history really began.
        if (IsAfterEnd && History != All[^1])
        {
            throw AskForChoice(
                $"The backups of {History.ClusterId} end before that time, and a later cluster's backups of it may "
                + "have expired. If they have, choose a later time.");
        }
    }

    /// <summary>Checks that the incarnation has taken over from the earlier ones.</summary>
    /// <param name="map">Its slot map at <see cref="Point"/>.</param>
    /// <param name="readMap">Reads the last slot map of another history.</param>
    /// <exception cref="CliException">The operator has to choose an incarnation.</exception>
    public async Task CheckSuccessionAsync(SlotMap? map, Func<BackupHistory, Task<SlotMap?>> readMap)
    {
        if (IsChosen || Earlier is [])
        {
            return;
        }

        // Before format 7, a restored shard cannot be told from a wiped one, which even backed up without a map.
        if (map is not { OwnIncarnation.Incarnation: > 0 } || map.ConfirmedBy != History.ClusterId)
        {
            throw AskForChoice(
                $"Nothing shows that {History.ClusterId} has taken over from the others. It may have started empty.");
        }

        // Within a generation, the other shards have accepted the successor. Any rehearsal can start a new one.
        foreach (var rival in Earlier.Where(other => GetEndMs(other) >= GetStartMs(History)))
        {
            if (await TryReadMapAsync(rival) is not { } other
                || other.Id != map.Id
                || !map.HasGenerationOf(other)
                || !map.Supersedes(other))
            {
                throw AskForChoice(DescribeOverlap(rival));
            }
        }

        // The other history may be damaged, or too large to fit beside this one.
        async Task<SlotMap?> TryReadMapAsync(BackupHistory history)
        {
            try
            {
                return await readMap(history);
            }
            catch (Exception e) when (e is BackupException or StorageException or IOException)
            {
                return null;
            }
        }
    }

    private static long GetStartMs(BackupHistory history) => history.Ranges[0].FirstTimeMs;

    private long GetEndMs(BackupHistory history) =>
        Math.Min(Time?.ToUnixTimeMilliseconds() ?? long.MaxValue, history.Ranges[^1].LastTimeMs);

    private string DescribeOverlap(BackupHistory rival) =>
        $"{rival.ClusterId} went on after {History.ClusterId} had begun.";

    private CliException AskForChoice(string reason)
    {
        var question = $"{Name} has the backups of several clusters. {reason} Choose one with --cluster: the one that "
            + $"had your applications' data. {ClusterIdsHint}";
        var ranges = All.SelectMany(
            history => history.Ranges, (history, range) => $"  cluster {history.ClusterId}: {range}");
        return new CliException(string.Join(Environment.NewLine, ranges.Prepend(question)));
    }
}
