namespace KvStore.Storage;

/// <summary>
/// The file that keeps a node from starting once it has learned that its cluster was recovered without it (Rule 26 in
/// docs/replication.md). Otherwise the old voters would serve again whenever they reach no survivor.
/// </summary>
public static class RetirementMarker
{
    private const string Name = "retired";

    private static readonly Lock Gate = new();

    /// <summary>Creates the file in a data directory, unless it exists. Thread-safe.</summary>
    /// <param name="reason">A survivor's message, in full sentences.</param>
    public static void Write(string directory, string reason)
    {
        var path = Path.Combine(directory, Name);
        lock (Gate)
        {
            if (!File.Exists(path))
            {
                DurableFile.Write(path, Encoding.UTF8.GetBytes(reason));
            }
        }
    }

    /// <exception cref="StorageException">The data directory has the file.</exception>
    internal static void ThrowIfPresent(string directory)
    {
        var path = Path.GetFullPath(Path.Combine(directory, Name));
        if (File.Exists(path))
        {
            throw new StorageException(
                $"{File.ReadAllText(path)} To use this node again, start it with an empty DATA_DIR and JOIN. To go "
                + $"back to the old cluster instead, stop the new one, and delete {path}.");
        }
    }
}
