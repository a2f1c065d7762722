using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Peers;

/// <summary>Collects encoded pub/sub messages for the peers, and decides when they are sent. Thread-safe.</summary>
/// <remarks>
/// A batch costs a packet and a thread wake-up on every node, which is far more than a message costs. It is normally
/// sent at once, but while messages arrive at a high rate it waits for <see cref="Linger"/> to collect more.
/// </remarks>
internal sealed class PublicationBatcher : IDisposable
{
    /// <summary>How long a batch waits under load. Timers are no more precise than this on common kernels.</summary>
    public static readonly TimeSpan Linger = TimeSpan.FromMilliseconds(4);

    private const int MaxBytes = 4 << 20;
    private const int MaxLingeringBytes = 64 << 10;

    // The load is high if the previous batch had this many messages, and they arrived at this rate. A client that
    // waits for a response to each message fills no such batch, so its messages are not delayed.
    private const int MinMessagesToLinger = 4;
    private const int MinMessagesPerSecondToLinger = 4_000;

    private readonly Lock _gate = new();
    private readonly Action<PublicationBatcher> _onReady;
    private readonly TimeProvider _time;
    private readonly ITimer _lingerTimer;
    private ArrayBufferWriter<byte> _batch = new();
    private int _largeBytes; // The large messages in the batch have a limit of their own.
    private long? _leaderTerm; // The earliest of the batch's messages.
    private bool _isLingering;

    // These describe the current batch or, while that is empty, the previous one.
    private int _messageCount;
    private long _startedAt;

    /// <param name="onReady">
    /// Arranges for a call of <see cref="Dequeue"/>. It is called once per batch, on any thread, and must not block.
    /// </param>
    public PublicationBatcher(Action<PublicationBatcher> onReady, TimeProvider time)
    {
        _onReady = onReady;
        _time = time;
        _lingerTimer = time.CreateTimer(_ => StopLingering(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
    }

    /// <summary>Adds a message to the current batch, or drops it if the batch is full.</summary>
    /// <param name="leaderTerm">See <see cref="PubSubRelay.Send"/>.</param>
    public void Add(Publication publication, long? leaderTerm = null)
    {
        lock (_gate)
        {
            var isLarge = publication.SizeInBytes > Limits.LargeBytes;
            var isFull = isLarge
                ? _largeBytes + publication.SizeInBytes > Limits.MaxRequestBytes
                : _batch.WrittenCount - _largeBytes >= MaxBytes;
            if (isFull)
            {
                return;
            }

            if (isLarge)
            {
                _largeBytes += publication.SizeInBytes;
                _batch.GetSpan(publication.SizeInBytes + MaxLingeringBytes); // Grows the buffer in one step.
            }

            if (_leaderTerm is null || leaderTerm < _leaderTerm)
            {
                _leaderTerm = leaderTerm;
            }

            var isFirst = _batch.WrittenCount == 0;
            MessageCodec.Write(new PublicationMessage(publication), _batch);
            if (isFirst)
            {
                StartBatch();
            }

            _messageCount++;
            if (_batch.WrittenCount > MaxLingeringBytes)
            {
                StopLingering();
            }
        }
    }

    /// <summary>Removes the current batch, and returns its frames and their earliest leader term.</summary>
    public (ReadOnlyMemory<byte> Frames, long? LeaderTerm) Dequeue()
    {
        lock (_gate)
        {
            var batch = (_batch.WrittenMemory, _leaderTerm);
            _batch = new ArrayBufferWriter<byte>();
            _largeBytes = 0;
            _leaderTerm = null;
            return batch;
        }
    }

    public void Dispose() => _lingerTimer.Dispose();

    private void StartBatch()
    {
        var now = _time.GetTimestamp();
        var elapsedSeconds = _time.GetElapsedTime(_startedAt, now).TotalSeconds;
        _isLingering = _messageCount >= Math.Max(MinMessagesToLinger, MinMessagesPerSecondToLinger * elapsedSeconds);
        _messageCount = 0;
        _startedAt = now;
        if (_isLingering)
        {
            _lingerTimer.Change(Linger, Timeout.InfiniteTimeSpan);
        }
        else
        {
            _onReady(this);
        }
    }

    private void StopLingering()
    {
        lock (_gate)
        {
            if (_isLingering)
            {
                _isLingering = false;
                _onReady(this);
            }
        }
    }
}
