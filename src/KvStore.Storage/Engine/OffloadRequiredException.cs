namespace KvStore.Storage;

/// <summary>
/// Aborts a command that is too slow for the thread it is running on, so that the caller can restart it on a worker
/// thread. This is control flow, not an error.
/// </summary>
/// <remarks>
/// A command first runs inline on a thread that many clients share, with a step budget and without disk access. The
/// exception is thrown when the command exceeds that budget or when a cache-only read would block on disk. A
/// transaction buffers its writes, so the aborted attempt has no effect. Command handlers must let the exception
/// propagate. The code that chose the thread catches it and runs the command again with looser limits, or rejects the
/// command if it can no longer be moved (during re-execution on the replication loop).
/// </remarks>
public sealed class OffloadRequiredException()
    : OperationCanceledException("The command exceeded its step budget or would block on disk on this thread.");
