using System.CommandLine;
using KvStore.Backup;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore snapshot restore</c>: creates a data directory from which a new cluster bootstraps.</summary>
internal sealed class SnapshotRestoreCommand : LeafCommand
{
    private readonly Option<string> _dataDirectory = RestoreDirectory.CreateOption();

    private readonly Argument<string> _file = new("file")
    {
        Description = "A file from 'kvstore snapshot save' (also .gz or .zst), or - for standard input.",
        CustomParser = ValueOption.ParsePath,
    };

    public SnapshotRestoreCommand(CliContext context)
        : base("restore", "Create a data directory for a new cluster from a snapshot.", context)
    {
        Epilog = """
            The command works offline. Afterwards, start the first node in NODES on the
            new directory and every other node on an empty one. They form a new cluster.

            Examples:
              kvstore snapshot restore backup.snap --data data/leader
            """;
        ExitCodes[ExitCode.Success] = "The data directory was created.";
        ExitCodes[ExitCode.Failure] = "Nothing was restored.";
        AddPositional(_file, readsStandardInput: true);
        AddOptions(_dataDirectory);
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var path = Parsed.GetRequiredValue(_file);
        var directory = Parsed.GetRequiredValue(_dataDirectory);
        if (!InputFile.Exists(path))
        {
            throw new CliException($"{path} does not exist. Pass a file from 'kvstore snapshot save'.");
        }

        var index = await RestoreDirectory.CreateAsync(directory, async store =>
        {
            // Reading a pipe blocks, so an interruption does not wait for it.
            var opening = Task.Run(() => InputFile.Open(path, Context), cancellationToken);
            using var file = BackupFile.Open(path, await opening.WaitAsync(cancellationToken));
            var restored = await new BackupRestorer(file, new RestorePoint(), store).RunAsync(cancellationToken);
            if (store.State.LogTail.Catalog.Slots is { } slots)
            {
                Context.WriteWarnings(RestoreDirectory.DescribeSingleShard(slots.Self));
            }

            return restored.Index;
        });
        var json = new { File = path, DataDirectory = directory, Index = index };
        WriteResult(json, $"Restored {path} at index {index} to {directory}.", RestoreDirectory.NextStep);
        return ExitCode.Success;
    }
}
