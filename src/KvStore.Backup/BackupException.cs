namespace KvStore.Backup;

/// <summary>The backups cannot be used as requested. The message says why, and what to do.</summary>
public class BackupException(string message) : IOException(message);

/// <summary>An object is missing from the target, or does not have the content that was written.</summary>
/// <param name="problem">A phrase that follows the object's name, such as <c>is missing</c>.</param>
public sealed class DamagedObjectException(string name, string problem)
    : BackupException($"The backup object {name} {problem}.")
{
    /// <summary>The object's name in the target.</summary>
    public string Name => name;

    /// <summary>What is wrong, as a phrase that follows the name.</summary>
    public string Problem => problem;
}
