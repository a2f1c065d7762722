namespace KvStore.Cli.Infrastructure;

/// <summary>Creates the files that the operator names. A failure never leaves a partial one that looks valid.</summary>
internal static class OutputFile
{
    /// <exception cref="CliException">The file exists, or cannot be created.</exception>
    public static DurableFile Create(string path)
    {
        if (Path.Exists(path))
        {
            throw new CliException($"{path} already exists. Delete it or choose another name.");
        }

        try
        {
            return new DurableFile(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new CliException($"Cannot create the file. Choose an existing, writable directory. {e.Message}", e);
        }
    }
}
