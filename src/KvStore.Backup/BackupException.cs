namespace KvStore.Backup;

/// <summary>The backups cannot be used as requested. The message says why, and what to do.</summary>
internal class BackupException(string message) : IOException(message);

/// <summary>An object is missing from the target, or does not have the content that was written.</summary>
/// <param name="problem">A phrase that follows the object's name, such as <c>is missing</c>.</param>
internal sealed class DamagedObjectException(string name, string problem)
    : BackupException($"The backup object {name} {problem}.")
{
    public string Name => name;

    public string Problem => problem;
}
