using System.CommandLine;
using KvStore.Backup;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore backup restore</c>: creates a data directory with the data of a point in time.</summary>
internal sealed class BackupRestoreCommand : BackupCommand
{
    private readonly Option<string> _dataDirectory = RestoreDirectory.CreateOption();
    private readonly TimeOption _time = new("--time", "Restore the writes up to and including this time.");

    private readonly Option<long?> _index =
        NumberOption.CreatePositive("--index", "Restore the writes up to and including this log index.");

    public BackupRestoreCommand(CliContext context)
        : base("restore", "Create a data directory for a new cluster from a point in time.", context)
    {
        Epilog = """
            Without --time or --index, the command restores the latest archived write. To
            find the point before a mistake, run 'kvstore backup log'.

            The command changes neither the backups nor a running cluster. Afterwards, stop
            all nodes, and start the first node in NODES on the new directory and every
            other node on an empty one. They form a new cluster. To bring keys back without
            stopping the cluster, run 'kvstore backup restore-keys' instead.

            Examples:
              kvstore backup restore --time 2026-03-01T09:30:00Z --data data/leader
              kvstore backup restore --index 48210 --data data/leader
              kvstore backup restore --url s3://bucket/shop --data data/leader
            """;
        ExitCodes[ExitCode.Success] = "The data directory was created.";
        ExitCodes[ExitCode.Failure] = "Nothing was restored.";
        AddOptions(_dataDirectory, _time, _index);
        RejectTogether(_time, _index);
    }

    protected override async Task<ExitCode> ExecuteAsync(IBackupTarget target, CancellationToken cancellationToken)
    {
        var directory = Parsed.GetRequiredValue(_dataDirectory);
        var point = new RestorePoint(Parsed.GetValue(_time), Parsed.GetValue(_index), ClusterId);
        if (point is { IsLatest: true, ClusterId: null })
        {
            // After the loss of all disks, the most recent cluster may be an empty one that started by itself.
            WarnOfOtherClusters(await LoadHistoriesAsync(target, cancellationToken));
        }

        var (result, keyCount) = await RestoreDirectory.CreateAsync(directory, async store =>
        {
            using var progress = new BackupProgressReporter(Context, "restored");
            var restored = await new BackupRestorer(target, point, store, progress).RunAsync(cancellationToken);

            // The count tells the operator at once whether the point lies before or after a flush.
            return (restored, store.State.CountKeys());
        });

        Context.WriteWarnings(result.Warnings);
        var time = BackupRange.Format(result.Time);
        var json = new
        {
            DataDirectory = directory,
            result.ClusterId,
            result.Index,
            Time = time,
            result.SnapshotIndex,
            KeyCount = keyCount,
            result.Warnings,
        };
        var keys = FormatKeys(keyCount);
        var text = $"Restored {keys} of cluster {result.ClusterId} at index {result.Index} ({time}) to {directory}.";
        WriteResult(json, text, RestoreDirectory.NextStep);
        return ExitCode.Success;
    }
}
