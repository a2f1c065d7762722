using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Replication;

/// <summary>
/// What stands between clients and the loop: commands, which any thread adds and the loop takes in turn, and their
/// answers, which leave in batches.
/// </summary>
/// <param name="newest">Where commands read: the end of the log.</param>
internal sealed class CommandQueue(
    RaftLimits limits, IKeySource newest, ClusterTime clock, TimeProvider time, IReplicaOutput output, ILogger log)
{
    /// <summary>How long a command may take where others wait: a few milliseconds.</summary>
    public const int MaxShortSteps = 5_000;

    // What has taken fewer may take longer again, if only because the machine is busy.
    private const int StepsAgainMax = 10 * MaxShortSteps;

    private const int WaitingBytesMax = 64 << 20;

    private readonly ConcurrentQueue<PendingCommand> _queue = new();
    private readonly GroupCommit _groupCommit = new();
    private List<PendingCommand> _answered = [];
    private long _waitingBytes;
    private int _open;
    private int _undecided; // Those among them for which no batch is to wait.

    /// <summary>How many wait for their turn; any thread.</summary>
    public int QueuedCount => _queue.Count;

    /// <summary>How many have no answer yet, without those that wait for their keys; any thread.</summary>
    public int InFlightCount => Volatile.Read(ref _open) - Blocked.Count;

    /// <summary>Those that have found nothing, and wait until one of their keys gets a value.</summary>
    public BlockedCommands Blocked { get; } = new(key => newest.Read(key.Span), time);

    /// <summary>
    /// Takes a command; <see cref="PendingCommand.Completion"/> has the answer. It decides on what the keys hold now,
    /// before its turn comes: so the loop does not wait for the disk. Any thread.
    /// </summary>
    /// <returns>
    /// Ends when the client's next command may be decided: at once, or when what this one reads has come from disk.
    /// Behind one that <see cref="PendingCommand.IsLongRunning"/> then, it waits for the answer.
    /// </returns>
    public Task SubmitAsync(PendingCommand command)
    {
        Interlocked.Increment(ref _open);
        return !command.IsLongRunning && TryExecute(command, MaxShortSteps, isInMemory: true)
            ? Task.CompletedTask
            : ExecuteOnWorkerAsync(command);
    }

    /// <summary>Has a command decide, perhaps anew, where nobody waits for it. Then it takes its turn.</summary>
    public Task ExecuteOnWorkerAsync(PendingCommand command)
    {
        Interlocked.Increment(ref _undecided);
        var isLong = command.IsLongRunning;
        return output.RunOnWorkerAsync(
            () =>
            {
                if (!TryExecute(command, isLong ? long.MaxValue : MaxShortSteps))
                {
                    command.IsLongRunning = true;
                    _ = ExecuteOnWorkerAsync(command);
                }

                Interlocked.Decrement(ref _undecided);
            },
            isLong);
    }

    /// <summary>Has a command wait no longer for its keys. If it has found something by now, it is too late.</summary>
    public void CancelBlocking(PendingCommand command)
    {
        if (Blocked.Remove(command))
        {
            Complete(command, new WriteResult.Unchanged(default));
        }

        command.BlockingKeys = null; // Its turn may be yet to come.
    }

    /// <summary>
    /// Gives all that wait for keys their turn: the leader has to tell them that it can take no writes.
    /// </summary>
    public void UnblockAll() => Blocked.RemoveAll().ForEach(Enqueue);

    /// <inheritdoc cref="GroupCommit.GetDelay"/>
    public TimeSpan GetBatchDelay() =>
        _groupCommit.GetDelay(QueuedCount, InFlightCount - Volatile.Read(ref _undecided), clock.Elapsed);

    /// <summary>Takes the command whose turn it is; null when there is none.</summary>
    /// <param name="isSettingsTurn">Whether that may be a change of the settings.</param>
    public PendingCommand? Dequeue(bool isSettingsTurn)
    {
        if (!_queue.TryPeek(out var command) || (command.UpdateSettings is not null && !isSettingsTurn))
        {
            return null;
        }

        _queue.TryDequeue(out _);
        Interlocked.Add(ref _waitingBytes, -(command.Transaction?.WrittenBytes ?? 0));
        return command;
    }

    /// <summary>
    /// It is decided what a client is told, which leaves with the next <see cref="FlushCompletions"/>.
    /// </summary>
    public void Complete(PendingCommand command, WriteResult result)
    {
        command.Result = BugInjection.IsActive(InjectedBug.ResponsesMixedUp) && _answered is [var first, ..]
            ? first.Result
            : result;
        _answered.Add(command);
    }

    /// <summary>Lets the answers go, in one batch.</summary>
    public void FlushCompletions()
    {
        if (_answered.Count > 0)
        {
            var batch = new CompletionBatch(_answered, count => Interlocked.Add(ref _open, -count));
            _answered = [];
            output.DispatchCompletions(batch);
        }
    }

    /// <returns>False when it takes too long here.</returns>
    private bool TryExecute(PendingCommand command, long stepsMax, bool isInMemory = false)
    {
        try
        {
            if (command.Execute is not null)
            {
                var transaction =
                    command.Transaction = new Transaction(newest) { StepBudget = stepsMax, IsCacheOnly = isInMemory };
                transaction.Begin(clock.NowMs);
                command.Execute(transaction);
                transaction.PackWrites();
                command.ExecutionCount++;

                // If it decides anew, all wait for it. What has changed is in memory, and hardly ever does it ask for
                // another key then.
                transaction.StepBudget = StepsAgainMax;
                transaction.IsCacheOnly = false;
            }

            Enqueue(command);
            return true;
        }
        catch (OffloadRequiredException) when (!command.IsLongRunning)
        {
            return false;
        }
        catch (Exception e)
        {
            log.CommandFailed(e);
            Reject(command, "The command failed; the leader's log says why.");
            return true;
        }
    }

    private void Enqueue(PendingCommand command)
    {
        if (_queue.Count >= limits.MaxPendingEntries || Volatile.Read(ref _waitingBytes) > WaitingBytesMax)
        {
            Reject(command, "Too many writes wait already.");
            return;
        }

        Interlocked.Add(ref _waitingBytes, command.Transaction?.WrittenBytes ?? 0);
        _queue.Enqueue(command);
        if (_groupCommit.ShouldWakeLoop(_queue.Count))
        {
            output.Wake();
        }
    }

    private void Reject(PendingCommand command, string reason)
    {
        Interlocked.Decrement(ref _open);
        command.Result = new WriteResult.Rejected(reason);
        command.PublishResult();
    }
}

/// <summary>Answers that leave together: whoever executes it writes the replies, on its own thread.</summary>
/// <param name="done">Told how many there were.</param>
internal sealed class CompletionBatch(List<PendingCommand> answered, Action<int> done) : IThreadPoolWorkItem
{
    /// <summary>Whether it is one short answer, to a client that is alone.</summary>
    public bool CanRunInline => answered is [{ HasShortReply: true }];

    public void Execute()
    {
        // The newest first: a connection that waits for its oldest write then finds the others answered too, and sends
        // all in one packet.
        for (var i = answered.Count - 1; i >= 0; i--)
        {
            answered[i].PublishResult();
        }

        done(answered.Count);
    }
}
