using KvStore.Backup;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore backup verify</c>: reads every object, and reports damage and what it costs.</summary>
internal sealed class BackupVerifyCommand : BackupCommand
{
    public BackupVerifyCommand(CliContext context)
        : base("verify", "Download the backups, and check that they are complete and intact.", context)
    {
        Epilog = """
            The command changes nothing, and the cluster can keep running. If it finds
            damage, run 'kvstore backup create', so that later points do not depend on it.

            Examples:
              kvstore backup verify
              kvstore backup verify --url /mnt/backups --json
            """;
        ExitCodes[ExitCode.Success] = "The backups are intact.";
        ExitCodes[ExitCode.Failure] = "There are no backups, or they cannot be read.";
        ExitCodes[ExitCode.ProblemsFound] = "An object is damaged, the log has a gap, or no snapshot is complete.";
    }

    protected override async Task<ExitCode> ExecuteAsync(IBackupTarget target, CancellationToken cancellationToken)
    {
        var results = new List<VerifyResult>();
        foreach (var history in await LoadHistoriesAsync(target, cancellationToken))
        {
            using var progress = new BackupProgressReporter(Context, "verified");
            results.Add(await BackupVerifier.VerifyAsync(target, history, progress, cancellationToken));
        }

        var isIntact = results.TrueForAll(IsIntact);
        if (IsJson)
        {
            Context.WriteJson(new { Url = target.Location, Intact = isIntact, Clusters = results.Select(ToJson) });
        }
        else
        {
            results.ForEach(Write);
            Context.Output.WriteLine(isIntact
                ? "The backups are intact."
                : "The backups have problems. If the latest writes cannot be restored, run 'kvstore backup create'. "
                    + "Earlier gaps and damage are reported until the retention removes them.");
        }

        return isIntact ? ExitCode.Success : ExitCode.ProblemsFound;
    }

    private static bool IsIntact(VerifyResult result) =>
        result is { Damaged.Count: 0, Intact: { Gaps.Count: 0, Ranges.Count: > 0 } };

    private static object ToJson(VerifyResult result) => new
    {
        result.Intact.ClusterId,
        result.ObjectCount,
        result.SizeBytes,
        Damaged = result.Damaged.Select(damage => new { damage.Name, damage.Problem }),
        Ranges = result.Intact.Ranges.Select(ToJson),
        Gaps = result.Intact.Gaps.Select(ToJson),
    };

    private void Write(VerifyResult result)
    {
        Context.Output.WriteLine(
            $"Cluster {result.Intact.ClusterId}: {result.ObjectCount:N0} objects, {ByteSize.Format(result.SizeBytes)}");
        foreach (var damaged in result.Damaged)
        {
            Context.Output.WriteLine($"Damaged:         {damaged.Name} {damaged.Problem}");
        }

        WriteRanges(result.Intact);
        Context.Output.WriteLine();
    }
}
