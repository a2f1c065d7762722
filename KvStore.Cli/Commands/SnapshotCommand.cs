using System.Net.Http.Headers;
using System.Net.Sockets;
using System.Security.Authentication;
using KvStore.ServiceDefaults.Configuration;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary>Saves what a cluster holds to a file, and founds another one from it.</summary>
internal static class SnapshotCommand
{
    /// <summary>Runs <c>snapshot save</c> or <c>snapshot restore</c>.</summary>
    /// <returns>The exit code; null when the arguments are not understood.</returns>
    public static async Task<int?> RunAsync(string[] args)
    {
        var run = args switch
        {
            ["save", "--node", var url, var path] when Uri.TryCreate(url, UriKind.Absolute, out var node) =>
                SaveAsync(path, file => DownloadAsync(node, file)),
            ["save", "--data", var directory, var path] => SaveAsync(path, file => CopyAsync(directory, file)),
            ["restore", var path, "--data", var directory] => Task.Run(() => Restore(path, directory)),
            _ => null,
        };
        try
        {
            if (run is not null)
            {
                await Console.Out.WriteLineAsync(await run);
            }

            return run is null ? null : 0;
        }
        catch (Exception e) when (
            e is StorageException or IOException or UnauthorizedAccessException or HttpRequestException
                or SocketException)
        {
            await Console.Error.WriteLineAsync(
                e.InnerException is AuthenticationException fault ? fault.Message : e.Message);
            return 1;
        }
    }

    // The file has its name once it is whole.
    private static async Task<string> SaveAsync(string path, Func<Stream, Task> write)
    {
        var partial = $"{path}.part";
        try
        {
            await using (var file = new FileStream(partial, FileMode.Create))
            {
                await write(file);
                file.Flush(flushToDisk: true);
            }

            File.Move(partial, path);
            return $"The snapshot is in {path}.";
        }
        finally
        {
            File.Delete(partial);
        }
    }

    private static async Task DownloadAsync(Uri node, Stream file)
    {
        var variables = new SettingsReader(new ConfigurationBuilder().AddEnvironmentVariables().Build());
        var handler = new SocketsHttpHandler();
        handler.ConnectCallback = Certificates.FromEnvironment(variables, TimeProvider.System) is { } certificates
            ? certificates.ConnectAsync
            : null;
        using var client = new HttpClient(handler) { Timeout = Timeout.InfiniteTimeSpan };
        if (variables.GetClusterSecret() is { } secret)
        {
            client.DefaultRequestHeaders.Authorization = new AuthenticationHeaderValue("Bearer", secret);
        }

        using var answer =
            await client.GetAsync(new Uri(node, "/admin/snapshot"), HttpCompletionOption.ResponseHeadersRead);
        if (!answer.IsSuccessStatusCode)
        {
            throw new IOException(
                $"{node} answers {(int)answer.StatusCode}: {await answer.Content.ReadAsStringAsync()}");
        }

        await answer.Content.CopyToAsync(file);
    }

    private static async Task CopyAsync(string directory, Stream file)
    {
        if (!Directory.Exists(directory))
        {
            throw new StorageException($"There is no folder {directory}: name the DATA_DIR of a node that is stopped.");
        }

        using var store = NodeStore.Open(directory, nodeId: null);
        using var backup = store.OpenBackup(store.Bounds.TimeMs);
        await SnapshotFile.WriteAsync(backup, file, dutyCycle: 1, CancellationToken.None);
    }

    private static string Restore(string path, string directory)
    {
        using var file = File.OpenRead(path);
        if (Directory.Exists(directory) && Directory.EnumerateFileSystemEntries(directory).Any())
        {
            throw new StorageException($"{directory} is not empty: a snapshot is restored into a new folder.");
        }

        try
        {
            using var store = NodeStore.Open(directory, nodeId: null);
            store.Restore(SnapshotFile.Read(file));
            return $"{directory} holds everything up to version {store.LastIndex}. "
                + "Start the first node in NODES on it, and all others on empty folders: they are a new cluster.";
        }
        catch
        {
            Directory.Delete(directory, recursive: true);
            throw;
        }
    }
}
