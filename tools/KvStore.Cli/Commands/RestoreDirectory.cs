using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary>The data directory that the restore commands create, and from which a new cluster bootstraps.</summary>
internal static class RestoreDirectory
{
    public const string NextStep =
        "Start the first node in NODES on this directory, and every other node on an empty one.";

    // What file systems and file managers put on a new volume, apart from names that start with a dot.
    private static readonly string[] VolumeEntries =
        ["lost+found", "System Volume Information", "$RECYCLE.BIN", "desktop.ini", "Thumbs.db", "@eaDir", "#recycle"];

    /// <summary>Says what only the operator can do for shards that are replaced.</summary>
    public static string DescribeFencing(string shards) =>
        $"The old nodes of {shards} must stay stopped. If they start, and reach no shard that knows of this change, "
        + "they accept writes that the cluster will never have.";

    /// <summary>Says how a shard that is restored by itself finds the others.</summary>
    public static string DescribeSingleShard(string shard) =>
        $"This is only {shard}. To rejoin its cluster, its SHARDS must list all shards, also those that were added "
        + $"after this point, or it may go on without them and their keys. {DescribeFencing(shard)}";

    public static Option<string> CreateOption() => new("--data")
    {
        Description = "The DATA_DIR to create. It must be empty or not exist.",
        HelpName = "dir",
        CustomParser = ValueOption.ParsePath,
        Required = true,
    };

    /// <summary>Creates a store in the directory and fills it. A failure leaves the directory as it was.</summary>
    /// <exception cref="CliException">The directory is not empty.</exception>
    public static Task<T> CreateAsync<T>(string path, Func<NodeStore, Task<T>> restore) => FillAsync(path, async () =>
    {
        using var store = NodeStore.Open(Path.GetFullPath(path), nodeId: null);
        return await restore(store);
    });

    /// <summary>Creates the directory and has it filled. A failure leaves it as it was.</summary>
    /// <exception cref="CliException">The directory is not empty.</exception>
    public static async Task<T> FillAsync<T>(string path, Func<Task<T>> fill)
    {
        var directory = new DirectoryInfo(path);
        var existed = directory.Exists;
        if (existed && GetContents(directory) is [var entry, ..])
        {
            throw new CliException(
                $"{directory} is not empty: it has {entry.Name}. Restore into a new or empty directory.");
        }

        DurableFile.CreateDirectory(path);
        try
        {
            return await fill();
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

    private static FileSystemInfo[] GetContents(DirectoryInfo directory) => Array.FindAll(
        directory.GetFileSystemInfos(), entry => entry.Name is not ['.', ..] && !VolumeEntries.Contains(entry.Name));

    private static void Clear(DirectoryInfo directory)
    {
        foreach (var subdirectory in GetContents(directory).OfType<DirectoryInfo>())
        {
            subdirectory.Delete(recursive: true);
        }

        foreach (var file in GetContents(directory).OfType<FileInfo>())
        {
            file.Delete();
        }
    }
}
