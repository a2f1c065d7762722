using System.CommandLine;
using KvStore.Backup;
using KvStore.Cli.Infrastructure;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary>
/// <c>kvstore snapshot save</c>: writes a snapshot file from a running node or a stopped node's data directory.
/// </summary>
internal sealed class SnapshotSaveCommand : ClusterCommand
{
    private readonly Argument<string> _file = new("file")
    {
        Description = "The snapshot file to create.",
        CustomParser = ValueOption.ParseOutputPath,
    };

    private readonly Option<string> _dataDirectory = new("--data")
    {
        Description = "Read the DATA_DIR of a stopped node instead of calling a running one.",
        HelpName = "dir",
        CustomParser = ValueOption.ParsePath,
    };

    public SnapshotSaveCommand(CliContext context)
        : base("save", "Save a snapshot of all data to a file.", context)
    {
        Epilog = """
            The first node that responds sends the snapshot while writes continue. This
            requires CLUSTER_SECRET or CLUSTER_SECRET_FILE if the cluster has a secret.
            The file appears only after it is complete and its checksums are verified.

            Examples:
              kvstore snapshot save backup.snap
              kvstore snapshot save --node http://localhost:8002 backup.snap
              kvstore snapshot save --data data/follower3 backup.snap
            """;
        ExitCodes[ExitCode.Success] = "The snapshot was saved.";
        ExitCodes[ExitCode.Failure] = "The snapshot was not saved.";
        AddPositional(_file);
        Options.Insert(ConnectionOptions.Length, _dataDirectory);
        RejectTogether(NodeOption, _dataDirectory);
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var path = Parsed.GetRequiredValue(_file);
        using var file = OutputFile.Create(path);
        var source = Parsed.GetValue(_dataDirectory) is { } directory
            ? await ReadDataDirectoryAsync(directory, file.Stream, cancellationToken)
            : await DownloadAsync(file.Stream, cancellationToken);
        file.Close();
        var index = await VerifyAsync(file.Stream.Name, cancellationToken);
        DurableFile.PublishAll(file);

        var sizeBytes = new FileInfo(path).Length;
        WriteResult(
            new { File = path, Source = source, Index = index, SizeBytes = sizeBytes },
            $"Saved a snapshot of {source} at index {index} to {path} ({sizeBytes:N0} bytes).");
        return ExitCode.Success;
    }

    /// <returns>The ID of the node that sent the snapshot.</returns>
    private async Task<string> DownloadAsync(Stream file, CancellationToken cancellationToken)
    {
        var client = CreateClient();
        var responses = await client.PollSeedsAsync(cancellationToken);
        var node = responses.FirstOrDefault(response => response.IsVoter) ?? responses[0];
        await client.Nodes.DownloadSnapshotAsync(node.Address, file, cancellationToken);
        await WarnIfShardAsync(client, node.Address, cancellationToken);
        return node.Info.Id;
    }

    /// <returns>The directory, as the name of the snapshot's source.</returns>
    private async Task<string> ReadDataDirectoryAsync(
        string directory, Stream file, CancellationToken cancellationToken)
    {
        // NodeStore.Open would create an empty store here, and the result would be a valid snapshot without any data.
        if (!Directory.Exists(Path.Combine(directory, "db")))
        {
            throw new CliException($"{directory} is not a data directory. Pass the DATA_DIR of a stopped node.");
        }

        using var store = NodeStore.Open(directory, nodeId: null);
        using var backup = store.OpenBackup(store.Bounds.TimeMs, BackupFile.PartBytes);
        await BackupFile.WriteAsync(backup, file, getRest: static _ => TimeSpan.Zero, cancellationToken);
        if (store.State.LogTail.Catalog.Slots is { } slots)
        {
            Context.WriteWarnings($"This concerns only {slots.Self}. Repeat it with --data for each other shard.");
        }

        return directory;
    }

    /// <summary>Reads the file back, which checks the hash of every object, and returns the snapshot's index.</summary>
    private static async Task<long> VerifyAsync(string path, CancellationToken cancellationToken)
    {
        using var file = BackupFile.Open(path);
        var result = await BackupVerifier.VerifyAsync(file, file.History, progress: null, cancellationToken);
        return result.Damaged is [var damaged, ..]
            ? throw new CliException($"The snapshot is corrupt: {damaged.Name} {damaged.Problem}. Try again.")
            : file.History.Snapshots[0].Index;
    }
}
