using System.IO.Pipelines;
using System.Threading.Tasks.Sources;
using KvStore.Resp;

namespace KvStore.Transport;

/// <summary>
/// A <see cref="PipeWriter"/> that sends to a non-blocking socket on the thread that writes. Data that the kernel does
/// not accept immediately is queued, and sent when the socket becomes writable.
/// </summary>
/// <param name="maxUnsentBytes">The initial <see cref="MaxUnsentBytes"/>.</param>
/// <param name="account">Is charged for the queue; null if the other side is not a client.</param>
internal sealed class SocketWriter(INonBlockingSocket socket, int maxUnsentBytes, MemoryAccount? account)
    : PipeWriter, IValueTaskSource<FlushResult>, ISharingWriter
{
    private const int BufferBytes = 4 << 10;
    private const int LargeBufferBytes = 64 << 10;
    private const int SegmentOverheadBytes = 64;

    private readonly Lock _gate = new();
    private readonly Queue<Segment> _unsent = new(); // This data precedes the data in _buffer.
    private readonly TaskCompletionSource _drained = new(TaskCreationOptions.RunContinuationsAsynchronously);

    // Owned by the writing thread.
    private byte[]? _buffer;
    private int _written;
    private long _newBytes; // Written since the last send.

    // Protected by _gate, like _unsent.
    private ManualResetValueTaskSourceCore<FlushResult> _pendingSend;
    private MemoryCharge _charge = new(account, MemoryUse.Output);
    private long _heldBytes; // The memory of the queue, which can be far more than the data in it.
    private long _unsentBytes;
    private long _sentBytes;
    private int _firstSegmentOffset;
    private bool _isSendPending;
    private bool _isCanceled;
    private bool _isComplete;
    private bool _isBroken;

    /// <summary>Completes when the writer is complete and all data is sent, or when the connection fails.</summary>
    public Task Drained => _drained.Task;

    /// <summary>The number of queued bytes above which a send waits, until half of that is left.</summary>
    /// <remarks>Only the writing thread may set it, between sends.</remarks>
    public int MaxUnsentBytes { get; set; } = maxUnsentBytes;

    /// <summary>The number of bytes sent since the connection was opened. Thread-safe.</summary>
    public long SentBytes => Volatile.Read(ref _sentBytes);

    /// <summary>Whether flushed data is waiting for the socket.</summary>
    public bool HasUnsent => Volatile.Read(ref _unsentBytes) > 0;

    public override bool CanGetUnflushedBytes => true;

    public override long UnflushedBytes => _newBytes;

    public override Memory<byte> GetMemory(int sizeHint = 0) => Reserve(sizeHint).AsMemory(_written);

    public override Span<byte> GetSpan(int sizeHint = 0) => Reserve(sizeHint).AsSpan(_written);

    public override void Advance(int bytes)
    {
        _written += bytes;
        _newBytes += bytes;
    }

    public void WriteShared(ReadOnlyMemory<byte> bytes)
    {
        lock (_gate)
        {
            EnqueueBuffer();
            var shared = account is null ? null : SharedBuffer.Find(bytes);
            shared?.Charge.Retain(account!, MemoryUse.Output);
            Enqueue(new Segment(bytes, PooledArray: null, shared));
            _newBytes += bytes.Length;
        }
    }

    public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
    {
        lock (_gate)
        {
            SendWritten();
            if (_unsentBytes <= MaxUnsentBytes || _isCanceled)
            {
                return new(CreateResult());
            }

            _pendingSend.Reset();
            _isSendPending = true;
            return new(this, _pendingSend.Version);
        }
    }

    /// <summary>Sends queued data, if the socket has become writable. Thread-safe.</summary>
    public void OnWritable()
    {
        FlushResult result;
        lock (_gate)
        {
            if (_unsentBytes > 0)
            {
                Send();
            }

            if (!_isSendPending || _unsentBytes > MaxUnsentBytes / 2)
            {
                return;
            }

            _isSendPending = false;
            result = CreateResult();
        }

        _pendingSend.SetResult(result);
    }

    /// <summary>
    /// Discards unsent data and stops sending. A pending send completes with the epoll event that the socket's
    /// shutdown raises.
    /// </summary>
    public void Abort()
    {
        lock (_gate)
        {
            MarkBroken();
        }
    }

    public override void CancelPendingFlush()
    {
        lock (_gate)
        {
            _isCanceled = true;
            if (!_isSendPending)
            {
                return;
            }

            _isSendPending = false;
        }

        _pendingSend.SetResult(CreateResult());
    }

    public override void Complete(Exception? exception = null)
    {
        lock (_gate)
        {
            if (!_isComplete)
            {
                _isComplete = true;
                SendWritten();
            }
        }
    }

    FlushResult IValueTaskSource<FlushResult>.GetResult(short token) => _pendingSend.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource<FlushResult>.GetStatus(short token) => _pendingSend.GetStatus(token);

    void IValueTaskSource<FlushResult>.OnCompleted(
        Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _pendingSend.OnCompleted(continuation, state, token, flags);

    // Returns the current buffer, after making sure that it has room for that many bytes, and for at least one.
    private byte[] Reserve(int bytes)
    {
        if (_buffer is null)
        {
            _buffer = BufferPool.Rent(Math.Max(bytes, BufferBytes));
        }
        else if (_buffer.Length - _written < Math.Max(1, bytes))
        {
            _buffer = ReplaceBuffer(_buffer, bytes);
        }

        return _buffer;
    }

    // Each queued buffer costs a system call and a packet, so a small one is copied into its successor instead.
    private byte[] ReplaceBuffer(byte[] full, int bytes)
    {
        if (full.Length < LargeBufferBytes)
        {
            var larger = BufferPool.Rent(Math.Max(_written + bytes, LargeBufferBytes));
            full.AsSpan(0, _written).CopyTo(larger);
            BufferPool.Return(full);
            return larger;
        }

        lock (_gate)
        {
            EnqueueBuffer();
        }

        return BufferPool.Rent(Math.Max(bytes, LargeBufferBytes));
    }

    private FlushResult CreateResult()
    {
        var result = new FlushResult(_isCanceled, _isBroken);
        _isCanceled = false;
        return result;
    }

    private void SendWritten()
    {
        _newBytes = 0;
        EnqueueBuffer();
        Send();
        if (_isBroken)
        {
            MarkBroken(); // Discards data that was written after the failure, because no event would drain it.
        }
    }

    // Moves the current buffer from the writing thread's ownership to the send queue.
    private void EnqueueBuffer()
    {
        if (_buffer is { } buffer)
        {
            _buffer = null;

            // A client that does not read would otherwise hold a whole buffer for each short message.
            if (_unsent.Count > 0 && _written < BufferBytes / 2)
            {
                Enqueue(new Segment(buffer.AsSpan(0, _written).ToArray(), PooledArray: null, Shared: null));
                BufferPool.Return(buffer);
            }
            else
            {
                Enqueue(new Segment(buffer.AsMemory(0, _written), buffer, Shared: null));
            }

            _written = 0;
        }
    }

    private void Enqueue(in Segment segment)
    {
        _unsent.Enqueue(segment);
        _unsentBytes += segment.Bytes.Length;
        _heldBytes += segment.HeldBytes;
    }

    private void ReleaseFirst()
    {
        var segment = _unsent.Dequeue();
        _heldBytes -= segment.HeldBytes;
        segment.Shared?.Charge.Release(account!, MemoryUse.Output);
        if (segment.PooledArray is { } array)
        {
            BufferPool.Return(array);
        }
    }

    private void Send()
    {
        while (!_isBroken && _unsent.TryPeek(out var first))
        {
            var remaining = first.Bytes.Span[_firstSegmentOffset..];
            var count = remaining.IsEmpty ? 0 : socket.Send(remaining);
            _sentBytes += Math.Max(count, 0);
            account?.TransferredBytes += Math.Max(count, 0);
            if (count < 0)
            {
                var error = -count;
                if (error == Linux.WouldBlock)
                {
                    break;
                }

                if (error != Linux.Interrupted)
                {
                    MarkBroken();
                }
            }
            else if (count == remaining.Length)
            {
                ReleaseFirst();
                _firstSegmentOffset = 0;
                _unsentBytes -= count;
            }
            else
            {
                _firstSegmentOffset += count;
                _unsentBytes -= count;
            }
        }

        _charge.Set(_heldBytes);
        if (_isComplete && _unsent.Count == 0)
        {
            _drained.TrySetResult();
        }
    }

    private void MarkBroken()
    {
        _isBroken = true;
        _unsentBytes = 0;
        while (_unsent.Count > 0)
        {
            ReleaseFirst();
        }

        _charge.Set(0);
        _drained.TrySetResult();
    }

    private readonly record struct Segment(ReadOnlyMemory<byte> Bytes, byte[]? PooledArray, SharedBuffer? Shared)
    {
        public int HeldBytes => SegmentOverheadBytes + (Shared is null ? PooledArray?.Length ?? Bytes.Length : 0);
    }
}
