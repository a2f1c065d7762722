using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>
/// What a proxy needs to continue a client's session on another node. It is built from the leader's frames, and the
/// commands in it are opaque to the proxy.
/// </summary>
/// <param name="account">Is charged for the state.</param>
internal sealed class SessionState(MemoryAccount account) : IDisposable
{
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

    private readonly HashSet<byte[]> _subscriptions = new(ByContent);
    private MemoryCharge _charge = new(account, MemoryUse.State);
    private long _subscriptionBytes;
    private byte[] _settings = [];
    private int _remainingDataBytes; // Of the data frame that has arrived in part.
    private bool _isAtCheckpoint = true;

    public RequestLog Requests { get; } = new(account);

    /// <summary>The frame by which a leader has reported the client's login, or null.</summary>
    public RelayFrame? Login { get; private set; }

    public bool HasSubscriptions => _subscriptions.Count > 0;

    /// <summary>Whether the client has received only whole replies, and the other requests are still here.</summary>
    public bool CanMove => _isAtCheckpoint && Requests.IsComplete;

    /// <summary>Consumes the frames that have arrived, and copies their data to the client.</summary>
    /// <returns>The node's final frame, or null if it has not arrived.</returns>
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
                clientOutput.Write(data);
                reader.Advance(data.Length);
                _remainingDataBytes -= data.Length;
            }
            else if (!TryReadFrame(ref reader, ref finalFrame))
            {
                break;
            }
        }

        _charge.Set(_settings.Length + _subscriptionBytes);
        input = reader.UnreadSequence;
        return finalFrame;
    }

    /// <summary>Writes the handshake, and the requests that restore the session.</summary>
    /// <param name="handshake">The client's identity. Its positions are filled in here.</param>
    /// <param name="isFull">Whether to add <see cref="RelayProtocol.Full"/>.</param>
    public void WriteRestoration(IBufferWriter<byte> output, RelayHandshake handshake, bool isFull)
    {
        var fullCommand = isFull ? FullCommand : [];
        var commandBytes = fullCommand.Length + _settings.Length + _subscriptions.Sum(command => (long)command.Length);
        var positioned = handshake with
        {
            StartPosition = Requests.ReplayPosition - commandBytes,
            AnsweredPosition = Requests.AnsweredPosition,
        };
        positioned.WriteTo(output);
        output.Write(fullCommand);
        output.Write(_settings);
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
        _charge.Set(0);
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
        if (length < 0 || (kind == RelayFrame.Checkpoint && length != RelayProtocol.CheckpointBytes))
        {
            throw new InvalidDataException($"The node sent a frame of kind {kind} with the length {length}.");
        }

        if (kind != RelayFrame.Data && reader.Remaining < length)
        {
            reader.Rewind(RelayProtocol.HeaderBytes);
            return false;
        }

        switch (kind)
        {
            case RelayFrame.Data:
                _remainingDataBytes = length;
                break;
            case RelayFrame.Checkpoint:
                reader.TryReadLittleEndian(out long answeredPosition);
                reader.TryReadLittleEndian(out long replayPosition);
                Requests.Advance(answeredPosition, replayPosition);
                break;
            case RelayFrame.Authenticated or RelayFrame.AuthenticatedOperator:
                Login = kind;
                break;
            case RelayFrame.Settings:
                _settings = ReadPayload(ref reader, length);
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
        return true;

        static byte[] ReadPayload(ref SequenceReader<byte> reader, int length)
        {
            reader.TryReadExact(length, out var payload);
            return payload.ToArray();
        }
    }
}
