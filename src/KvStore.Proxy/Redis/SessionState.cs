using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>
/// What a proxy needs to continue a client's session on another node. It is built from the leader's frames, and the
/// commands in it are opaque to the proxy.
/// </summary>
/// <param name="account">Is charged for the state.</param>
internal sealed class SessionState(MemoryAccount account) : IDisposable
{
    // A reply waits for its checkpoint up to this size, or up to the lower one if that could make memory scarce.
    private const int MaxHeldBytes = 4 << 20;
    private const int MinHeldBytes = 256 << 10;

    private const int SubscriptionOverheadBytes = 64; // An array's header, and its slot in the set.

    private static readonly EqualityComparer<byte[]> ByContent = EqualityComparer<byte[]>.Create(
        static (left, right) => left.AsSpan().SequenceEqual(right),
        static bytes =>
        {
            var hash = default(HashCode);
            hash.AddBytes(bytes);
            return hash.ToHashCode();
        });

    private static readonly byte[] FullCommand =
        Encoding.ASCII.GetBytes($"{RelayProtocol.Name} {RelayProtocol.Full}\r\n");

    private static readonly byte[] InvalidationSubscription =
        [.. "*2\r\n$9\r\nSUBSCRIBE\r\n$20\r\n__redis__:invalidate\r\n"u8];

    private readonly HashSet<byte[]> _subscriptions = new(ByContent);
    private MemoryCharge _charge = new(account, MemoryUse.State);
    private long _subscriptionBytes;
    private byte[] _settings = [];
    private byte[] _streamIds = [];
    private int _remainingDataBytes; // Of the data frame that has arrived in part.
    private bool _isAtCheckpoint = true;
    private PartialReply? _partialReply; // Null unless frames have been consumed before their checkpoint.
    private bool _hasUncommittedState; // Whether one of those frames has changed the session.
    private long _inDoubtPosition; // The requests up to here were unanswered when a leader left them in doubt.
    private long _publishedPosition;
    private long _movedPosition; // A partial reply belongs to the requests up to here.
    private List<(byte[] Payload, ArrayBufferWriter<byte> LaterData)>? _broadcasts;

    public RequestLog Requests { get; } = new(account);

    public AttemptHistory Attempts { get; } = new();

    /// <summary>The frame by which a leader has reported the client's login, or null.</summary>
    public RelayFrame? Login { get; private set; }

    /// <summary>
    /// The <see cref="Environment.TickCount64"/> since which the client has waited for its next reply; null if its
    /// request is blocked, and so would wait without a failover too.
    /// </summary>
    public long? WaitingSinceMs { get; set; }

    public bool HasSubscriptions => _subscriptions.Count > 0;

    /// <summary>Whether the client relies on invalidations to keep a cache fresh.</summary>
    public bool IsCaching =>
        _subscriptions.Contains(InvalidationSubscription) || CommandClassifier.EnablesTracking(_settings);

    /// <summary>Whether a move would show: by a missed message, an aborted EXEC or a longer block.</summary>
    public bool IsBoundToNode => HasSubscriptions
        || WaitingSinceMs is null
        || CommandClassifier.RestoresWatch(_settings)
        || CommandClassifier.FindRedirectIds(_settings).Any();

    /// <summary>The client that receives this one's invalidations, or is about to; 0 for none.</summary>
    public long RedirectId => CommandClassifier.FindRedirectIds(Requests.Unanswered)
        .Concat(CommandClassifier.FindRedirectIds(Requests.Answered))
        .Concat(CommandClassifier.FindRedirectIds(_settings))
        .FirstOrDefault();

    /// <summary>Whether the client has a part of a reply, so that nothing but the rest may follow.</summary>
    public bool HasPartialReply => _partialReply is not null;

    /// <summary>Why the session cannot continue on another connection; null if it can.</summary>
    /// <remarks>A part of a message passes for one of a reply here, but no leader then repeats its bytes.</remarks>
    public UnknownOutcomeReason? MoveObstacle =>
        _partialReply is { } reply && (!reply.CanRestart || _hasUncommittedState || !Requests.AwaitsReply)
            ? UnknownOutcomeReason.PartialReply
            : Requests.IsComplete ? null : UnknownOutcomeReason.RequestNotKept;

    /// <summary>Prepares for the frames of another connection.</summary>
    public void OnMoved()
    {
        _remainingDataBytes = 0;
        _isAtCheckpoint = true;
        _partialReply?.Restart();
        _movedPosition = Requests.AwaitedPosition;
    }

