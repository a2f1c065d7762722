using System.CommandLine;
using System.CommandLine.Parsing;
using System.Runtime.ExceptionServices;
using KvStore.Backup;
using KvStore.Cli.Export;
using KvStore.Cli.Import;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
using KvStore.Client;
using KvStore.Rdb;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary>
/// <c>kvstore export</c>: writes the data of a cluster or a backup to an RDB file, or copies it to a running server.
/// </summary>
internal sealed class ExportCommand : PointInTimeCommand
{
    private const long CacheBytes = 16 << 20; // The tool may share a container's memory with a node.

    private readonly Argument<string?> _file = new("file")
    {
        Description = "The RDB file to create. With shards, each gets its own, such as dump-shard1.rdb for dump.rdb.",
        Arity = ArgumentArity.ZeroOrOne,
        CustomParser = ValueOption.ParseOutputPath,
    };

    private readonly Option<string?> _format = ValueOption.Create(
        "--format",
        $"The oldest server that must load the file. Default: {RdbFormat.All[0].Name}, which Valkey loads too.",
        string.Join('|', FormatNames),
        $"one of {string.Join(", ", FormatNames)}",
        text => ValueParser.ParseName(text, FormatNames));

    private readonly Option<string> _target = new("--to")
    {
        Description = "Copy to this server instead of a file: [redis[s]://][user:password@]host[:port][/database].",
        HelpName = "address",
    };

    private readonly Option<int?> _database =
        NumberOption.CreateDatabase("--database", "With --to: copy only this database.", "--db");

    private readonly Option<bool> _replace = new("--replace")
    {
        Description = "With --to: overwrite the target's keys, and delete those that the cluster does not have.",
    };

    private readonly Option<bool> _once = new("--once")
    {
        Description = "With --to: verify and exit after the initial copy instead of following changes until Ctrl+C.",
    };

    private readonly Option<string> _temporaryDirectory = CreateTemporaryDirectoryOption();

    public ExportCommand(CliContext context)
        : base("export", "Write all data to an RDB file, or copy it to Redis or Valkey.", context)
    {
        Epilog = """
            A file has the committed state at one log index, and the cluster keeps serving.
            With --time, --index or --url, the data comes from the backups instead. The
            file appears only when it is complete.

            With --to, the command copies all keys and then follows the changes. Stop your
            writers and press Ctrl+C: it compares every key and exits. Press Ctrl+C twice
            to abort. The target may be a Redis Cluster, which has only database 0.

            Examples:
              kvstore export dump.rdb
              kvstore export dump.rdb --format valkey-9.0 --time 2026-03-01T09:30:00Z
              kvstore export --to redis://:PASSWORD@new-redis:6379
              kvstore export --database 3 --to redis://cluster-node:6379/0 --replace
            """;
        ExitCodes[ExitCode.Success] = "The file is complete, or the target is equal to the cluster.";
        ExitCodes[ExitCode.Failure] = "No file was written, or the copy failed before it was verified.";
        ExitCodes[ExitCode.ProblemsFound] = "The target differs from the cluster. The output says how.";
        _target.Validators.Add(RedisEndpoint.ValidateTarget);
        AddPositional(_file);
        AddOptions(_format, _target, _database, _replace, _once, _temporaryDirectory);
        Validators.Add(Validate);
    }

    private static IEnumerable<string> FormatNames => RdbFormat.All.Select(format => format.Name);

    private RdbFormat Format => RdbFormat.Find(Parsed.GetValue(_format) ?? "") ?? RdbFormat.All[0];

    private string TemporaryDirectory => Parsed.GetValue(_temporaryDirectory) ?? Context.GetTemporaryDirectory();

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        if (Parsed.GetValue(_target) is { } address)
        {
            return await CopyAsync(RedisEndpoint.Create(address, Context), cancellationToken);
        }

