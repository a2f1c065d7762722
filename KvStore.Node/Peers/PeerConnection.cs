using System.IO.Pipelines;
using System.Net.Sockets;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Peers;

/// <summary>
/// A connection to a peer: one stream of <see cref="MessageCodec"/> frames in each direction. Messages are one-way; the
/// connection does not match responses to requests.
/// </summary>
/// <remarks>The replication loop sends, and another thread while the loop is held up.</remarks>
/// <param name="onMessage">Called for each received message.</param>
/// <param name="onWritable">
/// Called when more data might be waiting for <see cref="SendBuffered"/>, such as after an asynchronous write.
/// </param>
internal sealed class PeerConnection(
    IDuplexPipe pipe, Action<PeerConnection, Message> onMessage, Action onWritable, TimeProvider time)
{
    private const int MaxPendingBytes = 64 << 20;
    private const int MaxPendingPublicationBytes = 4 << 20; // Small, because log entries queue behind publications.
    private const int MaxRetainedBufferBytes = 1 << 20;

    // A failed machine does not close its connections, so an idle connection must show that it works.
    private static readonly TimeSpan KeepAliveInterval = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan IdleTimeout = TimeSpan.FromSeconds(20);

    private static readonly TimeSpan LargeBufferRetention = TimeSpan.FromSeconds(2);

    private readonly FragmentedPublications _fragments = new();
    private readonly Lock _sendGate = new();

    // Double buffering: messages collect in _pending while _inFlight is being written.
    private ArrayBufferWriter<byte> _pending = new();
    private ArrayBufferWriter<byte> _inFlight = new();
    private int _pendingPublicationBytes;
    private volatile bool _isWriting;
    private long _lastSentAt = time.GetTimestamp();
    private long _lastLargeWriteAt;
    private long _peerTerm;
    private long _firstPeerTerm;
    private long _lastReceivedAt = time.GetTimestamp();
    private long _lastLoopMessageAt = time.GetTimestamp(); // Not counting what is sent for a loop that is held up.

    /// <summary>Returns whether this node has subscribers. Without any, published messages are not decoded.</summary>
    public Func<bool> HasSubscribers { get; init; } = static () => true;

    /// <summary>
    /// Returns whether the peer belongs to another cluster. That can become true after the handshake, when either node
    /// commits its first entry.
    /// </summary>
    public Func<bool> IsForeign { get; init; } = static () => false;

    /// <summary>Returns the notice for the peer once there is one. Null if the peer needs none, or has it.</summary>
    public Func<ClusterNotice?>? FindNotice { get; set; }

    /// <summary>The first term in which this node could still become leader when the connection was opened.</summary>
    public long NextLeaderTerm { get; init; }

    /// <summary>The timestamp at which the peer last sent anything, including a keep-alive. Thread-safe.</summary>
    public long LastReceivedAt => Volatile.Read(ref _lastReceivedAt);

    /// <summary>The time since <see cref="LastReceivedAt"/>.</summary>
    public TimeSpan Silence => time.GetElapsedTime(LastReceivedAt);

    private static ReadOnlySpan<byte> KeepAliveFrame => [0, 0, 0, 0];

    /// <summary>Buffers a Raft message. If the buffer is full the message is dropped, and Raft retransmits.</summary>
    public void Send(Message message)
    {
        using var scope = _sendGate.EnterScope();
        if (_pending.WrittenCount < MaxPendingBytes) // Otherwise the message is dropped, to bound memory.
        {
            MessageCodec.Write(message, _pending);
        }
    }

    /// <summary>Buffers pub/sub messages. If the buffer is full they are lost.</summary>
    /// <param name="publications">The messages, already in wire format. They must not change.</param>
    public void Publish(ReadOnlyMemory<byte> publications)
    {
        using var scope = _sendGate.EnterScope();
        if (publications.Length > Limits.LargeBytes || _fragments.IsSending)
        {
            _fragments.Enqueue(publications);
        }
        else if (_pendingPublicationBytes < MaxPendingPublicationBytes)
        {
            _pending.Write(publications.Span);
            _pendingPublicationBytes += publications.Length;
        }
    }

    /// <summary>Transmits a keep-alive if nothing has been sent for a heartbeat interval.</summary>
    public void SendKeepAlive()
    {
        using var scope = _sendGate.EnterScope();
        if (!_isWriting && time.GetElapsedTime(_lastSentAt) > RaftTimeouts.Heartbeat)
        {
            _pending.Write(KeepAliveFrame);
            SendBuffered();
        }
    }

    /// <summary>Transmits everything that is buffered, in one write.</summary>
    public void SendBuffered()
    {
        using var scope = _sendGate.EnterScope();
        _fragments.WriteTo(_pending);

        // While a write is in progress, the data stays buffered for a later call.
        if (_pending.WrittenCount == 0 || _isWriting)
        {
            return;
        }

        _lastSentAt = time.GetTimestamp();
        if (_pending.WrittenCount > MaxRetainedBufferBytes / 2)
        {
            _lastLargeWriteAt = _lastSentAt;
        }

        // A large buffer is released only after large writes have stopped. Regrowing one for every write and follower
        // would dominate the leader's allocations.
        if (_inFlight.Capacity > MaxRetainedBufferBytes
            && time.GetElapsedTime(_lastLargeWriteAt, _lastSentAt) > LargeBufferRetention)
        {
            _inFlight = new ArrayBufferWriter<byte>();
        }

        (_pending, _inFlight) = (_inFlight, _pending);
        _pending.ResetWrittenCount();
        _pendingPublicationBytes = 0;
        _isWriting = true;
        _ = WriteAsync(_inFlight.WrittenMemory);
    }

    /// <summary>
    /// Buffers a keep-alive or a notice if one is due, and aborts the connection if the peer has been silent or belongs
    /// to another cluster.
    /// </summary>
    /// <param name="wasProcessPaused">
    /// Whether this process was paused. Received data might be unread then, so silence is not the peer's fault.
    /// </param>
    public void CheckKeepAlive(bool wasProcessPaused)
    {
        if (wasProcessPaused)
        {
            Volatile.Write(ref _lastReceivedAt, time.GetTimestamp());
            Volatile.Write(ref _lastLoopMessageAt, _lastReceivedAt);
        }

        if (Silence > IdleTimeout || IsForeign())
        {
            Abort();
        }

        if (FindNotice?.Invoke() is { } notice)
        {
            FindNotice = null;
            Send(notice);
        }

        using var scope = _sendGate.EnterScope();
        if (time.GetElapsedTime(_lastSentAt) > KeepAliveInterval && _pending.WrittenCount == 0)
        {
            _pending.Write(KeepAliveFrame);
        }
    }

    /// <summary>Aborts the connection if the peer's replication loop has sent nothing for some time.</summary>
    public void AbortIfSilentFor(TimeSpan duration)
    {
        if (time.GetElapsedTime(Volatile.Read(ref _lastLoopMessageAt)) > duration)
        {
            Abort();
        }
    }

    /// <summary>Aborts the connection if the peer's messages on it show that it has not reached a term.</summary>
    public void AbortIfBeforeTerm(long term)
    {
        if (Volatile.Read(ref _peerTerm) is > 0 and var peerTerm && peerTerm < term)
        {
            Abort();
        }
    }

    /// <summary>Returns whether the connection was opened before a term of this leader had ended.</summary>
    public bool DatesFromTerm(long term) =>
        term >= NextLeaderTerm || (Volatile.Read(ref _firstPeerTerm) is > 0 and var first && first <= term);

    /// <summary>Receives messages until the connection is closed or aborted.</summary>
    /// <exception cref="InvalidDataException">The peer sent a malformed message.</exception>
    public async Task ReadAsync(CancellationToken cancellationToken)
    {
        await using var registration =
            cancellationToken.UnsafeRegister(static connection => ((PeerConnection)connection!).Abort(), this);
        try
        {
            while (true)
            {
                var read = await pipe.Input.ReadAsync(CancellationToken.None);
                Volatile.Write(ref _lastReceivedAt, time.GetTimestamp());
                var unread = read.Buffer;
                while (TryReadMessage(ref unread, out var message))
                {
                    if (message is not (null or FitnessReport { DiskWaitMs: > 0 }))
                    {
                        Volatile.Write(ref _lastLoopMessageAt, _lastReceivedAt);
                        Volatile.Write(ref _peerTerm, Math.Max(_peerTerm, message.Term));
                        if (_firstPeerTerm == 0)
                        {
                            Volatile.Write(ref _firstPeerTerm, message.Term);
                        }
                    }

                    if (message is PublicationFragment fragment)
                    {
                        OnFragment(fragment);
                    }
                    else if (message is not null)
                    {
                        onMessage(this, message);
                    }
                }

                pipe.Input.AdvanceTo(unread.Start, unread.End);
                if (read.IsCompleted || read.IsCanceled)
                {
                    return;
                }
            }
        }
        catch (Exception e) when (IsDisconnect(e))
        {
            // The caller reports the disconnection to the loop, whatever its cause.
        }
    }

    /// <summary>Closes the connection. Thread-safe.</summary>
    public void Abort() => pipe.Input.CancelPendingRead(); // ReadAsync returns, and its caller closes the connection.

    private static bool IsDisconnect(Exception e) =>
        e is IOException or SocketException or ObjectDisposedException or OperationCanceledException;

    private void OnFragment(PublicationFragment fragment)
    {
        var frames = _fragments.Receive(fragment, isWanted: HasSubscribers());
        while (MessageCodec.TryRead(ref frames, out var message, isShared: true))
        {
            var publication = message as PublicationMessage
                ?? throw new InvalidDataException("A batch of published messages holds another kind of frame.");
            onMessage(this, publication);
        }

        onWritable();
    }

    private bool TryReadMessage(ref ReadOnlySequence<byte> unread, out Message? message)
    {
        if (!HasSubscribers())
        {
            MessageCodec.SkipPublishedMessages(ref unread);
        }

        return MessageCodec.TryRead(ref unread, out message);
    }

    private async Task WriteAsync(ReadOnlyMemory<byte> bytes)
    {
        try
        {
            // The write usually completes synchronously, on the replication loop.
            var write = pipe.Output.WriteAsync(bytes);
            var isAsynchronous = !write.IsCompleted;
            await write;
            _isWriting = false;
            if (isAsynchronous)
            {
                onWritable();
            }
        }
        catch (Exception e) when (IsDisconnect(e))
        {
            Abort();
        }
    }
}
