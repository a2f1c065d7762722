using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>
/// A command from its submission until its result is published. It is executed (<see cref="CommandExecutor"/>), queued
/// (<see cref="CommandQueue"/>) and validated (<see cref="Proposer"/>). If it writes anything, it then waits for its
/// quorum as a <see cref="LoggedWrite"/>.
/// </summary>
/// <param name="key">The command's first key, which predicts conflicts and appears in diagnostics; or empty.</param>
/// <param name="arrivedAt">The timestamp of its arrival; 0 for an internal command, which has no client.</param>
internal sealed class PendingCommand(byte[] key, long arrivedAt)
{
    // Continuations run synchronously on purpose: they only write the reply, which is cheaper than a thread switch.
    private readonly TaskCompletionSource<WriteResult> _completion = new();

    /// <summary>
    /// The handler, whose writes become one log entry. It can be called several times and on different threads, but
    /// never concurrently. Null for a settings change.
    /// </summary>
    public Action<Transaction>? Execute { get; init; }

    /// <summary>Whether the handler never writes, like a read that is pipelined behind a write.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>Computes new cluster settings from the latest ones in the log; null for a write.</summary>
    public Func<ClusterSettings, ClusterSettings>? UpdateSettings { get; init; }

    /// <summary>The connection whose earlier commands this one must not overtake; null if there is none.</summary>
    public CommandPipeline? Pipeline { get; init; }

    /// <summary>The latest position that the client's session has seen. The log must contain it.</summary>
    public LogPosition SessionPosition { get; init; }

    /// <summary>The client's idempotency key for this write; null if it sent none.</summary>
    public string? IdempotencyKey { get; init; }

    /// <summary>A hash of the request, which detects the reuse of an idempotency key for a different write.</summary>
    public ulong Fingerprint { get; init; }

    /// <inheritdoc cref="Entry.Writer"/>
    public object? Writer { get; init; }

    /// <summary>Whether the write succeeds only once it is committed, even if the write quorum is met.</summary>
    public bool RequiresCommit { get; init; }

    /// <summary>Whether the leader's lease can confirm a result that logs nothing, in place of a round trip.</summary>
    public bool AllowsLeaseRead { get; init; }

    /// <summary>The context of the request's span; <c>default</c> if the request is not sampled.</summary>
    public ActivityContext Trace { get; init; }

    /// <summary>
    /// Whether the continuation of <see cref="Completion"/> can run on the replication loop: it writes one short reply,
    /// and switches to another thread before it does anything else.
    /// </summary>
    public bool HasShortReply { get; set; }

    /// <summary>
    /// The keys on which the command blocks while it <see cref="HasEmptyResult"/>. Null if it is not a blocking command
    /// or blocking was canceled.
    /// </summary>
    public IReadOnlyList<DatabaseKey>? BlockingKeys { get; set; }

    /// <summary>The data type that unblocks the command; null if any change does, including a deletion.</summary>
    public DataType? BlockingType { get; init; }

    /// <summary>Whether the latest execution found nothing to return.</summary>
    public bool HasEmptyResult { get; set; }

    /// <summary>The command's position in the FIFO order of blocked commands; 0 while it is not blocked.</summary>
    public long BlockSequence { get; set; }

    /// <summary>The latest execution's reads and writes. Null before execution and once they are logged.</summary>
    public Transaction? Transaction { get; set; }

    /// <summary>The outcome of the latest execution; null before the first one.</summary>
    public ExecutionOutcome? Outcome { get; set; }

    /// <summary>The stripe in which <see cref="ContendedKeys"/> counts the command; null if it does not.</summary>
    public int? Stripe { get; set; }

    /// <summary>Whether the handler is too slow for a shared thread, so that it runs on a dedicated one.</summary>
    public bool IsLongRunning { get; set; }

    /// <summary>The number of failed validations since the command was submitted or last blocked.</summary>
    public int ConflictCount { get; set; }

    /// <summary>The memory that the command occupies while it is queued without having been executed.</summary>
    public long RequestBytes { get; set; }

    public byte[] Key => key;

    /// <summary>The timestamp from which latency is measured: the arrival, or the latest unblocking.</summary>
    public long ArrivedAt { get; set; } = arrivedAt;

    public bool HasClient => ArrivedAt != 0;

    /// <summary>The result; null until it is determined.</summary>
    public WriteResult? Result { get; set; }

    /// <summary>A task that completes with <see cref="Result"/> when the result is published.</summary>
    public Task<WriteResult> Completion => _completion.Task;

    /// <summary>Frees the writes of a large command that has to wait. It is executed again on its turn.</summary>
    public void DiscardExecution()
    {
        Transaction = null;
        Outcome = null;
    }

    /// <summary>Completes <see cref="Completion"/>, which runs its continuation on the calling thread.</summary>
    public void PublishResult() => _completion.SetResult(Result!);
}
