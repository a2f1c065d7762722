namespace KvStore.Analysis.Common;

/// <summary>Locates the files in which a command saves its results.</summary>
public static class OutputFiles
{
    /// <summary>
    /// Creates the directory and an empty CSV file, so that an unwritable directory fails before the run instead of
    /// after it.
    /// </summary>
    /// <returns>The path of the files, without an extension.</returns>
    /// <exception cref="AnalysisException">The directory is not writable.</exception>
    public static string Prepare(string directory, string name)
    {
        try
        {
            var basePath = Path.Combine(Directory.CreateDirectory(directory).FullName, name);
            File.WriteAllText($"{basePath}.csv", "");
            return basePath;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new AnalysisException(
                $"Cannot write to '{directory}': {e.Message.TrimEnd('.')}. Choose another directory with --output.", e);
        }
    }
}
