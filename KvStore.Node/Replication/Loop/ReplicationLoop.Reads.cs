using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Replication;

/// <content>Local, session and linearizable reads (Rule 14 in docs/replication.md).</content>
internal sealed partial class ReplicationLoop
{
    private const int MaxReadRetries = 10;

    /// <inheritdoc cref="ReadCoordinator.BeginRead"/>
    public ReadTicket BeginRead() => _replica.Reads.BeginRead();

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
        var txn = new Transaction(isLinearizable ? _store.LogTail : Visible);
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
                    await _threads.RunOnWorkerAsync(Execute, isLongRunning: thread == ExecutionThread.Dedicated);
                }

                if (isLinearizable)
                {
                    return await RunOnLoopAsync<(ReadOutcome, T?)>(ConfirmRead);
                }

                if (after is null && (txn.IsSnapshot || ValidateRead(txn)))
                {
                    return (ReadOutcome.Ready, result);
                }

                return await ReadAfterAsync(after ?? default, _ => ReexecuteIfStale()!);
            }
            catch (OffloadRequiredException) when (attempt < MaxReadRetries)
            {
                // Start over on the next thread.
            }
        }

        void Execute()
        {
            txn.Begin(ClusterTimeMs);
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
                txn.Begin(ClusterTimeMs);
                result = read(txn);
            }

            return result;
        }
    }

    /// <summary>Waits until a session's position is visible here, then evaluates a function on the loop.</summary>
    /// <param name="after">The latest position that the session has seen; <c>default</c> if it has seen none.</param>
    /// <returns>The outcome, and the function's result if the outcome is <see cref="ReadOutcome.Ready"/>.</returns>
    public Task<(ReadOutcome Outcome, T? Result)> ReadAfterAsync<T>(LogPosition after, Func<Replica, T> read)
    {
        return RunOnLoopAsync<(ReadOutcome, T?)>(Start);

        void Start(Replica replica, Action<Func<(ReadOutcome, T?)>> complete) =>
            replica.Reads.ReadAfter(after, outcome => complete(() => GetResult(replica, outcome)));

        (ReadOutcome, T?) GetResult(Replica replica, ReadOutcome outcome) =>
            (outcome, outcome == ReadOutcome.Ready ? read(replica) : default);
    }

    /// <summary>Waits until a condition is true or a timeout elapses, then evaluates a function on the loop.</summary>
    /// <param name="condition">Evaluated on the loop after each iteration.</param>
    public Task<T> ReadWhenAsync<T>(Func<RaftNode, bool> condition, TimeSpan timeout, Func<Replica, T> read) =>
        RunOnLoopAsync<T>(
            (replica, complete) => replica.Reads.WaitUntil(condition, timeout, () => complete(() => read(replica))));

    /// <inheritdoc cref="NodeStore.TryReadFragments"/>
    public bool TryReadFragments(Entry entry) => _store.TryReadFragments(entry);

    /// <inheritdoc cref="NodeThreads.TryAcquireDiskReadPermit"/>
    public DiskReadPermit TryAcquireDiskReadPermit() => _threads.TryAcquireDiskReadPermit();

    // A read stores no expiry time, so the clock value that it used never becomes too old.
    private bool ValidateRead(Transaction txn) => txn.Validate(ClusterTimeMs, toleranceMs: long.MaxValue);
}
