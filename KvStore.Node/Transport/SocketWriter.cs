using System.IO.Pipelines;
using System.Runtime.InteropServices;
using System.Threading.Tasks.Sources;

namespace KvStore.Node.Transport;

/// <summary>
/// Writes to a socket in the thread that flushes. What the system does not take at once waits, and leaves when it has
/// room; a flush waits only while that is too much.
/// </summary>
/// <param name="maxUnsentBytes">How much may wait.</param>
internal sealed class SocketWriter(SocketConnection socket, int maxUnsentBytes)
    : PipeWriter, IValueTaskSource<FlushResult>
{
    private const int BufferBytes = 4 << 10;
    private const int LargeBufferBytes = 64 << 10;

    private readonly Lock _gate = new();
    private readonly Queue<ArraySegment<byte>> _unsent = new(); // Written before what is in the buffer.
    private readonly TaskCompletionSource _drained = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private ManualResetValueTaskSourceCore<FlushResult> _pendingFlush;
    private byte[]? _buffer; // Of who writes; all else is under the lock.
    private int _written;
    private long _unflushed;
    private long _unsentBytes;
    private int _firstSegmentOffset;
    private bool _isFlushPending;
    private bool _isCanceled;
    private bool _isComplete;
    private bool _isBroken;

    /// <summary>Ends when everything is sent that was written before the end, or the connection has broken.</summary>
    public Task Drained => _drained.Task;

    public override bool CanGetUnflushedBytes => true;

    public override long UnflushedBytes => _unflushed;

    public override Memory<byte> GetMemory(int sizeHint = 0)
    {
        if (_buffer is null || _buffer.Length - _written < Math.Max(1, sizeHint))
        {
            var bytes = Math.Max(sizeHint, _buffer is null ? BufferBytes : LargeBufferBytes);
            lock (_gate)
            {
                EnqueueBuffer();
            }

            _buffer = ArrayPool<byte>.Shared.Rent(bytes);
        }

        return _buffer.AsMemory(_written);
    }

    public override Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    public override void Advance(int bytes)
    {
        _written += bytes;
        _unflushed += bytes;
    }

    public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
    {
        lock (_gate)
        {
            Flush();
            if (_unsentBytes <= maxUnsentBytes || _isCanceled)
            {
                return new(CreateResult());
            }

            _pendingFlush.Reset();
            _isFlushPending = true;
            return new(this, _pendingFlush.Version);
        }
    }

    /// <summary>The system has room again: on the connection's own thread.</summary>
    public void OnWritable()
    {
        FlushResult result;
        lock (_gate)
        {
            if (_unsentBytes > 0)
            {
                Send();
            }

            if (!_isFlushPending || _unsentBytes > maxUnsentBytes / 2)
            {
                return;
            }

            _isFlushPending = false;
            result = CreateResult();
        }

        _pendingFlush.SetResult(result);
    }

    /// <summary>Nothing more can be sent. Whoever waits hears of it by the event that follows.</summary>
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
            if (!_isFlushPending)
            {
                return;
            }

            _isFlushPending = false;
        }

        _pendingFlush.SetResult(CreateResult());
    }

    public override void Complete(Exception? exception = null)
    {
        lock (_gate)
        {
            if (!_isComplete)
            {
                _isComplete = true;
                Flush();
            }
        }
    }

    FlushResult IValueTaskSource<FlushResult>.GetResult(short token) => _pendingFlush.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource<FlushResult>.GetStatus(short token) => _pendingFlush.GetStatus(token);

    void IValueTaskSource<FlushResult>.OnCompleted(
        Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _pendingFlush.OnCompleted(continuation, state, token, flags);

    private FlushResult CreateResult()
    {
        var result = new FlushResult(_isCanceled, _isBroken);
        _isCanceled = false;
        return result;
    }

    private void Flush()
    {
        _unflushed = 0;
        EnqueueBuffer();
        Send();
        if (_isBroken)
        {
            MarkBroken(); // What some write all the same: no event would come for it.
        }
    }

    // From here on what is written is not of who writes.
    private void EnqueueBuffer()
    {
        if (_buffer is { } buffer)
        {
            _buffer = null;
            _unsentBytes = _unsentBytes + _written;
            _unsent.Enqueue(new(buffer, 0, _written));
            _written = 0;
        }
    }

    private void Send()
    {
        while (!_isBroken && _unsent.TryPeek(out var first))
        {
            var left = first.AsSpan(_firstSegmentOffset);
            var count = left.IsEmpty ? 0 : Linux.Send(socket.FileDescriptor, left);
            if (count < 0)
            {
                var error = Marshal.GetLastPInvokeError();
                if (error == Linux.WouldBlock)
                {
                    return;
                }

                if (error != Linux.Interrupted)
                {
                    MarkBroken();
                }
            }
            else if (count == left.Length)
            {
                ArrayPool<byte>.Shared.Return(_unsent.Dequeue().Array!);
                _firstSegmentOffset = 0;
                _unsentBytes = _unsentBytes - count;
            }
            else
            {
                _firstSegmentOffset = _firstSegmentOffset + count;
                _unsentBytes = _unsentBytes - count;
            }
        }

        if (_isComplete)
        {
            _drained.TrySetResult();
        }
    }

    private void MarkBroken()
    {
        _isBroken = true;
        _unsentBytes = 0;
        while (_unsent.TryDequeue(out var chunk))
        {
            ArrayPool<byte>.Shared.Return(chunk.Array!);
        }

        _drained.TrySetResult();
    }
}
