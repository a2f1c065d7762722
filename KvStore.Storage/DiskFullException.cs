namespace KvStore.Storage;

/// <summary>A write failed for lack of disk space. The store accepts no more writes until it is reopened.</summary>
internal sealed class DiskFullException(string message, Exception? inner = null) : StorageException(message, inner);