    /// <summary>Notes that a leader may have executed the unanswered requests.</summary>
    /// <param name="mayHavePublished">Whether it may also have delivered their messages.</param>
    /// <param name="leader">Null if the client is a reader, whose requests are in no log.</param>
    /// <returns>False if there are none.</returns>
    public bool OnLeftInDoubt(Upstream? leader, bool mayHavePublished)
    {
        if (!Requests.AwaitsReply)
        {
            return false;
        }

        if (leader is not null)
        {
            Attempts.OnInDoubt(leader);
        }

        _inDoubtPosition = Requests.AwaitedPosition;
        if (mayHavePublished)
        {
            _publishedPosition = Requests.EndPosition;
        }

        return true;
    }

    /// <summary>Consumes the frames that a checkpoint has committed, and copies their data to the client.</summary>
    /// <returns>
    /// The node's final frame, or null if it has not arrived. <see cref="RelayFrame.Closed"/> also stands for a reply
    /// that cannot be completed, in which case the session still <see cref="HasPartialReply"/>.
    /// </returns>
    /// <exception cref="InvalidDataException">A frame is malformed.</exception>
    public RelayFrame? ReadFrames(ref ReadOnlySequence<byte> input, IBufferWriter<byte> clientOutput)
    {
        var reader = new SequenceReader<byte>(input);
        RelayFrame? finalFrame = null;
        while (finalFrame is null && !reader.End)
        {
            if (_remainingDataBytes > 0)
            {
                var data = reader.UnreadSpan[..Math.Min(_remainingDataBytes, reader.UnreadSpan.Length)];
                var output = _broadcasts is null ? clientOutput : _broadcasts[^1].LaterData;
                output.Write(_partialReply is null ? data : _partialReply.Take(data));
                reader.Advance(data.Length);
                _remainingDataBytes -= data.Length;
                finalFrame = _partialReply is { HasDiverged: true } ? RelayFrame.Closed : null;
            }
            else if ((_isAtCheckpoint && MustHold(reader)) || !TryReadFrame(ref reader, ref finalFrame))
            {
                break;
            }
        }

        _charge.Set(_settings.Length + _streamIds.Length + _subscriptionBytes);
        input = reader.UnreadSequence;
        return finalFrame;
    }

    /// <summary>
    /// Takes the <see cref="RelayFrame.Broadcast"/> frames that <see cref="ReadFrames"/> has consumed, each with the
    /// data that must follow its reply. Returns null if there are none.
    /// </summary>
    public List<(byte[] Payload, ArrayBufferWriter<byte> LaterData)>? TakeBroadcasts()
    {
        var broadcasts = _broadcasts;
        _broadcasts = null;
        return broadcasts;
    }

    /// <summary>Writes the handshake, and the requests that restore the session.</summary>
    /// <param name="handshake">The client's identity and the attempt. Its positions are filled in here.</param>
    /// <param name="isFull">Whether to add <see cref="RelayProtocol.Full"/>.</param>
    public void WriteRestoration(IBufferWriter<byte> output, RelayHandshake handshake, bool isFull)
    {
        var fullCommand = isFull ? FullCommand : [];
        var commandBytes = fullCommand.Length + _settings.Length + _streamIds.Length
            + _subscriptions.Sum(command => (long)command.Length);
        var positioned = handshake with
        {
            StartPosition = Requests.ReplayPosition - commandBytes,
            AnsweredPosition = Requests.AnsweredPosition,
            PublishedPosition = _publishedPosition,
        };
        positioned.WriteTo(output);
        output.Write(fullCommand);
        output.Write(_settings);
        output.Write(_streamIds);
        foreach (var command in _subscriptions)
        {
            output.Write(command);
        }

        output.Write(Requests.Answered.Span);
    }

    public void Dispose()
    {
        Requests.Dispose();
        _subscriptions.Clear();
        _settings = [];
        _streamIds = [];
        _charge.Set(0);
    }

    // Returns whether the frames end before the next checkpoint, final frame or malformed frame.
    private static bool LacksCheckpoint(SequenceReader<byte> reader)
    {
        while (reader.TryRead(out var kind) && reader.TryReadLittleEndian(out int length) && length <= reader.Remaining)
        {
            if (length < 0 || (RelayFrame)kind is not (RelayFrame.Data or RelayFrame.Settings or RelayFrame.Blocked
                or RelayFrame.Subscribed or RelayFrame.Unsubscribed or RelayFrame.StreamIds or RelayFrame.Broadcast
                or RelayFrame.Authenticated or RelayFrame.AuthenticatedOperator))
            {
                return false;
            }

            reader.Advance(length);
        }

        return true;
    }

