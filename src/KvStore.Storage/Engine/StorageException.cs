namespace KvStore.Storage;

/// <summary>The storage engine failed, or the stored data is corrupt or cannot be used by this node.</summary>
public class StorageException(string message, Exception? inner = null) : Exception(message, inner);
