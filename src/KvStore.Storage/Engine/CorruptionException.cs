namespace KvStore.Storage;

/// <summary>
/// Stored data cannot be read: it fails its checksum, a file is missing, or the disk reports a read error.
/// </summary>
public sealed class CorruptionException(string message, Exception? inner = null) : StorageException(message, inner);
