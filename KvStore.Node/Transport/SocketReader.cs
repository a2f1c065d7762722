using System.IO.Pipelines;
using System.Runtime.InteropServices;
using System.Threading.Tasks.Sources;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Transport;

/// <summary>
/// Reads a socket when somebody wants to read, into memory that the connection has only while there is something in it.
/// It reads once and then lets the thread's other sockets have their turn.
/// </summary>
internal sealed class SocketReader(SocketConnection socket) : PipeReader, IValueTaskSource<ReadResult>
{
    private const int BufferBytes = 16 << 10;

    private readonly Lock _gate = new();
    private ManualResetValueTaskSourceCore<ReadResult> _pendingRead;
    private byte[]? _buffer;
    private int _start; // Of what is not consumed.
    private int _end;
    private ReadOnlySequence<byte> _lastResultBuffer; // What the reader has seen last.
    private Exception? _error;
    private bool _isReadPending;
    private bool _hasUnexaminedData; // Something that the reader has not examined.
    private bool _isReadable; // There may be more in the socket.
    private bool _isCanceled;
    private bool _isHungUp;
    private bool _isCompleted;
    private bool _isClosed;

    /// <summary>An event has come for the socket.</summary>
    public void OnReadable(bool isHungUp)
    {
        lock (_gate)
        {
            _isReadable = true;
            _isHungUp = _isHungUp || isHungUp;
        }

        TryCompleteRead();
    }

    /// <summary>Reads if somebody waits for it, who then goes on in this thread.</summary>
    public void TryCompleteRead()
    {
        ReadResult result;
        lock (_gate)
        {
            if (!_isReadPending || !(TryReceive() || _hasUnexaminedData || _isCanceled || _isCompleted))
            {
                return;
            }

            _isReadPending = false;
            result = CreateResult();
        }

        if (_error is null)
        {
            _pendingRead.SetResult(result);
        }
        else
        {
            _pendingRead.SetException(_error);
        }
    }

    public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        cancellationToken.ThrowIfCancellationRequested();
        lock (_gate)
        {
            if (socket.CanContinueInline && (_isCanceled || _hasUnexaminedData || _isCompleted))
            {
                return _error is null ? new(CreateResult()) : ValueTask.FromException<ReadResult>(_error);
            }

            _pendingRead.Reset();
            _isReadPending = true;
            if (_isCanceled || _hasUnexaminedData || _isCompleted || _isReadable)
            {
                socket.ScheduleRead(); // After this thread's other sockets, or on another thread.
            }
        }

        return cancellationToken.CanBeCanceled
            ? ReadAsync(new(this, _pendingRead.Version), cancellationToken)
            : new(this, _pendingRead.Version);
    }

    public override bool TryRead(out ReadResult result)
    {
        lock (_gate)
        {
            var isThere = _hasUnexaminedData || _isCanceled || _isCompleted;
            result = isThere && _error is null ? CreateResult() : default;
            return isThere && _error is null;
        }
    }

    public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        var first = _lastResultBuffer.GetOffset(_lastResultBuffer.Start);
        _start += (int)(_lastResultBuffer.GetOffset(consumed) - first);
        _hasUnexaminedData = _lastResultBuffer.GetOffset(examined) - first < _lastResultBuffer.Length;
        _lastResultBuffer = default;
        if (_start == _end)
        {
            ReturnBuffer();
        }
    }

    public override void CancelPendingRead()
    {
        lock (_gate)
        {
            _isCanceled = true;
            if (!_isReadPending)
            {
                return;
            }
        }

        if (Poller.Current is null)
        {
            socket.ScheduleRead();
        }
        else
        {
            TryCompleteRead(); // Whoever answers in a thread that waits for sockets goes on there, for one short reply.
        }
    }

    public override void Complete(Exception? exception = null)
    {
        lock (_gate)
        {
            _isCompleted = true;
        }
    }

    /// <summary>The socket is about to go. Whoever still waits for it hears that nothing more comes.</summary>
    public void Close()
    {
        lock (_gate)
        {
            _isClosed = true;
            _isCompleted = true;
            ReturnBuffer();
            if (_isReadPending)
            {
                socket.ScheduleRead();
            }
        }
    }

    ReadResult IValueTaskSource<ReadResult>.GetResult(short token) => _pendingRead.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource<ReadResult>.GetStatus(short token) => _pendingRead.GetStatus(token);

    void IValueTaskSource<ReadResult>.OnCompleted(
        Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _pendingRead.OnCompleted(continuation, state, token, flags);

    private async ValueTask<ReadResult> ReadAsync(ValueTask<ReadResult> read, CancellationToken cancellationToken)
    {
        await using var cancel =
            cancellationToken.UnsafeRegister(static reader => ((SocketReader)reader!).CancelPendingRead(), this);
        var result = await read;
        cancellationToken.ThrowIfCancellationRequested();
        return result;
    }

    private ReadResult CreateResult()
    {
        _lastResultBuffer = _buffer is null ? ReadOnlySequence<byte>.Empty : new(_buffer, _start, _end - _start);
        var result = new ReadResult(_lastResultBuffer, _isCanceled, _isCompleted);
        _isCanceled = false;
        return result;
    }

    // Whether something came, or the end of it.
    private bool TryReceive()
    {
        if (!_isReadable || _isCompleted || _isClosed)
        {
            return false;
        }

        EnsureBufferSpace();
        var count = Linux.Receive(socket.FileDescriptor, _buffer.AsSpan(_end));
        if (count > 0)
        {
            _end = _end + count;
            _hasUnexaminedData = true;
            // If it had more room, the socket was empty: the next will be told.
            _isReadable = _isHungUp || _end == _buffer!.Length;
            return true;
        }

        var error = count < 0 ? Marshal.GetLastPInvokeError() : 0;
        _isReadable = error == Linux.Interrupted;
        if (_start == _end)
        {
            ReturnBuffer();
        }

        if (error is Linux.WouldBlock or Linux.Interrupted)
        {
            return false;
        }

        _isCompleted = true;
        _error = error == 0
            ? null
            : new ConnectionResetException($"The connection has broken: {Marshal.GetPInvokeErrorMessage(error)}.");
        return true;
    }

    private void EnsureBufferSpace()
    {
        var unread = _end - _start;
        if (_buffer is null)
        {
            _buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
        }
        else if (_end == _buffer.Length)
        {
            var larger = ArrayPool<byte>.Shared.Rent(Math.Max(BufferBytes, 2 * unread));
            _buffer.AsSpan(_start, unread).CopyTo(larger);
            ReturnBuffer();
            _buffer = larger;
            _end = unread;
        }
    }

    private void ReturnBuffer()
    {
        if (_buffer is { } buffer)
        {
            _buffer = null;
            _start = 0;
            _end = 0;
            ArrayPool<byte>.Shared.Return(buffer);
        }
    }
}
