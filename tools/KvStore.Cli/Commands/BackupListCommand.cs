using KvStore.Backup;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore backup list</c>: shows the snapshots, and the times and indexes that can be restored.</summary>
internal sealed class BackupListCommand : BackupCommand
{
    public BackupListCommand(CliContext context)
        : base("list", "Show the snapshots, and which points in time can be restored.", context)
    {
        Epilog = """
            The command reads only the names of the objects. To check their content, run
            'kvstore backup verify'. Times are in UTC.

            Examples:
              kvstore backup list
              kvstore backup list --url s3://bucket/shop --json
            """;
        ExitCodes[ExitCode.Success] = "The backups were listed.";
        ExitCodes[ExitCode.Failure] = "There are no backups, or they cannot be read.";
    }

    protected override async Task<ExitCode> ExecuteAsync(IBackupTarget target, CancellationToken cancellationToken)
    {
        var histories = await LoadHistoriesAsync(target, cancellationToken);
        if (IsJson)
        {
            Context.WriteJson(new { Url = target.Location, Clusters = histories.Select(ToJson) });
            return ExitCode.Success;
        }

        foreach (var (position, history) in histories.Index())
        {
            Context.Output.Write(position == 0 ? "" : Environment.NewLine);
            Write(history);
        }

        return ExitCode.Success;
    }

    private static object ToJson(BackupHistory history) => new
    {
        history.ClusterId,
        history.SizeBytes,
        Ranges = history.Ranges.Select(ToJson),
        Gaps = history.Gaps.Select(ToJson),
        Snapshots = GetSnapshots(history).Select(snapshot => new
        {
            snapshot.Index,
            Time = BackupRange.Format(history.Clock.ToDateAsOfThen(snapshot.TimeMs)),
            snapshot.SizeBytes,
            Complete = snapshot.IsComplete,
        }),
    };

    private static IEnumerable<BackupSnapshot> GetSnapshots(BackupHistory history) =>
        history.AllSnapshots.OrderBy(snapshot => snapshot.TimeMs);

    private void Write(BackupHistory history)
    {
        var logBytes = history.Segments.Sum(segment => segment.Source.SizeBytes);
        Context.Output.WriteLine(
            $"Cluster {history.ClusterId}: {ByteSize.Format(history.SizeBytes - logBytes)} of snapshots, "
            + $"{ByteSize.Format(logBytes)} of log");
        WriteRanges(history);
        Context.Output.WriteLine();
        var rows = GetSnapshots(history).Select(snapshot => new[]
        {
            BackupRange.Format(history.Clock.ToDateAsOfThen(snapshot.TimeMs)),
            $"{snapshot.Index}",
            ByteSize.Format(snapshot.SizeBytes),
            snapshot.IsComplete ? "complete" : "incomplete",
        });
        TextTable.Write(Context.Output, [["SNAPSHOT", "INDEX", "SIZE", "STATE"], .. rows]);
    }
}
