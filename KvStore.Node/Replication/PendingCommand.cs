using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Replication;

/// <summary>
/// What a client wants done at the end of the leader's log, until it is answered: it decides, waits for its turn, and
/// may change nothing. In the log it is a <see cref="LoggedWrite"/>.
/// </summary>
/// <param name="key">The key, or the first of several; for reports.</param>
/// <param name="arrivedAt">The timestamp of its arrival; 0 when it is the leader's own, and nobody waits.</param>
internal sealed class PendingCommand(byte[] key, long arrivedAt)
{
    // Whoever waits sends the answer and nothing more, so it goes on in the thread that answers.
    private readonly TaskCompletionSource<WriteResult> _answer = new();

    /// <summary>
    /// Decides what changes: one entry of the log. Called again if what it read has changed. Null for settings.
    /// </summary>
    public Action<Transaction>? Execute { get; init; }

    /// <summary>Makes new settings out of the newest ones in the log; null for a write.</summary>
    public Func<ClusterSettings, ClusterSettings>? UpdateSettings { get; init; }

    /// <summary>What the client's session has seen: the command comes after it, or not at all.</summary>
    public LogPosition SessionPosition { get; init; }

    /// <summary>What the client names the write by; null for nothing.</summary>
    public string? IdempotencyKey { get; init; }

    /// <summary>With such a key: tells this write from another one.</summary>
    public ulong Fingerprint { get; init; }

    /// <inheritdoc cref="Entry.Writer"/>
    public object? Writer { get; init; }

    /// <summary>Whether only a committed write is a success.</summary>
    public bool RequiresCommit { get; init; }

    /// <summary>The request's span, if it is sampled.</summary>
    public ActivityContext Trace { get; init; }

    /// <summary>
    /// Whether whoever waits for it sends a short answer, and leaves the thread where it came before anything else.
    /// </summary>
    public bool HasShortReply { get; set; }

    /// <summary>
    /// If it has <see cref="HasEmptyResult"/>, it waits until one of these keys gets a value. Null when it does not
    /// wait, or no longer.
    /// </summary>
    public IReadOnlyList<ByteString>? BlockingKeys { get; set; }

    /// <summary>What they must hold; null when any change counts, also that one is gone.</summary>
    public DataType? BlockingType { get; init; }

    /// <summary>What it has decided last: that there is nothing for it yet.</summary>
    public bool HasEmptyResult { get; set; }

    /// <summary>Its place among those who wait for keys; 0 when it does not.</summary>
    public long BlockSequence { get; set; }

    /// <summary>What it has read and changes; null before it has decided, and when that is logged.</summary>
    public Transaction? Transaction { get; set; }

    /// <summary>Whether to decide takes so long that the loop must not do it.</summary>
    public bool IsLongRunning { get; set; }

    /// <summary>How often it has decided.</summary>
    public int ExecutionCount { get; set; }

    public byte[] Key => key;

    public long ArrivedAt { get; set; } = arrivedAt;

    public bool HasClient => ArrivedAt != 0;

    /// <summary>What its client is told; null while that is open.</summary>
    public WriteResult? Result { get; set; }

    /// <summary>Ends with <see cref="Result"/>.</summary>
    public Task<WriteResult> Completion => _answer.Task;

    /// <summary>Tells whoever waits, on this thread.</summary>
    public void PublishResult() => _answer.SetResult(Result!);
}
