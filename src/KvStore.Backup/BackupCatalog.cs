namespace KvStore.Backup;

/// <summary>A point in a cluster's history: a time, a log index or, with neither, the latest one.</summary>
/// <param name="Time">Selects the state before the first entry that was logged later.</param>
/// <param name="Index">Selects the state after this entry.</param>
/// <param name="ClusterId">The cluster whose backups to use; null for whichever has the point.</param>
public sealed record RestorePoint(DateTimeOffset? Time = null, long? Index = null, string? ClusterId = null)
{
    /// <summary>Whether the point has neither a time nor an index.</summary>
    public bool IsLatest => Time is null && Index is null;

    internal long? TimeMs => Time?.ToUnixTimeMilliseconds();

    internal bool IsIn(BackupRange range) => !IsBefore(range.FirstIndex, range.FirstTimeMs) && !IsAfter(range);

    /// <summary>Whether the point precedes the state at an index and its time.</summary>
    internal bool IsBefore(long index, long timeMs) => Index < index || TimeMs < timeMs;

    internal bool IsAfter(BackupRange range) => Index > range.LastIndex || TimeMs > range.LastTimeMs;

    /// <summary>Describes the point as a phrase for messages, such as <c>index 17</c>.</summary>
    public override string ToString() => this switch
    {
        { Time: { } time } => BackupRange.Format(time),
        { Index: { } index } => $"index {index}",
        _ => "the latest point",
    };
}

/// <summary>The backups in a target. A restored cluster has a new ID, and so a history of its own.</summary>
/// <param name="Location">The target's location, for messages.</param>
/// <param name="Histories">One for each cluster. The one with the latest point that can be restored is last.</param>
public sealed record BackupCatalog(string Location, IReadOnlyList<BackupHistory> Histories)
{
    /// <summary>The names of the folders that hold the backups of a shard each, in order.</summary>
    public IReadOnlyList<string> Shards { get; private init; } = [];

    /// <summary>Lists a target. It reads no object.</summary>
    /// <exception cref="BackupTargetException">The target failed.</exception>
    public static async Task<BackupCatalog> LoadAsync(IBackupTarget target, CancellationToken cancellationToken)
    {
        var listing = await target.ListAsync("", cancellationToken);
        var histories = listing
            .GroupBy(item => item.Name.Split('/', 2)[0])
            .Select(objects => new BackupHistory(objects.Key, [.. objects]))
            .Where(history => history.AllSnapshots.Any() || history.Segments.Count > 0)
            .OrderBy(history => history.Ranges is [.., var last] ? last.LastTimeMs : 0);
        var shards = listing
            .Select(item => item.Name.Split('/', 4) is [var shard, _, "log" or "snapshots", _] ? shard : null)
            .OfType<string>();
        return new BackupCatalog(target.Location, [.. histories]) { Shards = [.. shards.Distinct()] };
    }

    /// <summary>Returns the history of one cluster, or all histories if the ID is null.</summary>
    /// <exception cref="BackupException">There is none.</exception>
    public IReadOnlyList<BackupHistory> GetHistories(string? clusterId)
    {
        if (Histories.Count == 0)
        {
            throw new BackupException(Shards is [var first, ..]
                ? $"{Location} holds the backups of {string.Join(", ", Shards)}. Choose one, as in {Location}/{first}."
                : $"{Location} holds no backups. Use the cluster's BACKUP_URL.");
        }

        var histories = Histories.Where(history => clusterId is null || history.ClusterId == clusterId).ToList();
        return histories.Count > 0
            ? histories
            : throw new BackupException($"{Location} holds no backups of cluster {clusterId}.{Describe(Histories)}");
    }

    /// <summary>Finds the range that contains a point.</summary>
    /// <exception cref="BackupException">No cluster has the point, or several have it.</exception>
    public (BackupHistory History, BackupRange Range) Locate(RestorePoint point)
    {
        var histories = GetHistories(point.ClusterId);
        var matches = histories.Where(history => history.Ranges.Any(point.IsIn)).ToList();
        if (matches.Count > 1 && !point.IsLatest)
        {
            throw new BackupException(
                $"The backups of several clusters contain {point}. Choose one with --cluster.{Describe(matches)}");
        }

        if (matches is [.., var match])
        {
            return (match, match.Ranges.Last(point.IsIn));
        }

        var ranges = histories.SelectMany(history => history.Ranges).ToList();
        var reason = ranges switch
        {
            [] => $"{Location} holds no complete snapshot yet. If the cluster runs, make one with kvstore backup "
                + "create. Otherwise, use kvstore snapshot save --data on a node's directory, and then kvstore "
                + "snapshot restore",
            _ when ranges.TrueForAll(point.IsAfter) =>
                "it is after the end of the backups. Choose an earlier point, or the latest one"
                + (point.Time is null ? "" : ". For a time that has passed, a running cluster (--node) can confirm "
                    + "that nothing was written since"),
            _ when ranges.Exists(point.IsAfter) => "it is in a gap of the backups. Choose a point before or after it",
            _ => "it is before the oldest snapshot. Choose a later point",
        };
        throw new BackupException($"Cannot restore to {point}: {reason}.{Describe(histories)}");
    }

    private static string Describe(IEnumerable<BackupHistory> histories)
    {
        var lines = histories
            .SelectMany(history => history.Ranges, (history, range) => $"  cluster {history.ClusterId}: {range}")
            .ToList();
        return lines.Count == 0 ? "" : string.Join(Environment.NewLine, [" These ranges can be restored:", .. lines]);
    }
}
