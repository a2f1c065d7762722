namespace KvStore.Node.Replication;

/// <summary>
/// Where a replica hands out what is not on its disk. Calls come from the loop, or any thread where it says so, and
/// never block.
/// </summary>
internal interface IReplicaOutput
{
    /// <summary>Sends a message to another node, or drops it.</summary>
    void Send(string to, Message message);

    /// <summary>What was sent leaves now, in one write for each node: before the step's fsync, and after it.</summary>
    void Flush();

    /// <summary>
    /// Why another node that runs is not connected, as a sentence that says what to do; null when nothing says so.
    /// </summary>
    string? GetRefusal(string peer);

    /// <summary>Has answers written where that holds nobody up.</summary>
    void DispatchCompletions(CompletionBatch answers);

    /// <summary>Does on another thread what may wait for the disk; any thread.</summary>
    /// <param name="isLongRunning">Whether it may take longer than that.</param>
    Task RunOnWorkerAsync(Action work, bool isLongRunning);

    /// <summary>Has <see cref="Replica.RunIteration"/> called soon; any thread.</summary>
    void Wake();
}
