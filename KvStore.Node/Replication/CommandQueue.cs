using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Replication;

/// <summary>
/// What stands between clients and the loop: commands, which any thread adds and the loop takes in turn, and their answers, which leave in
/// batches.
/// </summary>
/// <param name="newest">Where commands read: the end of the log.</param>
internal sealed class CommandQueue(
    RaftLimits limits, IKeySource newest, ClusterTime clock, TimeProvider time, IReplicaOutput output, ILogger log)
{
    /// <summary>How long a command may take where others wait: a few milliseconds.</summary>
    public const int StepsMax = 5_000;

    // What has taken fewer may take longer again, if only because the machine is busy.
    private const int StepsAgainMax = 10 * StepsMax;

    private const int WaitingBytesMax = 64 << 20;

    private readonly ConcurrentQueue<PendingCommand> _queue = new();
    private readonly GroupCommit _groupCommit = new();
    private List<PendingCommand> _answered = [];
    private long _waitingBytes;
    private int _open;
    private int _undecided; // Those among them for which no batch is to wait.

    /// <summary>How many wait for their turn; any thread.</summary>
    public int Waiting => _queue.Count;

    /// <summary>How many have no answer yet, without those that wait for their keys; any thread.</summary>
    public int Open => Volatile.Read(ref _open) - Waits.Count;

    /// <summary>Those that have found nothing, and wait until one of their keys gets a value.</summary>
    public KeyWaits Waits { get; } = new(key => newest.Read(key.Span), time);

    /// <summary>
    /// Takes a command; <see cref="PendingCommand.Done"/> has the answer. It decides on what the keys hold now, before its turn comes: so
    /// the loop does not wait for the disk. Any thread.
    /// </summary>
    /// <returns>
    /// Ends when the client's next command may be decided: at once, or when what this one reads has come from disk. Behind one that
    /// <see cref="PendingCommand.IsLong"/> then, it waits for the answer.
    /// </returns>
    public Task AddAsync(PendingCommand command)
    {
        Interlocked.Increment(ref _open);
        return !command.IsLong && TryDecide(command, StepsMax, isInMemory: true) ? Task.CompletedTask : DecideElsewhereAsync(command);
    }

    /// <summary>Has a command decide, perhaps anew, where nobody waits for it. Then it takes its turn.</summary>
    public Task DecideElsewhereAsync(PendingCommand command)
    {
        Interlocked.Increment(ref _undecided);
        var isLong = command.IsLong;
        return output.RunAsync(
            () =>
            {
                if (!TryDecide(command, isLong ? long.MaxValue : StepsMax))
                {
                    command.IsLong = true;
                    _ = DecideElsewhereAsync(command);
                }

                Interlocked.Decrement(ref _undecided);
            },
            isLong);
    }

    /// <summary>Has a command wait no longer for its keys. If it has found something by now, it is too late.</summary>
    public void EndWait(PendingCommand command)
    {
        if (Waits.Remove(command))
        {
            Answer(command, new WriteResult.Unchanged(default));
        }

        command.WaitsFor = null; // Its turn may be yet to come.
    }

    /// <summary>Gives all that wait for keys their turn: the leader has to tell them that it can take no writes.</summary>
    public void EndWaits() => Waits.RemoveAll().ForEach(Enqueue);

    /// <inheritdoc cref="GroupCommit.Delay"/>
    public TimeSpan Delay() => _groupCommit.Delay(Waiting, Open - Volatile.Read(ref _undecided), clock.Elapsed);

    /// <summary>Takes the command whose turn it is; null when there is none.</summary>
    /// <param name="isSettingsTurn">Whether that may be a change of the settings.</param>
    public PendingCommand? Take(bool isSettingsTurn)
    {
        if (!_queue.TryPeek(out var command) || (command.Configure is not null && !isSettingsTurn))
        {
            return null;
        }

        _queue.TryDequeue(out _);
        Interlocked.Add(ref _waitingBytes, -(command.Transaction?.WrittenBytes ?? 0));
        return command;
    }

    /// <summary>It is decided what a client is told, which leaves with the next <see cref="Flush"/>.</summary>
    public void Answer(PendingCommand command, WriteResult result)
    {
        command.Result = Mistakes.Has(Mistake.AnswersMixedUp) && _answered is [var first, ..] ? first.Result : result;
        _answered.Add(command);
    }

    /// <summary>Lets the answers go, in one batch.</summary>
    public void Flush()
    {
        if (_answered.Count > 0)
        {
            var batch = new AnswerBatch(_answered, count => Interlocked.Add(ref _open, -count));
            _answered = [];
            output.Answer(batch);
        }
    }

    /// <returns>False when it takes too long here.</returns>
    private bool TryDecide(PendingCommand command, long stepsMax, bool isInMemory = false)
    {
        try
        {
            if (command.Decide is not null)
            {
                var transaction = command.Transaction = new Transaction(newest) { StepsMax = stepsMax, IsInMemory = isInMemory };
                transaction.Begin(clock.NowMs);
                command.Decide(transaction);
                transaction.Pack();
                command.Decisions++;

                // If it decides anew, all wait for it. What has changed is in memory, and hardly ever does it ask for another key then.
                (transaction.StepsMax, transaction.IsInMemory) = (StepsAgainMax, false);
            }

            Enqueue(command);
            return true;
        }
        catch (TooLongException) when (!command.IsLong)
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
        if (_queue.Count >= limits.OpenEntries || Volatile.Read(ref _waitingBytes) > WaitingBytesMax)
        {
            Reject(command, "Too many writes wait already.");
            return;
        }

        Interlocked.Add(ref _waitingBytes, command.Transaction?.WrittenBytes ?? 0);
        _queue.Enqueue(command);
        if (_groupCommit.IsAwaited(_queue.Count))
        {
            output.Wake();
        }
    }

    private void Reject(PendingCommand command, string reason)
    {
        Interlocked.Decrement(ref _open);
        command.Result = new WriteResult.Rejected(reason);
        command.Answer();
    }
}

/// <summary>Answers that leave together: whoever executes it writes the replies, on its own thread.</summary>
/// <param name="done">Told how many there were.</param>
internal sealed class AnswerBatch(List<PendingCommand> answered, Action<int> done) : IThreadPoolWorkItem
{
    /// <summary>Whether it is one short answer, to a client that is alone.</summary>
    public bool IsBrief => answered is [{ IsBrief: true }];

    public void Execute()
    {
        // The newest first: a connection that waits for its oldest write then finds the others answered too, and sends all in one packet.
        for (var i = answered.Count - 1; i >= 0; i--)
        {
            answered[i].Answer();
        }

        done(answered.Count);
    }
}
