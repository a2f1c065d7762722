using System.Runtime.InteropServices;

namespace KvStore;

/// <summary>
/// A file that a crash leaves either whole or absent. It is written under a temporary name, fsynced and renamed, and
/// then its directory is fsynced. A failure of any step throws. On Unix, only its owner can read it.
/// </summary>
/// <remarks>Each project that needs this file compiles it, because they have no library in common.</remarks>
internal sealed partial class DurableFile : IDisposable
{
    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    private bool _isClosed;

    /// <summary>Creates the temporary file. <see cref="Dispose"/> deletes it unless it has been published.</summary>
    /// <param name="path">The name that <see cref="Publish"/> gives the file.</param>
    /// <param name="temporaryPath">A name on the same file system; null to append <c>.part</c> to the path.</param>
    public DurableFile(string path, string? temporaryPath = null)
    {
        FullName = Path.GetFullPath(path);

        // Without a buffer, closing the file of a full disk does not fail again.
        var options = new FileStreamOptions
        {
            Mode = FileMode.Create,
            Access = FileAccess.Write,
            Share = FileShare.None,
            BufferSize = 0,
        };
        if (!OperatingSystem.IsWindows())
        {
            options.UnixCreateMode = OwnerOnly;
        }

        Stream = new FileStream(temporaryPath ?? $"{path}.part", options);
        RestrictLeftover();
    }

    /// <summary>The absolute path of the published file.</summary>
    public string FullName { get; }

    /// <summary>The temporary file. It has no buffer.</summary>
    public FileStream Stream { get; }

    /// <summary>Whether the file has its name. That is so even if the fsync of its directory has failed.</summary>
    public bool IsPublished { get; private set; }

    /// <summary>Creates or replaces a file.</summary>
    public static void Write(string path, ReadOnlySpan<byte> content)
    {
        using var file = new DurableFile(path);
        file.Stream.Write(content);
        file.Publish(overwrite: true);
    }

    /// <summary>Creates a private directory and its missing parents, so that they survive a crash.</summary>
    public static void CreateDirectory(string path)
    {
        var directory = new DirectoryInfo(path);
        if (directory is not { Exists: false, Parent.FullName: var parent })
        {
            return;
        }

        CreateDirectory(parent);
        _ = OperatingSystem.IsWindows()
            ? Directory.CreateDirectory(path)
            : Directory.CreateDirectory(path, OwnerOnly | UnixFileMode.UserExecute);
        SyncDirectory(parent);
    }

    /// <summary>Makes the names in a directory durable.</summary>
    /// <remarks>.NET cannot open a directory. Windows has no equivalent call; NTFS journals a rename.</remarks>
    public static void SyncDirectory(string path)
    {
        const int NoSuchEntry = 2;
        const int AccessDenied = 13;
        const int InvalidArgument = 22;
        if (OperatingSystem.IsWindows())
        {
            return;
        }

        var descriptor = Open(path, flags: 0);
        var error = descriptor < 0 || Fsync(descriptor) != 0 ? Marshal.GetLastPInvokeError() : 0;
        if (descriptor >= 0)
        {
            _ = Close(descriptor);
        }

        // None of these is a failed write: the directory was deleted meanwhile, may only be written to, or is on a
        // network file system that cannot fsync one.
        if (error is not (0 or NoSuchEntry or AccessDenied or InvalidArgument))
        {
            throw new IOException($"The fsync of {path} failed: {Marshal.GetPInvokeErrorMessage(error)}.", error);
        }
    }

    /// <summary>Starts an fsync beside further writes, so that little is left for the last one.</summary>
    /// <returns>A task that must be observed, because Linux reports a failed write to only one fsync.</returns>
    public Task SyncInBackgroundAsync()
    {
        var handle = Stream.SafeFileHandle;
        return Task.Run(() => RandomAccess.FlushToDisk(handle));
    }

    /// <summary>Fsyncs and closes the temporary file, after which it can be read.</summary>
    public void Close()
    {
        if (!_isClosed)
        {
            Stream.Flush(flushToDisk: true);
            Stream.Dispose();
            _isClosed = true;
        }
    }

    /// <summary>Closes the file, gives it its name, and fsyncs its directory.</summary>
    /// <param name="overwrite">Whether to replace a file with that name. Otherwise one is an error.</param>
    public void Publish(bool overwrite)
    {
        Close();

        // On Unix, File.Move checks for the target and then renames, so it could replace a file created in between.
        // It remains for file systems without hard links, and to report the error.
        if (!overwrite && !OperatingSystem.IsWindows() && Link(Stream.Name, FullName) == 0)
        {
            File.Delete(Stream.Name);
        }
        else
        {
            File.Move(Stream.Name, FullName, overwrite);
        }

        IsPublished = true;
        SyncDirectory(Path.GetDirectoryName(FullName)!);
    }

    /// <summary>Publishes files that must not exist yet. After a failure, none of them does.</summary>
    public static void PublishAll(params IReadOnlyCollection<DurableFile> files)
    {
        try
        {
            foreach (var file in files)
            {
                file.Publish(overwrite: false);
            }
        }
        catch
        {
            foreach (var file in files.Where(static file => file.IsPublished))
            {
                File.Delete(file.FullName);
            }

            throw;
        }
    }

    /// <summary>Deletes the temporary file, unless it has been published.</summary>
    public void Dispose()
    {
        Stream.Dispose();
        if (!IsPublished)
        {
            File.Delete(Stream.Name);
        }
    }

    [LibraryImport("libc", EntryPoint = "open", StringMarshalling = StringMarshalling.Utf8, SetLastError = true)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int Fsync(int descriptor);

    [LibraryImport("libc", EntryPoint = "close")]
    private static partial int Close(int descriptor);

    [LibraryImport("libc", EntryPoint = "link", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Link(string existingPath, string newPath);

    // A temporary file that an earlier run has left keeps its permissions.
    private void RestrictLeftover()
    {
        try
        {
            if (!OperatingSystem.IsWindows())
            {
                File.SetUnixFileMode(Stream.SafeFileHandle, OwnerOnly);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The file system has no permissions.
        }
    }
}
