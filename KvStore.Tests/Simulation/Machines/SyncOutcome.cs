using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>The outcome of one fsync on a <see cref="MemoryDisk"/>.</summary>
internal enum SyncOutcome
{
    Succeeds,

    /// <summary>The fsync reports an I/O error. The batch may or may not survive the next crash.</summary>
    Fails,

    /// <summary>The process crashes before the batch is durable.</summary>
    CrashesBeforeSync,

    /// <summary>The process crashes after the batch is durable, but before the fsync returns.</summary>
    CrashesAfterSync,
}

/// <summary>Unwinds the stack of a process that crashes during an fsync. No product code catches it.</summary>
internal sealed class SimulatedCrashException : Exception;

/// <summary>An injected I/O error.</summary>
internal sealed class SimulatedDiskErrorException() : StorageException("a simulated I/O error.");
