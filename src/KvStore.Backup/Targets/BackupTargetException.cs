namespace KvStore.Backup;

/// <summary>
/// A backup target failed or did not respond. The message tells the operator what to check, and contains no secrets.
/// </summary>
public sealed class BackupTargetException(string message, Exception? inner = null) : IOException(message, inner);
