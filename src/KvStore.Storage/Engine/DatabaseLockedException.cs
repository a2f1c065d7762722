namespace KvStore.Storage;

/// <summary>The database cannot be opened, because another process has it open.</summary>
public sealed class DatabaseLockedException(string message) : StorageException(message);
