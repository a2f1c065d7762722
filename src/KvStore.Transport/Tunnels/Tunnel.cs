namespace KvStore.Transport;

/// <summary>
/// Carries many <see cref="TunnelStream"/>s over one connection. What they write during one iteration of a poller is
/// sent as one batch, so they share the system calls that dominate the cost of a short request. Thread-safe.
/// </summary>
/// <remarks>
/// The tunnel never stops reading: each stream has room for all the data that it has given credit for. When the
/// connection breaks, or the other side violates the protocol (<see cref="TunnelFrame"/>), every stream is closed.
/// <para>
/// TCP cannot tell that a middlebox has stopped forwarding, so the opening side sends heartbeats, which the other side
/// echoes. Each waits for the echo of the previous one, so that its arrival proves both directions to either side.
/// </para>
/// </remarks>
/// <param name="maxUnsentBytes">The number of unsent bytes on a stream above which a send waits.</param>
/// <param name="accept">Starts serving a stream that the other side has opened. Null if this side opens them.</param>
/// <param name="budget">Gives an account to each stream that the other side opens.</param>
public sealed class Tunnel(
    TunnelLink link, int maxUnsentBytes, Action<TunnelStream>? accept = null, MemoryBudget? budget = null)
    : IThreadPoolWorkItem
{
    /// <summary>
    /// The command that turns a Redis connection into a tunnel, after the reply. Its argument is the peers' token.
    /// </summary>
    public const string Command = "TUNNEL/1";

    /// <summary>How often the opening side sends a heartbeat.</summary>
    public static readonly TimeSpan HeartbeatInterval = TimeSpan.FromMilliseconds(500);

    private const int HeartbeatStreamId = 0;
    private const int HeaderBytes = 1 + (2 * sizeof(int));
    private const int ReceiveBufferBytes = 32 << 10;

    // Data waits for the next batch above this size. The other frames cannot wait, so they have a limit of their own,
    // which is reached only if the other side keeps provoking them without reading.
    private const int FullBatchBytes = 256 << 10;
    private const int MaxBatchBytes = (2 * FullBatchBytes) + ExtraBatchBytes;

    // A full batch has more room for streams that add little to it, which would otherwise wait for a turn of each long
    // message. A stream with a backlog writes larger pieces, and so takes none of that room.
    private const int ExtraBatchBytes = 64 << 10;
    private const int ShortMessageBytes = 8 << 10;

    private readonly ConcurrentDictionary<int, TunnelStream> _streams = [];
    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _heartbeatCount;
    private int _silentIntervals; // Counted rather than timed, so that a pause of this process does not count.

    // Protected by Gate, like changes to _streams.
    private readonly List<TunnelStream> _waitingForRoom = [];
    private ArrayBufferWriter<byte> _batch = new();
    private TaskCompletionSource _batchReady = new();
    private long _batchNumber;
    private int _lastStreamId;
    private bool _isDraining;
    private bool _isClosed;

    // Owned by the receiving loop: the data frame that has arrived in part.
    private int _dataStreamId;
    private int _remainingDataBytes;

    /// <summary>The connection that carries the tunnel. Aborting it closes every stream.</summary>
    public TunnelLink Link => link;

    /// <summary>Whether <see cref="Open"/> can succeed.</summary>
    public bool IsOpen => !Volatile.Read(ref _isDraining) && !IsClosed;

    /// <summary>Whether the connection has ended. This is true before any stream ends for that reason.</summary>
    public bool IsClosed => Volatile.Read(ref _isClosed);

    /// <summary>How many heartbeats or echoes have arrived.</summary>
    public long HeartbeatCount => Volatile.Read(ref _heartbeatCount);

    /// <summary>The clock of the heartbeats.</summary>
    public TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>Protects the tunnel and its streams. No reader or writer is called while it is held.</summary>
    internal Lock Gate { get; } = new();

    /// <summary>Moves data until the connection ends or falls silent, and then closes every stream.</summary>
    /// <exception cref="InvalidDataException">The other side has violated the protocol.</exception>
    public Task RunAsync() =>
        Task.WhenAll(CloseAfterAsync(SendAsync()), CloseAfterAsync(ReceiveAsync()), CloseAfterAsync(WatchAsync()));

    /// <summary>Opens a stream. It can be written at once.</summary>
    /// <param name="account">Is charged for the stream's buffers, until the stream is disposed.</param>
    /// <exception cref="IOException">The tunnel is closed or draining.</exception>
    public TunnelStream Open(MemoryAccount? account = null)
    {
        lock (Gate)
        {
            if (!IsOpen)
            {
                throw new IOException("The connection has closed.");
            }

            do
            {
                _lastStreamId++; // It can wrap around.
            }
            while (_lastStreamId == HeartbeatStreamId || _streams.ContainsKey(_lastStreamId));

            Write(TunnelFrame.Open, _lastStreamId);
            return Add(_lastStreamId, account);
        }
    }

    /// <summary>Opens no more streams, and closes the tunnel with the last one.</summary>
    public void Drain()
    {
        lock (Gate)
        {
            _isDraining = true;
            Post(this);
        }
    }

    /// <summary>Queues work for the thread that reads the tunnel, or for the thread pool.</summary>
    internal void Post(IThreadPoolWorkItem work) => Poller.Schedule(link.Poller, work);

    /// <summary>Adds a frame to the next batch. The caller holds <see cref="Gate"/>.</summary>
    internal void Write(TunnelFrame kind, int streamId, int count = 0)
    {
        if (_batch.WrittenCount == 0)
        {
            Post(this);
        }

        var header = _batch.GetSpan(HeaderBytes);
        header[0] = (byte)kind;
        BinaryPrimitives.WriteInt32LittleEndian(header[1..], streamId);
        BinaryPrimitives.WriteInt32LittleEndian(header[(1 + sizeof(int))..], count);
        _batch.Advance(HeaderBytes);
    }

    /// <summary>Adds as much data as fits to the next batch. The caller holds <see cref="Gate"/>.</summary>
    /// <returns>The number of bytes added. If it is 0, the stream is notified when there is room.</returns>
    internal int WriteData(TunnelStream stream, ReadOnlySpan<byte> bytes)
    {
        var batchedBytes = stream.LastBatch.Number == _batchNumber ? stream.LastBatch.Bytes : 0;
        var isShort = batchedBytes + bytes.Length <= ShortMessageBytes;
        var maxBytes = isShort ? FullBatchBytes + ExtraBatchBytes : FullBatchBytes;
        var count = Math.Clamp(maxBytes - _batch.WrittenCount, 0, bytes.Length);
        if (count > 0)
        {
            Write(TunnelFrame.Data, stream.Id, count);
            _batch.Write(bytes[..count]);
            stream.LastBatch = (_batchNumber, batchedBytes + count);
        }
        else if (!stream.IsWaitingForRoom)
        {
            stream.IsWaitingForRoom = true;
            _waitingForRoom.Add(stream);
        }

        return count;
    }

    /// <summary>Forgets a stream that either side has closed. The caller holds <see cref="Gate"/>.</summary>
    internal void Remove(TunnelStream stream)
    {
        _streams.TryRemove(stream.Id, out _);
        if (stream.IsWaitingForRoom)
        {
            _waitingForRoom.Remove(stream);
        }

        if (_isDraining)
        {
            Post(this);
        }
    }

    // Runs after the poller's ready sockets, so the batch holds all that they have caused.
    void IThreadPoolWorkItem.Execute()
    {
        Volatile.Read(ref _batchReady).TrySetResult();
        if (Volatile.Read(ref _isDraining) && _streams.IsEmpty)
        {
            link.Abort();
        }
    }

    private async Task CloseAfterAsync(Task loop)
    {
        try
        {
            await loop;
        }
        catch (Exception e) when (e.IsConnectionFailure())
        {
            // The streams report the failure, by ending.
        }
        finally
        {
            lock (Gate)
            {
                _isClosed = true;
            }

            link.Abort();
            _closed.TrySetResult();
            Volatile.Read(ref _batchReady).TrySetResult();
            foreach (var stream in _streams.Values)
            {
                stream.OnClosed();
            }
        }
    }

    // Returns when the other side has been silent for too long.
    private async Task WatchAsync()
    {
        var maxSilentIntervals = TcpKeepAlive.SilenceTimeout / HeartbeatInterval;
        var sentCount = 0L;
        while (!IsClosed && Interlocked.Increment(ref _silentIntervals) <= maxSilentIntervals)
        {
            if (accept is null && sentCount == HeartbeatCount)
            {
                sentCount++;
                SendHeartbeat();
            }

            await _closed.Task.WaitAsync(HeartbeatInterval, Time)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private void SendHeartbeat()
    {
        lock (Gate)
        {
            Write(TunnelFrame.Acknowledge, HeartbeatStreamId, count: 1);
        }
    }

    private async Task SendAsync()
    {
        var batch = new ArrayBufferWriter<byte>();
        while (true)
        {
            await _batchReady.Task;
            TunnelStream[] waiting;
            lock (Gate)
            {
                if (_isClosed)
                {
                    return;
                }

                (batch, _batch) = (_batch, batch);
                _batchNumber++;
                _batchReady = new();
                waiting = [.. _waitingForRoom];
                _waitingForRoom.Clear();
                Array.ForEach(waiting, static stream => stream.IsWaitingForRoom = false);
            }

            // The streams take turns in the order in which they began to wait. A turn ends with the stream's credit.
            var sending = batch.WrittenCount > 0 ? link.SendAsync(batch.WrittenMemory) : ValueTask.CompletedTask;
            Array.ForEach(waiting, static stream => stream.Notify());
            await sending;
            batch.ResetWrittenCount();
        }
    }

    private async Task ReceiveAsync()
    {
        var buffer = new byte[ReceiveBufferBytes];
        var kept = 0;
        while (await link.ReceiveAsync(buffer.AsMemory(kept)) is > 0 and var count)
        {
            Volatile.Write(ref _silentIntervals, 0);
            var partialHeader = ReadFrames(buffer.AsSpan(0, kept + count));
            partialHeader.CopyTo(buffer);
            kept = partialHeader.Length;
            lock (Gate)
            {
                if (_batch.WrittenCount > MaxBatchBytes)
                {
                    throw new InvalidDataException("The other side of the tunnel does not read.");
                }
            }
        }
    }

    // Returns the bytes that remain.
    private ReadOnlySpan<byte> ReadFrames(ReadOnlySpan<byte> input)
    {
        while (input.Length >= (_remainingDataBytes > 0 ? 1 : HeaderBytes))
        {
            if (_remainingDataBytes > 0)
            {
                var data = input[..Math.Min(input.Length, _remainingDataBytes)];
                _remainingDataBytes -= data.Length;
                Find(_dataStreamId)?.OnData(data);
                input = input[data.Length..];
            }
            else
            {
                var streamId = BinaryPrimitives.ReadInt32LittleEndian(input[1..]);
                var count = BinaryPrimitives.ReadInt32LittleEndian(input[(1 + sizeof(int))..]);
                OnFrame((TunnelFrame)input[0], streamId, count);
                input = input[HeaderBytes..];
            }
        }

        return input;
    }

    private void OnFrame(TunnelFrame kind, int streamId, int count)
    {
        switch (kind)
        {
            case TunnelFrame.Open when accept is not null && Find(streamId) is null:
                accept(Add(streamId, account: null));
                break;
            case TunnelFrame.Data when count is > 0 and <= TunnelStream.WindowBytes:
                _dataStreamId = streamId;
                _remainingDataBytes = count;
                break;
            case TunnelFrame.Credit when count > 0:
                Find(streamId)?.OnCredit(count);
                break;
            case TunnelFrame.Acknowledge when streamId == HeartbeatStreamId:
                Interlocked.Increment(ref _heartbeatCount);
                if (accept is not null)
                {
                    SendHeartbeat();
                }

                break;
            case TunnelFrame.Acknowledge when count > 0:
                Find(streamId)?.OnAcknowledged(count);
                break;
            case TunnelFrame.End:
                Find(streamId)?.OnEnd();
                break;
            case TunnelFrame.Close:
                Find(streamId)?.OnClosed();
                break;
            default:
                throw new InvalidDataException($"Unexpected tunnel frame: {kind}, stream {streamId}, count {count}.");
        }
    }

    private TunnelStream? Find(int streamId) => _streams.TryGetValue(streamId, out var stream) ? stream : null;

    private TunnelStream Add(int streamId, MemoryAccount? account)
    {
        lock (Gate)
        {
            return _streams[streamId] = new TunnelStream(this, streamId, maxUnsentBytes, account, budget);
        }
    }
}
