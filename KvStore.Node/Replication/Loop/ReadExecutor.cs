using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Runs the handlers of local, session and linearizable reads (Rule 14 in docs/replication.md). Thread-safe.
/// </summary>
internal sealed class ReadExecutor(
    NodeStore store, ReadCoordinator coordinator, ReplicationLoop loop, NodeThreads threads, ClusterTime clock)
{
    private const int MaxReadRetries = 10;

    /// <inheritdoc cref="ReadCoordinator.BeginRead"/>
    public ReadTicket BeginRead() => coordinator.BeginRead();

    /// <summary>Runs a read-only handler against a consistent view of the keys.</summary>
    /// <remarks>
    /// A read escalates through the same threads as a write (see <see cref="CommandExecutor"/>): inline, then the
    /// thread pool, then a dedicated thread. If it reads several keys and they change, it is re-executed on the loop,
    /// where they cannot change. If that exceeds the inline limits, the read starts over on the next thread.
    /// </remarks>
    /// <param name="read">The handler. It can be called several times.</param>
    /// <param name="after">The session's position, which must be visible first; null without a session.</param>
    /// <param name="isLinearizable">
    /// Whether the read is linearizable: it reads the log tail, and then waits until what it read is committed and a
    /// read-index round has confirmed that this node is still the leader.
    /// </param>
    /// <param name="tryInline">False if the caller has already tried the read inline and exceeded the limits.</param>
    /// <exception cref="OffloadRequiredException">The keys kept changing during every attempt.</exception>
    public async Task<(ReadOutcome Outcome, T? Result)> ReadAsync<T>(
        Func<Transaction, T> read, LogPosition? after = null, bool isLinearizable = false, bool tryInline = true)
    {
        var txn = new Transaction(isLinearizable ? store.State.LogTail : store.State.Visible);
        T? result = default;
        for (var attempt = tryInline ? 0 : 1; ; attempt++)
        {
            var thread = attempt switch
            {
                0 => ExecutionThread.Inline,
                1 => ExecutionThread.ThreadPool,
                _ => ExecutionThread.Dedicated,
            };
            CommandExecutor.ApplyLimits(txn, thread);
            try
            {
                if (thread == ExecutionThread.Inline)
                {
                    Execute();
                }
                else
                {
                    await threads.RunOnWorkerAsync(Execute, isLongRunning: thread == ExecutionThread.Dedicated);
                }

                if (isLinearizable)
                {
                    return await loop.RunOnLoopAsync<(ReadOutcome, T?)>(ConfirmRead);
                }

                if (after is null && (txn.IsSnapshot || ValidateRead(txn)))
                {
                    return (ReadOutcome.Ready, result);
                }

                return await loop.ReadAfterAsync(after ?? default, _ => ReexecuteIfStale()!);
            }
            catch (OffloadRequiredException) when (attempt < MaxReadRetries)
            {
                // Start over on the next thread.
            }
        }

        void Execute()
        {
            txn.Begin(clock.NowMs);
            result = read(txn);
        }

        void ConfirmRead(Replica replica, Action<Func<(ReadOutcome, T?)>> complete)
        {
            ReexecuteIfStale();
            replica.Reads.ConfirmLinearizableRead(
                after ?? default, txn.ReadPosition, outcome => complete(() => (outcome, result)));
        }

        // Runs on the loop. The inline limits apply, so that a read never makes the loop wait for the disk.
        T? ReexecuteIfStale()
        {
            if (!ValidateRead(txn))
            {
                CommandExecutor.ApplyLimits(txn, ExecutionThread.Inline);
                txn.Begin(clock.NowMs);
                result = read(txn);
            }

            return result;
        }
    }

    /// <inheritdoc cref="NodeThreads.TryAcquireDiskReadPermit"/>
    public DiskReadPermit TryAcquireDiskReadPermit() => threads.TryAcquireDiskReadPermit();

    // A read stores no expiry time, so the clock value that it used never becomes too old.
    private bool ValidateRead(Transaction txn) => txn.Validate(clock.NowMs, toleranceMs: long.MaxValue);
}
