using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>Keeps each object in a file. Several processes can share the directory, for example over NFS.</summary>
/// <remarks>
/// A put writes a <see cref="DurableFile"/>. The first one creates the directory; until then, the target is empty.
/// </remarks>
internal sealed class DirectoryTarget(string path) : IBackupTarget
{
    /// <summary>The subdirectory for unfinished files. No object's name starts with a dot.</summary>
    internal const string TemporaryDirectoryName = ".tmp";

    private const int MaxConcurrentOperations = 4;
    private const int MaxRenameAttempts = 10;

    private static readonly TimeSpan AbandonedFileAge = TimeSpan.FromDays(1);

    private readonly SemaphoreSlim _threads = new(MaxConcurrentOperations);

    public string Location { get; } = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));

    /// <summary>How long one operation may take.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromMinutes(2);

    public Task PutAsync(string name, ReadOnlyMemory<byte> content, CancellationToken cancellationToken)
    {
        var file = GetPath(name);
        return RunAsync($"write {name}", WritePrivately, cancellationToken);

        // A copy can have made the cluster's folder readable. Restricting it protects the older objects too.
        void WritePrivately()
        {
            Write(file, content.Span);
            PrivateFiles.Restrict(Path.Combine(Location, name.Split('/')[0]));
        }
    }

    public async Task<byte[]?> GetAsync(string name, CancellationToken cancellationToken)
    {
        var file = GetPath(name);
        byte[]? content = null;
        await RunAsync($"read {name}", () => content = Read(file), cancellationToken);
        return content;
    }

    public async Task<IReadOnlyList<BackupObject>> ListAsync(string prefix, CancellationToken cancellationToken)
    {
        ObjectName.ThrowIfInvalidPrefix(prefix);
        var objects = new List<BackupObject>();
        var parent = prefix[..(prefix.LastIndexOf('/') + 1)];
        await RunAsync("list the backups", () => AddFiles(parent, prefix, objects), cancellationToken);
        return ObjectName.Normalize(objects, prefix);
    }

    public Task DeleteAsync(string name, CancellationToken cancellationToken)
    {
        var file = GetPath(name);
        return RunAsync($"delete {name}", () => Delete(file), cancellationToken);
    }

    /// <summary>Does nothing: an operation that hangs still needs the semaphore when it returns.</summary>
    public void Dispose()
    {
    }

    private string GetPath(string name) =>
        Path.Combine(Location, ObjectName.Validate(name).Replace('/', Path.DirectorySeparatorChar));

    // A call to a dead network file system blocks and cannot be canceled. On the thread pool it would starve the
    // node's commands, so each operation gets a thread of its own, and the caller can stop waiting for it.
    private async Task RunAsync(string action, Action operation, CancellationToken cancellationToken)
    {
        try
        {
            if (!await _threads.WaitAsync(Timeout, cancellationToken))
            {
                throw new TimeoutException();
            }

            var task = Task.Factory.StartNew(
                RunAndRelease, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
            await task.WaitAsync(Timeout, cancellationToken);
        }
        catch (TimeoutException e)
        {
            throw new BackupTargetException(
                $"Cannot {action} in {Location}: the file system did not respond in {Timeout.TotalSeconds:0.#} s.", e);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new BackupTargetException($"Cannot {action} in {Location}: {e.Message}", e);
        }

        void RunAndRelease()
        {
            try
            {
                operation();
            }
            finally
            {
                _threads.Release();
            }
        }
    }

    private void Write(string file, ReadOnlySpan<byte> content)
    {
        var temporaryDirectory = Path.Combine(Location, TemporaryDirectoryName);
        DurableFile.CreateDirectory(temporaryDirectory);
        DeleteAbandonedFiles(temporaryDirectory);
        using var durable = new DurableFile(file, Path.Combine(temporaryDirectory, $"{Guid.NewGuid():N}"));
        durable.Stream.Write(content);
        durable.Close();
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                DurableFile.CreateDirectory(Path.GetDirectoryName(file)!);
                durable.Publish(overwrite: true);
                return;
            }
            catch (IOException e)
                when (e is DirectoryNotFoundException or FileNotFoundException && attempt < MaxRenameAttempts)
            {
                // A concurrent delete removed the directory while it was empty.
            }
        }
    }

    private static void DeleteAbandonedFiles(string temporaryDirectory)
    {
        foreach (var file in new DirectoryInfo(temporaryDirectory).EnumerateFiles())
        {
            if (DateTime.UtcNow - file.LastWriteTimeUtc > AbandonedFileAge)
            {
                file.Delete();
            }
        }
    }

    private static byte[]? Read(string file)
    {
        try
        {
            // On Windows, a read would otherwise conflict with the rename that publishes the file, and with a delete.
            using var stream = new FileStream(
                file, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete, bufferSize: 0);
            var content = stream.Length <= Array.MaxLength
                ? new byte[stream.Length]
                : throw new IOException("The file is too large to be part of a backup.");
            stream.ReadExactly(content);
            return content;
        }
        catch (IOException e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
    }

    /// <param name="parent">A directory's name relative to the root: empty, or ending with a slash.</param>
    private void AddFiles(string parent, string prefix, List<BackupObject> objects)
    {
        FileSystemInfo[] entries;
        try
        {
            entries = new DirectoryInfo(Path.Combine(Location, parent)).GetFileSystemInfos();
        }
        catch (DirectoryNotFoundException)
        {
            return;
        }

        foreach (var entry in entries)
        {
            // Invalid names include lost+found, which only root can read.
            var name = parent + entry.Name;
            if (!name.StartsWith(prefix, StringComparison.Ordinal) || !ObjectName.IsValid(name))
            {
                continue;
            }

            if (entry is DirectoryInfo)
            {
                AddFiles($"{name}/", prefix, objects);
            }
            else if (entry is FileInfo { Exists: true } file)
            {
                objects.Add(new BackupObject(name, file.Length));
            }
        }
    }

    private void Delete(string file)
    {
        try
        {
            File.Delete(file);
        }
        catch (DirectoryNotFoundException)
        {
            return;
        }

        var directory = Path.GetDirectoryName(file)!;
        try
        {
            for (; directory.Length > Location.Length; directory = Path.GetDirectoryName(directory)!)
            {
                Directory.Delete(directory);
            }
        }
        catch (IOException)
        {
            // The directory holds other objects.
        }
    }
}
