using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore snapshot restore</c>: creates a data directory from which a new cluster bootstraps.</summary>
internal sealed class SnapshotRestoreCommand : CliCommand
{
    private readonly CliContext _context;
    private readonly Option<bool> _json = CreateJsonOption();
    private readonly Argument<string> _file = new("file") { Description = "A file from 'kvstore snapshot save'." };

    private readonly Option<string> _dataDirectory = new("--data")
    {
        Description = "The DATA_DIR to create. It must be empty or not exist.",
        HelpName = "dir",
        Required = true,
    };

    public SnapshotRestoreCommand(CliContext context)
        : base("restore", "Create a data directory for a new cluster from a snapshot.")
    {
        _context = context;
        Epilog = """
            The command works offline. Afterwards, start the first node in NODES on the
            new directory and every other node on an empty one. They form a new cluster.

            Examples:
              kvstore snapshot restore backup.snap --data data/leader

            Exit codes:
              0  The data directory was created.
              1  Nothing was restored.
              2  Invalid usage.
            """;
        AddPositional(_file);
        Options.Add(_dataDirectory);
        Options.Add(_json);
        SetHandler((parseResult, cancellationToken) => Task.FromResult(Execute(parseResult, cancellationToken)));
    }

    private ExitCode Execute(ParseResult parseResult, CancellationToken cancellationToken)
    {
        var path = parseResult.GetRequiredValue(_file);
        var directory = parseResult.GetRequiredValue(_dataDirectory);
        if (!File.Exists(path))
        {
            throw new CliException($"{path} does not exist. Pass a file from 'kvstore snapshot save'.");
        }

        var index = Restore(path, new DirectoryInfo(directory), cancellationToken);
        if (parseResult.GetValue(_json))
        {
            _context.WriteJson(new { File = path, DataDirectory = directory, Index = index });
        }
        else
        {
            _context.Output.WriteLine($"Restored {path} at index {index} to {directory}.");
            _context.Output.WriteLine(
                "Start the first node in NODES on this directory, and every other node on an empty one.");
        }

        return ExitCode.Success;
    }

    /// <summary>Restores the snapshot and returns its index. A failure leaves the directory as it was.</summary>
    private static long Restore(string path, DirectoryInfo directory, CancellationToken cancellationToken)
    {
        var existed = directory.Exists;
        if (existed && directory.EnumerateFileSystemInfos().Any())
        {
            throw new CliException($"{directory} is not empty. Restore into a new or empty directory.");
        }

        using var file = File.OpenRead(path);
        directory.Create();
        try
        {
            using var store = NodeStore.Open(directory.FullName, nodeId: null);
            store.Restore(ReadChunks(file, cancellationToken));
            return store.LastIndex;
        }
        catch
        {
            // A directory that already existed may be a mount point, so only its contents are removed.
            Clear(directory);
            if (!existed)
            {
                directory.Delete();
            }

            throw;
        }
    }

    private static IEnumerable<SnapshotChunk> ReadChunks(Stream file, CancellationToken cancellationToken)
    {
        foreach (var chunk in SnapshotFile.Read(file))
        {
            cancellationToken.ThrowIfCancellationRequested();
            yield return chunk;
        }
    }

    private static void Clear(DirectoryInfo directory)
    {
        foreach (var subdirectory in directory.GetDirectories())
        {
            subdirectory.Delete(recursive: true);
        }

        foreach (var file in directory.GetFiles())
        {
            file.Delete();
        }
    }
}
