using System.CommandLine;
using System.CommandLine.Parsing;
using KvStore.Backup;
using KvStore.Cli.Import;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore backup restore-keys</c>: copies the keys of a point in time into the running cluster.</summary>
internal sealed class BackupRestoreKeysCommand : BackupCommand
{
    private const long CacheBytes = 16 << 20; // The tool may share a container's memory with a node.

    private readonly TimeOption _time = new("--time", "Restore the keys as of this time.");

    private readonly Option<long?> _index =
        NumberOption.CreatePositive("--index", "Restore the keys as of this log index.");

    private readonly Option<int?> _database =
        NumberOption.CreateDatabase("--database", "Restore only this database.", "--db");

    private readonly Option<int?> _toDatabase =
        NumberOption.CreateDatabase("--to-database", "Write the keys of --database into this one.");

    private readonly Option<string> _match = new("--match")
    {
        Description = "Restore only the keys that match a pattern of KEYS, such as 'user:*'.",
        HelpName = "pattern",
    };

    private readonly Option<bool> _replace = new("--replace") { Description = "Overwrite the keys that exist now." };
    private readonly Option<bool> _dryRun = new("--dry-run") { Description = "Count the keys, and write nothing." };

    private readonly Option<string> _temporaryDirectory = CreateTemporaryDirectoryOption();

    public BackupRestoreKeysCommand(CliContext context)
        : base("restore-keys", "Copy the keys of a point in time into the running cluster.", context)
    {
        Epilog = """
            The cluster keeps serving its clients. A key that exists now is kept, unless
            --replace is given, and no key is deleted. After an interruption, run the
            command again with the --index that it has printed.
            To find the point before a mistake, run 'kvstore backup log'.

            Examples:
              kvstore backup restore-keys --index 48210
              kvstore backup restore-keys --time 15m --match 'user:*' --replace --dry-run
              kvstore backup restore-keys --time 2h --database 0 --to-database 9
            """;
        ExitCodes[ExitCode.Success] = "The keys were restored.";
        ExitCodes[ExitCode.Failure] = "The restore failed. Some keys may have been restored.";
        ExitCodes[ExitCode.ProblemsFound] = "The cluster rejected some keys. The output lists them.";
        AddOptions(_time, _index, _database, _match, _toDatabase, _replace, _dryRun, _temporaryDirectory);
        Validators.Add(Validate);
    }

    protected override async Task<ExitCode> ExecuteAsync(IBackupTarget target, CancellationToken cancellationToken)
    {
        var cluster = await ConnectAsync(cancellationToken); // A wrong address or password shows before the download.
        var point = new RestorePoint(Parsed.GetValue(_time), Parsed.GetValue(_index), ClusterId ?? cluster.ClusterId);
        point = await ResolveAsync(target, point, cancellationToken);
        var parent = Parsed.GetValue(_temporaryDirectory) ?? Context.GetTemporaryDirectory();
        using var directory = new ScratchDirectory(parent);
        Context.Error.WriteLine($"Unpacking the backup in {directory.FullName}, which is deleted afterwards.");
        using var store = NodeStore.Open(directory.FullName, nodeId: null, CacheBytes);
        RestoreResult source;
        using (var progress = new BackupProgressReporter(Context, "unpacked"))
        {
            var guard = new FreeSpaceGuard(Context, parent, progress);
            guard.ThrowIfLow();
            source = await new BackupRestorer(target, point, store, guard).RunAsync(cancellationToken);
        }

        Context.WriteWarnings(source.Warnings);
        if (store.State.LogTail.Catalog.Slots?.Move is { IsHandover: true } move)
        {
            Context.WriteWarnings(
                $"The slots {move.Slots} were moving then, and are left out. Their keys are in the backups of "
                + $"{move.Source} before the handover, and in those of {move.Target} after it.");
        }

        // A relative --time stands for another point in each run.
        var resumeHint = $"To resume, run the command again with --index {source.Index}"
            + (Parsed.GetValue(_time) is null ? "." : " instead of --time.");
        if (!Parsed.GetValue(_dryRun))
        {
            Context.Error.WriteLine($"Restoring index {source.Index}. It is safe to interrupt. {resumeHint}");
        }

        try
        {
            var report = await Task.Run(
                () => CopyKeys(store, source, cluster, cancellationToken), CancellationToken.None);
            WriteResult(report, WriteText);
            return report.Failed.Count == 0 ? ExitCode.Success : ExitCode.ProblemsFound;
        }
        catch (AggregateException e) when (e.InnerException is IOException or StorageException)
        {
            throw new CliException($"{e.InnerException.Message.TrimEnd('.')}. {resumeHint}", e);
        }
    }

    private static void WriteText(TextWriter output, Report report)
    {
        var (restored, kept) = report.DryRun ? ("Would restore", "Would keep") : ("Restored", "Kept");
        output.WriteLine($"{restored} {FormatKeys(report.Restored)} as of index {report.Index} ({report.Time}).");
        if (report.Kept > 0)
        {
            output.WriteLine($"{kept} the current value of {FormatKeys(report.Kept)}. To overwrite, add --replace.");
        }

        if (report.Expired > 0)
        {
            output.WriteLine($"Left out {FormatKeys(report.Expired)} whose TTL has run out.");
        }

        ReportItem.WriteList(output, "The cluster rejected:", report.Failed);
    }

    private Report CopyKeys(
        NodeStore store, RestoreResult source, ClusterTarget cluster, CancellationToken cancellationToken)
    {
        var pattern = Encoding.UTF8.GetBytes(Parsed.GetValue(_match) ?? "*");
        var toDatabase = Parsed.GetValue(_toDatabase);
        var isDryRun = Parsed.GetValue(_dryRun);
        var keys = new StoredKeys(store, Parsed.GetValue(_database), pattern);
        var restorer = new KeyRestorer(Parsed.GetValue(_replace), isDryRun);
        var total = keys.Count(cancellationToken);
        var expired = 0L;
        using var progress = new ProgressReporter(Context, count => $"{count:N0} of {FormatKeys(total)}", () => total);
        var live = keys.Read(OnExpired, cancellationToken);
        using var batches = new KeyBatches(cluster, own => toDatabase ?? own, cancellationToken);
        batches.ForEach(live, restorer.Restore, progress);
        var time = BackupRange.Format(source.Time);
        return new Report(
            source.Index, time, isDryRun, restorer.RestoredCount, restorer.KeptCount, expired, restorer.Failed);

        void OnExpired()
        {
            expired++;
            progress.Add(1);
        }
    }

    private void Validate(CommandResult result)
    {
        if ((result.GetResult(_time) is null) == (result.GetResult(_index) is null))
        {
            result.AddError("Specify either --time or --index. 'kvstore backup log' shows both for each write.");
        }

        if (result.GetResult(_toDatabase) is not null && result.GetResult(_database) is null)
        {
            result.AddError("--to-database needs --database, which names the database to read.");
        }
    }

    // The JSON result. The numbers count keys.
    private sealed record Report(
        long Index, string Time, bool DryRun, long Restored, long Kept, long Expired, IReadOnlyList<ReportItem> Failed);
}
