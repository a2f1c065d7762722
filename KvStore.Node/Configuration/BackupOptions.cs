using KvStore.Backup;
using KvStore.Client;

namespace KvStore.Node.Configuration;

/// <summary>The settings of continuous backups. Those without an environment variable differ only in tests.</summary>
internal sealed record BackupOptions
{
    // The leader lists the parts of all snapshots every hour, so beyond this number their size grows instead.
    private const int PartsPerSnapshot = 8_192;
    private const int MaxPartBytes = 16 << 20;

    /// <summary><c>BACKUP_URL</c>: where the backups go. All nodes must use the same target.</summary>
    public required IBackupTarget Target { get; init; }

    /// <summary><c>BACKUP_INTERVAL_HOURS</c>: the time between scheduled snapshots.</summary>
    public TimeSpan SnapshotInterval { get; init; } = TimeSpan.FromDays(1);

    /// <summary><c>BACKUP_RETENTION_HOURS</c>: how far back a restore must be possible.</summary>
    public TimeSpan Retention { get; init; } = TimeSpan.FromDays(7);

    /// <summary><c>BACKUP_MAX_LOG_MB</c>, in bytes: see <see cref="RaftLimits.MaxUnarchivedLogBytes"/>.</summary>
    public long MaxLogBytes { get; init; } = 256 << 20;

    /// <summary>How often new entries are archived, and how often the background tasks look for work.</summary>
    public TimeSpan ArchiveInterval { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>How often the leader lists the target and deletes what has expired.</summary>
    public TimeSpan PruneInterval { get; init; } = TimeSpan.FromHours(1);

    /// <summary>How long a committed write may wait for the archive before the alarm is raised.</summary>
    public TimeSpan AlarmDelay { get; init; } = TimeSpan.FromSeconds(15);

    /// <summary>The size at which a log segment is complete, before compression.</summary>
    public int SegmentBytes { get; init; } = 16 << 20;

    /// <summary>The number of small segments after which they are replaced with one.</summary>
    public int MaxSmallSegments { get; init; } = 300;

    /// <summary>The size of a snapshot's parts, before compression, unless the data is large.</summary>
    public int PartBytes { get; init; } = 2 << 20;

    /// <summary>Reads the <c>BACKUP_…</c> settings. Invalid values record errors.</summary>
    /// <param name="shard">The node's shard, which gets a folder of its own in the target; null for none.</param>
    /// <returns>Null if <c>BACKUP_URL</c> is not set, or is invalid.</returns>
    public static BackupOptions? Read(SettingsReader settings, string? shard = null)
    {
        if (settings.GetString(BackupSettingException.UrlSetting) is not { } url)
        {
            return null;
        }

        try
        {
            var target = BackupTarget.Create(shard is null ? url : $"{url.TrimEnd('/')}/{shard}", settings.GetString);
            var defaults = new BackupOptions { Target = target };
            return defaults with
            {
                SnapshotInterval = GetHours("BACKUP_INTERVAL_HOURS") ?? defaults.SnapshotInterval,
                Retention = GetHours("BACKUP_RETENTION_HOURS") ?? defaults.Retention,
                MaxLogBytes = settings.GetBytes("BACKUP_MAX_LOG_MB") ?? defaults.MaxLogBytes,
            };
        }
        catch (BackupSettingException e)
        {
            settings.AddError(e.Name, e.Expected, isSecret: true);
            return null;
        }

        TimeSpan? GetHours(string name) => settings.GetNumber(name) is { } hours ? TimeSpan.FromHours(hours) : null;
    }

    /// <summary>Returns the size of the parts of a snapshot, given the size of the stored data in bytes.</summary>
    public int GetPartBytes(long stateBytes) => (int)Math.Clamp(stateBytes / PartsPerSnapshot, PartBytes, MaxPartBytes);
}
