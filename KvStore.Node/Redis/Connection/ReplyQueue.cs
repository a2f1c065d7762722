using System.IO.Pipelines;
using KvStore.Commands;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// Writes a client's replies in the order of its requests. A reply that is ready is queued while an earlier command is
/// still in flight, and otherwise goes straight to the output. Only the owning connection may use an instance.
/// </summary>
/// <param name="broker">Publishes the messages attached to a reply, just before the reply is written.</param>
/// <param name="calls">Tells which command a reply that is added belongs to.</param>
/// <param name="cancelPendingRead">Ends the wait for input, so that replies are written. Called on any thread.</param>
internal sealed class ReplyQueue(
    PipeWriter output,
    MemoryAccount account,
    PubSubBroker broker,
    ServerStatistics statistics,
    CallRecorder calls,
    Action cancelPendingRead)
{
    /// <summary>
    /// The size assumed for the reply to an in-flight read, which can be far larger than the request.
    /// </summary>
    public const int EstimatedReadBytes = 64 << 10;

    /// <summary>The size of the pending requests and replies at which the queue <see cref="IsFull"/>.</summary>
    public const int MaxPendingBytes = 4 << 20;

    /// <summary>
    /// How many times longer the queue can become. A pipeline advances by one full queue per round trip to the quorum,
    /// so the queue grows with that round trip.
    /// </summary>
    public const int MaxWindowFactor = 16;

    private const int MaxPendingCount = 1_000;
    private const int PendingOverheadBytes = 512; // An estimate of the objects of a command in flight.
    private const int SuppressForever = int.MaxValue;

    // The queue grows by its size for each such step of the round trip, in which a node executes as many commands.
    private static readonly TimeSpan WindowStep = TimeSpan.FromMilliseconds(5);

    private readonly Queue<PendingReply> _pending = new();
    private RelayedSession? _relay;
    private long _awaitedNumber = -1; // The DequeuedTotal at which the oldest reply was last awaited.
    private long _pendingBytes;
    private long _heldBytes;
    private MemoryCharge _charge = new(account, MemoryUse.Commands);
    private long _executedReplyBytes; // The replies that in-flight commands hold. Any thread changes it.
    private int _submittedCount;
    private int _suppressedCommands; // How many commands get no reply, counting the current one (CLIENT REPLY).

    /// <summary>Where the replies are written.</summary>
    public PipeWriter Output { get; private set; } = output;

    /// <summary>Tells how far away the write quorum is; null to assume that it is near.</summary>
    public NodeStatus? Node { private get; init; }

    public bool IsResp3 { get; set; }

    /// <summary>Keeps the client's submitted commands in order on the replication loop.</summary>
    public CommandPipeline Pipeline { get; } = new();

    /// <summary>Whether a command is in flight, or a reply is queued behind one.</summary>
    public bool HasPending => _pending.Count > 0;

    /// <summary>Whether a command is in flight that a read of the visible state could overtake.</summary>
    public bool HasSubmitted => _submittedCount > 0;

    /// <summary>Whether the connection must stop reading requests, which bounds its memory.</summary>
    public bool IsFull => _pending.Count > 0
        && ((Exceeds(factor: 1) && Exceeds(WindowFactor))
            || account.MustWait(_heldBytes + Volatile.Read(ref _executedReplyBytes)));

    /// <summary>Whether the commands that have run hold so much that no further one should. Thread-safe.</summary>
    public bool HasLargeReplies => Volatile.Read(ref _executedReplyBytes) is > 0 and var bytes
        && (bytes >= WindowFactor * MaxPendingBytes || account.MustWait(bytes));

    /// <summary>Whether the oldest pending reply can be written.</summary>
    public bool HasReady => _pending.TryPeek(out var oldest) && oldest.Command?.IsPublished != false;

    /// <summary>A task that completes when the oldest pending reply can be written.</summary>
    public Task OldestCompletion =>
        _pending.TryPeek(out var oldest) && oldest.Command is { } command ? command.Completion : Task.CompletedTask;

    /// <summary>The number of replies that have ever been queued.</summary>
    public long QueuedTotal { get; private set; }

    /// <summary>How many of the <see cref="QueuedTotal"/> replies have been written.</summary>
    public long DequeuedTotal { get; private set; }

    /// <summary>Whether <c>CLIENT REPLY OFF</c> is in effect.</summary>
    public bool AreDisabled => _suppressedCommands == SuppressForever;

    /// <summary>Whether <c>CLIENT REPLY SKIP</c> is in effect.</summary>
    public bool IsSkippingNext => _suppressedCommands is not (0 or SuppressForever);

    private long CurrentPosition => _relay?.CurrentRequest.End ?? 0;

    private int WindowFactor => (int)Math.Clamp(Node?.Current.QuorumRoundTrip / WindowStep ?? 1, 1, MaxWindowFactor);

    /// <summary>Sends all replies from now on to a proxy.</summary>
    public void RelayThrough(RelayedSession relay)
    {
        _relay = relay;
        Output = relay.Output;
    }

    /// <summary>Notes a change in the size of the reply that an in-flight command holds. Thread-safe.</summary>
    public void AddExecutedReplyBytes(long bytes) => Interlocked.Add(ref _executedReplyBytes, bytes);

    /// <summary>Resumes replying, for <c>CLIENT REPLY ON</c>.</summary>
    public void EnableReplies() => _suppressedCommands = 0;

    /// <summary>Suppresses all replies, for <c>CLIENT REPLY OFF</c>.</summary>
    public void DisableReplies() => _suppressedCommands = SuppressForever;

    /// <summary>Suppresses the replies to the current and the next command, for <c>CLIENT REPLY SKIP</c>.</summary>
    public void SkipNextReply() => _suppressedCommands = Math.Max(_suppressedCommands, 2);

    /// <summary>
    /// Counts the current command against <see cref="SkipNextReply"/>. Call once after every request.
    /// </summary>
    public void EndCommand()
    {
        if (IsSkippingNext)
        {
            _suppressedCommands--;
        }
    }

    /// <summary>Adds a reply that is ready.</summary>
    public void Add(in Reply reply)
    {
        // CLIENT REPLY does not suppress pushes or subscription confirmations.
        var isSuppressed = _suppressedCommands > 0 && reply.Kind is not (ReplyKind.Push or ReplyKind.Sequence);
        _relay?.Record(reply, calls.Current, IsResp3);
        calls.OnReply(reply);
        if (_pending.Count == 0)
        {
            Write(reply, isSuppressed, CurrentPosition, calls.Current);
        }
        else
        {
            Enqueue(command: null, reply, isSuppressed, reply.EstimateMemoryBytes());
        }
    }

    /// <summary>Reserves the position of a reply that is not ready.</summary>
    public void Add(IPendingReply pending) => Enqueue(pending, reply: default, _suppressedCommands > 0, pending.Bytes);

    /// <summary>Submits a command to the replication loop, and reserves the position of its reply.</summary>
    public void Submit(SubmittedCommand command)
    {
        command.QueuePosition = QueuedTotal;
        _submittedCount++;
        calls.OnSubmitted();
        Add(command);
        command.Submit();
    }

    /// <summary>Writes the oldest pending reply, waiting for it if necessary.</summary>
    /// <exception cref="LeadershipLostException">Neither that command nor a later one has been answered.</exception>
    public async ValueTask WriteOldestAsync()
    {
        var oldest = _pending.Dequeue();
        var (command, reply, isSuppressed, position, bytes, call) = oldest;
        _pendingBytes -= bytes;
        _heldBytes -= oldest.HeldBytes;
        UpdateCharge();
        _submittedCount -= command is SubmittedCommand ? 1 : 0;
        try
        {
            if (command is not null)
            {
                reply = await command.GetReplyAsync();
            }
        }
        catch (LeadershipLostException) when (_relay is { HasUnansweredWrite: false })
        {
            // The next leader must not execute the command after a later one that has already taken effect.
            _relay.Delivery.Abandon();
            var later = _pending.Select(pending => pending.Command).OfType<SubmittedCommand>().ToList();
            await Task.WhenAll(later.Select(laterCommand => laterCommand.Completion));

            // A later write that committed in the same term proves what the command read, as a read-index round would.
            // A recovery would find the reply in that write's receipt, but would deliver no messages.
            if (command!.Unconfirmed is not var (term, withheld) || !later.Exists(write => write.HasCommittedIn(term)))
            {
                _relay.HasUnansweredWrite = later.Exists(laterCommand => laterCommand.IsLogged);
                throw;
            }

            reply = withheld;
        }

        if (command is SubmittedCommand submitted)
        {
            calls.RecordLateReply(call, submitted, reply);
        }

        Write(reply, isSuppressed, position, call);
        DequeuedTotal++;
    }

    /// <summary>Has the read of the client's input canceled once the oldest pending reply can be written.</summary>
    public void CancelReadWhenReplyIsReady()
    {
        if (_awaitedNumber == DequeuedTotal || !_pending.TryPeek(out var oldest))
        {
            return;
        }

        _awaitedNumber = DequeuedTotal;
        if (oldest.Command is { } command)
        {
            command.WhenPublished(cancelPendingRead);
        }
        else
        {
            cancelPendingRead();
        }
    }

    private bool Exceeds(int factor) => _pending.Count >= factor * MaxPendingCount
        || _pendingBytes + Volatile.Read(ref _executedReplyBytes) >= factor * MaxPendingBytes;

    private void Write(in Reply reply, bool isSuppressed, long position, Command? call)
    {
        var publishes = reply.Publications is not null && _relay?.CanPublish(position) != false;
        var finalReply = publishes ? broker.Publish(reply, _relay?.LeaderTerm) : reply;
        if (finalReply.For(IsResp3) is { Kind: ReplyKind.Error } error)
        {
            statistics.RecordError(error, call);
        }

        if (_relay?.OnReply(finalReply) != false && !isSuppressed)
        {
            finalReply.WriteTo(Output, IsResp3);
        }
    }

    private void Enqueue(IPendingReply? command, in Reply reply, bool isSuppressed, long bytes)
    {
        var pending = new PendingReply(command, reply, isSuppressed, CurrentPosition, bytes, calls.Current);
        _pending.Enqueue(pending);
        QueuedTotal++;
        _pendingBytes += pending.Bytes;
        _heldBytes += pending.HeldBytes;
        UpdateCharge();
    }

    // Coarse steps keep a pipeline of short commands from taking the budget's lock for each.
    private void UpdateCharge() => _charge.Set(_heldBytes - (_heldBytes % MemoryBudget.ConnectionBytes));

    // Holds either an in-flight command or a reply that is ready.
    private readonly record struct PendingReply(
        IPendingReply? Command, Reply Reply, bool IsSuppressed, long Position, long Bytes, Command? Call)
    {
        public long HeldBytes => PendingOverheadBytes + (Command?.HeldBytes ?? Bytes);
    }
}