    private bool MustHold(in SequenceReader<byte> reader)
    {
        if (_partialReply is not null || !LacksCheckpoint(reader))
        {
            return false;
        }

        var hasRoom = !account.Budget.WouldBeScarce(account.Budget.LimitBytes / 4);
        if (reader.Remaining < (hasRoom ? MaxHeldBytes : MinHeldBytes))
        {
            return true;
        }

        _partialReply = new PartialReply();
        return false;
    }

    // Returns false if the frame shows that the leader is not going to repeat a partial reply.
    private bool ContinuesPartialReply(RelayFrame kind, long previousPosition)
    {
        if (kind != RelayFrame.Checkpoint)
        {
            _hasUncommittedState |= kind is not RelayFrame.Data;
            return !(kind is RelayFrame.Blocked or RelayFrame.Broadcast && _partialReply!.IsRepeating);
        }

        _hasUncommittedState = false;
        if (!_partialReply!.IsRepeating)
        {
            _partialReply = null;
            return true;
        }

        // The part can span several replies, which this leader may send one by one.
        _partialReply.CanRestart &= Requests.AnsweredPosition == previousPosition;
        return Requests.AnsweredPosition < _movedPosition;
    }

    private void OnCheckpoint(long answeredPosition, long replayPosition)
    {
        if (answeredPosition > Requests.AnsweredPosition)
        {
            Attempts.OnProgress();
            WaitingSinceMs = Environment.TickCount64;
            _streamIds = [];
        }

        Requests.Advance(answeredPosition, replayPosition);
        if (answeredPosition >= _inDoubtPosition)
        {
            Attempts.OnResolved();
        }
    }

    private void Unsubscribe(byte[] command)
    {
        _subscriptionBytes -= _subscriptions.Remove(command) ? command.Length + SubscriptionOverheadBytes : 0;
        if (_subscriptions.Count < _subscriptions.Capacity / 8)
        {
            _subscriptions.TrimExcess(); // The slots are no longer charged.
        }
    }

    // Reads the header of a data frame, or the whole of any other frame.
    private bool TryReadFrame(ref SequenceReader<byte> reader, ref RelayFrame? finalFrame)
    {
        if (reader.Remaining < RelayProtocol.HeaderBytes)
        {
            return false;
        }

        reader.TryRead(out var firstByte);
        reader.TryReadLittleEndian(out int length);
        var kind = (RelayFrame)firstByte;
        if (length < 0
            || (kind == RelayFrame.Checkpoint && length != RelayProtocol.CheckpointBytes)
            || (kind == RelayFrame.Blocked && length != sizeof(long)))
        {
            throw new InvalidDataException($"The node sent a frame of kind {kind} with the length {length}.");
        }

        if (kind != RelayFrame.Data && reader.Remaining < length)
        {
            reader.Rewind(RelayProtocol.HeaderBytes);
            return false;
        }

        var previousPosition = Requests.AnsweredPosition;
        switch (kind)
        {
            case RelayFrame.Data:
                _remainingDataBytes = length;
                break;
            case RelayFrame.Checkpoint:
                reader.TryReadLittleEndian(out long answeredPosition);
                reader.TryReadLittleEndian(out long replayPosition);
                OnCheckpoint(answeredPosition, replayPosition);
                break;
            case RelayFrame.Blocked:
                reader.TryReadLittleEndian(out long commitIndex);
                Requests.RaiseAfterIndex(commitIndex);
                WaitingSinceMs = null;
                Attempts.OnProgress();
                break;
            case RelayFrame.Authenticated or RelayFrame.AuthenticatedOperator:
                Login = kind;
                break;
            case RelayFrame.Settings:
                _settings = ReadPayload(ref reader, length);
                break;
            case RelayFrame.StreamIds:
                _streamIds = ReadPayload(ref reader, length);
                break;
            case RelayFrame.Broadcast:
                var broadcast = ReadPayload(ref reader, length);
                if (_partialReply is not { IsRepeating: true })
                {
                    _broadcasts ??= [];
                    _broadcasts.Add((broadcast, new ArrayBufferWriter<byte>()));
                }

                break;
            case RelayFrame.Subscribed:
                var isAdded = _subscriptions.Add(ReadPayload(ref reader, length));
                _subscriptionBytes += isAdded ? length + SubscriptionOverheadBytes : 0;
                break;
            case RelayFrame.Unsubscribed:
                Unsubscribe(ReadPayload(ref reader, length));
                break;
            default:
                finalFrame = kind;
                return true;
        }

        _isAtCheckpoint = kind == RelayFrame.Checkpoint;
        finalFrame = HasPartialReply && !ContinuesPartialReply(kind, previousPosition) ? RelayFrame.Closed : null;
        return true;

        static byte[] ReadPayload(ref SequenceReader<byte> reader, int length)
        {
            reader.TryReadExact(length, out var payload);
            return payload.ToArray();
        }
    }
}
