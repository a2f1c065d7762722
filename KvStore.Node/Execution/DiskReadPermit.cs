namespace KvStore.Node.Execution;

/// <summary>Permission to block the current thread on disk reads. Disposing it releases the permit.</summary>
/// <param name="semaphore">The semaphore that granted the permit; null if none was granted.</param>
internal readonly struct DiskReadPermit(SemaphoreSlim? semaphore) : IDisposable
{
    public bool IsAcquired => semaphore is not null;

    public void Dispose() => semaphore?.Release();
}
