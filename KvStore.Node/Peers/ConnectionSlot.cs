using System.Diagnostics.CodeAnalysis;

namespace KvStore.Node.Peers;

/// <summary>
/// Decides which connection to a peer is the one to use. Both nodes dial, so two attempts can cross, and a new one can
/// meet a connection whose other end no longer exists. This class is thread-safe.
/// </summary>
/// <remarks>
/// The slot has at most one holder: this node's attempt to dial, or an established connection. The decision is made
/// during the handshake, because Raft would take a connection that opens and closes again for a failure of the peer.
/// </remarks>
/// <param name="hasPriority">
/// Whether this node's attempt wins when two cross. It must be true on exactly one of the two nodes.
/// </param>
internal sealed class ConnectionSlot(bool hasPriority, TimeProvider time)
{
    /// <summary>How long an unanswered request has priority. It might have gone to the peer's former address.</summary>
    public static readonly TimeSpan PriorityPeriod = TimeSpan.FromSeconds(2);

    /// <summary>The silence after which a process counts as gone. A running one sends keep-alives every 2 s.</summary>
    public static readonly TimeSpan SilenceTimeout = TimeSpan.FromSeconds(3);

    private readonly Lock _gate = new();
    private Claim? _holder;

    /// <summary>The result of <see cref="Accept"/>.</summary>
    public enum Decision
    {
        /// <summary>The request's claim holds the slot now.</summary>
        Accepted,

        /// <summary>The connection that this node has dialed is used instead.</summary>
        Superseded,

        /// <summary>Another process with the peer's ID is connected, and might be dead. Ask again shortly.</summary>
        Undecided,

        /// <summary>Another process with the peer's ID is connected and alive.</summary>
        Duplicate,
    }

    /// <summary>Claims the slot for an attempt to dial. Returns null if the slot is held.</summary>
    public Claim? TryBeginDial()
    {
        lock (_gate)
        {
            return _holder is null ? _holder = new Claim() : null;
        }
    }

    /// <summary>Records that an attempt is about to send its request. Returns false if it has lost the slot.</summary>
    public bool TryBeginRequest(Claim dial)
    {
        lock (_gate)
        {
            dial.RequestedAt = time.GetTimestamp();
            return _holder == dial;
        }
    }

    /// <summary>Records that the peer has accepted an attempt.</summary>
    /// <param name="processId">The peer's process.</param>
    /// <param name="sequence">The position of the response among the handshakes of that process.</param>
    /// <exception cref="OperationCanceledException">The attempt has lost the slot.</exception>
    public void CompleteDial(Claim dial, string? processId, long sequence)
    {
        lock (_gate)
        {
            if (_holder != dial)
            {
                throw new OperationCanceledException(dial.Replaced);
            }

            Establish(dial, processId, sequence);
        }
    }

    /// <summary>Decides on a peer's request. If it is accepted, the previous holder is canceled.</summary>
    /// <param name="processId">The process that sent the request.</param>
    /// <param name="sequence">The position of the request among the handshakes of that process.</param>
    /// <param name="arrivedAt">The timestamp at which the request arrived.</param>
    public Decision Accept(Claim request, string? processId, long sequence, long arrivedAt)
    {
        Claim? previous;
        lock (_gate)
        {
            previous = _holder;
            var decision = previous is null ? Decision.Accepted : Decide(previous, processId, sequence, arrivedAt);
            if (decision != Decision.Accepted)
            {
                return decision;
            }

            Establish(request, processId, sequence);
            _holder = request;
        }

        previous?.Cancel();
        return Decision.Accepted;
    }

    /// <summary>Frees the slot, unless another claim holds it by now.</summary>
    public void Release(Claim claim)
    {
        lock (_gate)
        {
            if (_holder == claim)
            {
                _holder = null;
            }
        }
    }

    private Decision Decide(Claim holder, string? processId, long sequence, long arrivedAt)
    {
        if (holder.EstablishedAt is not { } establishedAt)
        {
            var isAwaitingResponse = holder.RequestedAt is { } sentAt && time.GetElapsedTime(sentAt) < PriorityPeriod;
            return hasPriority && isAwaitingResponse ? Decision.Superseded : Decision.Accepted;
        }

        if (holder.ProcessId == processId)
        {
            // A node dials only while it has no connection. Either it has lost this one, or its request is older.
            return sequence < holder.Sequence ? Decision.Superseded : Decision.Accepted;
        }

        var lastReceivedAt = holder.Connection?.LastReceivedAt ?? establishedAt;
        if (lastReceivedAt > arrivedAt)
        {
            return Decision.Duplicate;
        }

        return time.GetElapsedTime(lastReceivedAt) >= SilenceTimeout ? Decision.Accepted : Decision.Undecided;
    }

    private void Establish(Claim claim, string? processId, long sequence)
    {
        claim.EstablishedAt = time.GetTimestamp();
        claim.ProcessId = processId;
        claim.Sequence = sequence;
    }

    /// <summary>One attempt to connect, inbound or outbound, and the connection that results from it.</summary>
    [SuppressMessage("Design", "CA1001", Justification = "It has no timer, and can be canceled at any time.")]
    public sealed class Claim
    {
        private readonly CancellationTokenSource _replaced = new();

        /// <summary>Canceled when another claim takes the slot.</summary>
        public CancellationToken Replaced => _replaced.Token;

        /// <summary>The connection, once the handshake is complete.</summary>
        public PeerConnection? Connection { get; set; }

        internal long? RequestedAt { get; set; }

        internal long? EstablishedAt { get; set; }

        internal string? ProcessId { get; set; }

        internal long Sequence { get; set; }

        internal void Cancel() => _replaced.Cancel();
    }
}
