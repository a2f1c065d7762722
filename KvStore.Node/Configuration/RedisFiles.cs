using KvStore.Storage;

namespace KvStore.Node.Configuration;

/// <summary>
/// Stops a new node that is given Redis's volume. It would start empty, and its clients would take the data for lost.
/// </summary>
internal static class RedisFiles
{
    private const string AofFolder = "appendonlydir";
    private const string PasswordAdvice =
        ", with the node's password as PASSWORD, percent-encoded (@ is %40, / is %2F)";
    private const int LoaderPort = 6400;

    // Bitnami's images keep the files in /bitnami/redis/data, and any of those folders can be the volume.
    private static readonly string[] Folders = ["", "data", "redis/data", "valkey/data"];
    private static readonly string[] RdbExtensions = [".rdb", ".rdb.gz", ".rdb.zst"];
    private static readonly EnumerationOptions SkipInaccessible = new() { IgnoreInaccessible = true };

    /// <exception cref="StorageException">The node has no store yet, and its volume has Redis's files.</exception>
    public static void ThrowIfPresent(NodeOptions options)
    {
        var directory = new DirectoryInfo(Path.TrimEndingDirectorySeparator(options.DataDirectory));
        if (DataDirectory.HasHadStore(directory.FullName))
        {
            return;
        }

        // By default, DATA_DIR is /data/NODE_ID in the image, and Redis's image has its files in /data.
        DirectoryInfo[] volumes = directory.Name == options.NodeId && directory.Parent is { Name: "data" } parent
            ? [directory, parent]
            : [directory];
        foreach (var volume in volumes)
        {
            foreach (var folder in Folders.Select(name => Path.GetFullPath(Path.Combine(volume.FullName, name))))
            {
                if (DescribeImport(folder, FormatTarget(options)) is [_, ..] steps)
                {
                    var store = Path.Combine(volume.FullName, $"{options.NodeId}-store");
                    string[] lines =
                    [
                        $"{folder} has Redis's data, which a node does not load by itself. Nothing was changed.",
                        $"Start the node without --dir and with DATA_DIR={store}, or move Redis's files away. "
                            + $"Then import them{(options.RedisPassword is null ? "" : PasswordAdvice)}.",
                        .. steps,
                    ];
                    throw new StorageException(string.Join(Environment.NewLine, lines));
                }
            }
        }
    }

    private static List<string> DescribeImport(string folder, string target)
    {
        var paths = Directory.Exists(folder) ? Directory.GetFileSystemEntries(folder, "*", SkipInaccessible) : [];
        var steps = new List<string>();
        if (FindAofName(paths) is { } aofName)
        {
            steps.Add("The AOF has the latest writes. Have Redis load it, and import that server once it is ready:");
            steps.Add($"  redis-server --dir {Quote(folder)} --appendonly yes --appendfilename {Quote(aofName)} "
                + $"--save '' --bind 127.0.0.1 --port {LoaderPort}");
            steps.Add($"  kvstore import 127.0.0.1:{LoaderPort} --once --to {target}");
        }

        // Redis leaves temp-PID.rdb behind when a save is interrupted.
        var files = Array.FindAll(paths, path =>
            RdbExtensions.Any(extension => path.EndsWith(extension, StringComparison.Ordinal))
            && !Path.GetFileName(path).StartsWith("temp-", StringComparison.Ordinal));
        if (files is not [] && steps is not [])
        {
            steps.Add("Or, if Redis last ran without appendonly:");
        }

        steps.AddRange(files.Order().Select(path => $"  kvstore import {Quote(path)} --to {target}"));
        return steps;
    }

    // Since Redis 7, an AOF is a folder with a manifest. Before, it was one file.
    private static string? FindAofName(string[] paths) => paths
        .SelectMany(path => Path.GetFileName(path) == AofFolder ? ListManifests(path) : [path])
        .Select(path => Path.GetFileName(path).Replace(".manifest", "", StringComparison.Ordinal))
        .FirstOrDefault(name => name.EndsWith(".aof", StringComparison.Ordinal)
            && !name.StartsWith("temp-", StringComparison.Ordinal));

    // The folder may be readable only for Redis's user, and then the default name has to stand in.
    private static IEnumerable<string> ListManifests(string folder) =>
        Directory.EnumerateFiles(folder, "*.aof.manifest", SkipInaccessible).DefaultIfEmpty("appendonly.aof");

    private static string FormatTarget(NodeOptions options)
    {
        var (scheme, host) =
            options.Certificates?.LocalCertificate is null ? ("redis", "localhost") : ("rediss", options.PeerUrl.Host);
        var password = options.RedisPassword is null ? "" : ":PASSWORD@";
        return $"{scheme}://{password}{host}:{(options.RedisPort is > 0 and var port ? $"{port}" : "REDIS_PORT")}";
    }

    private static string Quote(string word) =>
        word.All(letter => char.IsAsciiLetterOrDigit(letter) || "/._-".Contains(letter))
            ? word
            : $"'{word.Replace("'", @"'\''", StringComparison.Ordinal)}'";
}
