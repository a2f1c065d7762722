namespace KvStore.Node.Execution;

/// <summary>
/// The threads around the replication loop. The node implements this with real threads, and the simulation with events
/// in virtual time.
/// </summary>
/// <remarks>No member blocks. Members are called on the replication loop unless documented as thread-safe.</remarks>
internal interface INodeThreads
{
    /// <summary>Executes a batch of completions on a thread where it does not stall replication.</summary>
    void DispatchCompletions(CompletionBatch completions);

    /// <summary>Executes short work that sends replies, on a thread where it does not stall replication.</summary>
    void Dispatch(IThreadPoolWorkItem work);

    /// <summary>Runs work on a worker thread, where it can block on the disk. Thread-safe.</summary>
    /// <param name="isLongRunning">Whether to use a dedicated thread, which the caller has reserved.</param>
    Task RunOnWorkerAsync(Action work, bool isLongRunning);

    /// <summary>Requests an iteration of the replication loop as soon as possible. Thread-safe.</summary>
    void Wake();
}
