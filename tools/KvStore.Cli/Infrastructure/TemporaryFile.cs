namespace KvStore.Cli.Infrastructure;

/// <summary>Creates unbuffered files that disappear when they are closed, or when the process ends.</summary>
internal static class TemporaryFile
{
    public static FileStream Create(string directory)
    {
        var path = Path.Combine(directory, Path.GetRandomFileName());
        var file = new FileStream(
            path, FileMode.CreateNew, FileAccess.ReadWrite, FileShare.None, bufferSize: 1, FileOptions.DeleteOnClose);

        // On Unix, DeleteOnClose has no effect if the process is killed, which would leave the user's data on disk.
        if (!OperatingSystem.IsWindows())
        {
            File.Delete(path);
        }

        return file;
    }
}