        try
        {
            return PointOptions.Concat(LocationOptions).Any(option => Parsed.GetResult(option) is not null)
                ? await base.ExecuteAsync(cancellationToken)
                : await DownloadAsync(cancellationToken);
        }
        catch (Exception e) when (e is IOException or RdbException)
        {
            throw new CliException($"{e.Message.TrimEnd('.')}. No file was written.", e);
        }
    }

    protected override async Task<ExitCode> ExecuteAsync(IBackupTarget target, CancellationToken cancellationToken)
    {
        var path = Parsed.GetValue(_file)!;
        new ExportFiles(path, shards: [""]).Dispose(); // A wrong path shows before the download.
        using var scratch = new ScratchDirectory(TemporaryDirectory);
        Context.Error.WriteLine($"Unpacking the backup in {scratch.FullName}, which is deleted afterwards.");
        var (stores, hasShards) = await RestoreAllAsync(target, scratch.FullName, cancellationToken);
        using var files = new ExportFiles(path, stores.Select(store => store.Slots?.Self ?? ""));
        var written = await Task.Run(() => stores.ConvertAll(WriteFile), CancellationToken.None);
        if (hasShards)
        {
            ExportFiles.CheckSlots(written, "Choose an earlier or a later time.");
        }
        else if (written[0].Shard is { } shard)
        {
            Context.WriteWarnings($"This is only {shard}. To export all shards, leave its name out of --url.");
        }

        return Complete(files, written);

        ExportedFile WriteFile(Restored restored)
        {
            using var store = NodeStore.Open(Path.GetFullPath(restored.Directory), nodeId: null, CacheBytes);
            var nowMs = store.State.Visible.Catalog.Clock.ToClusterMs(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds());
            using var view = store.State.OpenView(store.State.AppliedIndex, prefixOnly: true, nowMs);
            view.CancellationToken = cancellationToken;
            var export = RdbExport.OfAll(view, Format);
            using var progress = CreateProgress(() => export.EstimatedKeyCount);
            var header = ExportHeader.Create(view, export);
            return files.Write(restored.Slots?.Self ?? "", header, sink =>
            {
                export.WriteTo(piece =>
                {
                    progress.Add(export.WrittenKeyCount - progress.Count);
                    sink(piece);
                });
                return export.WrittenKeyCount;
            });
        }
    }

    protected override IProgress<BackupProgress> Watch(IProgress<BackupProgress> progress) =>
        new FreeSpaceGuard(Context, TemporaryDirectory, progress);

    private ProgressReporter CreateProgress(Func<long> getTotal) =>
        new(Context, count => $"{FormatKeys(count)} exported", getTotal);

    private ExitCode Complete(ExportFiles files, IReadOnlyList<ExportedFile> written)
    {
        files.Complete();
        var lines = written.SelectMany(file => SearchIndexes.Present(file.IndexCommands).Prepend(file.ToString()));
        WriteResult(new { Files = written }, [.. lines]);
        return ExitCode.Success;
    }

    // The shards start at the same time, so that a slot has little time to move between two of their snapshots.
    private async Task<ExitCode> DownloadAsync(CancellationToken interrupt)
    {
        var shards = (await ConnectAsync(interrupt)).Shards.Cast<ClusterTarget>().ToList();
        using var files = new ExportFiles(Parsed.GetValue(_file)!, shards.Select(shard => shard.Name ?? ""));
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(interrupt);
        var total = 0L;
        Exception? failure = null;
        ExportedFile?[] written;
        using (var progress = CreateProgress(() => Interlocked.Read(ref total)))
        {
            written = await Task.WhenAll(shards.Select(shard => Task.Factory.StartNew(
                () => TryDownload(shard, progress),
                CancellationToken.None,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default)));
        }

        interrupt.ThrowIfCancellationRequested();
        if (failure is not null)
        {
            ExceptionDispatchInfo.Throw(failure);
        }

        ExportFiles.CheckSlots(written!, "No file was written. Run the command again when kvstore shard has finished.");
        return Complete(files, written!);

        // The first failure ends the other downloads, by closing their connections.
        ExportedFile? TryDownload(ClusterTarget shard, ProgressReporter progress)
        {
            try
            {
                using var leader = shard.ConnectToLeader();
                using var closing = stop.Token.Register(leader.Dispose);
                var reply = new ExportReply(leader, $"FORMAT {Format.Name}");
                Interlocked.Add(ref total, reply.Header.EstimatedKeyCount);
                return files.Write(shard.Name ?? "", reply.Header, sink =>
                {
                    for (var keyCount = 0L; reply.ReadPiece() is { } piece; keyCount = reply.KeyCount)
                    {
                        sink(piece.Span);
                        progress.Add(reply.KeyCount - keyCount);
                    }

                    return reply.KeyCount;
                });
            }
            catch (Exception e)
            {
                Interlocked.CompareExchange(ref failure, e, comparand: null);
                stop.Cancel();
                return null;
            }
        }
    }

    private async Task<ExitCode> CopyAsync(RedisEndpoint endpoint, CancellationToken interrupt)
    {
        // While changes are followed, Ctrl+C is the normal way to finish. With --once it aborts the export.
        var follows = !Parsed.GetValue(_once);
        var abort = follows ? CancellationToken.None : interrupt;
        var stopFollowing = follows ? interrupt : new CancellationToken(canceled: true);
        var source = await ConnectAsync(abort);
        using var notice = follows ? interrupt.Register(AnnounceVerification) : default;
        CopyReport report;
        try
        {
            // The exporter uses blocking sockets, so an abort does not wait for it.
            report = await Task.Factory.StartNew(Copy, abort, TaskCreationOptions.LongRunning, TaskScheduler.Default)
                .WaitAsync(abort);
        }
        catch (Exception e) when (e.Unwrap() is IOException or RdbException)
        {
            throw new CliException(
                $"{e.Unwrap().Message.TrimEnd('.')}. The target may be incomplete. A new run needs --replace.", e);
        }

        WriteResult(report, CopyReport.WriteText);
        return report.Complete ? ExitCode.Success : ExitCode.ProblemsFound;

        CopyReport Copy()
        {
            var target = new ImportTarget(endpoint);
            var databases = new DatabaseMap(Parsed.GetValue(_database), endpoint.Database, target, abort);
            using var exporter = new Exporter(source, target, databases, Context, abort);
            return exporter.Run(Parsed.GetValue(_replace), stopFollowing);
        }

        void AnnounceVerification() =>
            Context.Error.WriteLine("Finishing the export and verifying all keys. Press Ctrl+C again to abort.");
    }

    private void Validate(CommandResult result)
    {
        var hasTarget = result.GetResult(_target) is not null;
        if (hasTarget == (result.GetResult(_file) is { Tokens.Count: > 0 }))
        {
            result.AddError("Specify either a file to write, or a server with --to.");
            return;
        }

        Option[] others = hasTarget
            ? [_format, _temporaryDirectory, .. PointOptions, .. LocationOptions]
            : [_database, _replace, _once];
        if (Array.Find(others, option => result.GetResult(option) is { Implicit: false }) is { } unused)
        {
            result.AddError(hasTarget
                ? $"{unused.Name} applies only to a file. To load a file into a server, run kvstore import."
                : $"{unused.Name} applies only with --to.");
        }
    }
}
