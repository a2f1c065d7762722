using System.IO.Pipelines;
using System.Runtime.InteropServices;
using System.Threading.Tasks.Sources;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>A <see cref="PipeReader"/> that receives directly from a non-blocking socket.</summary>
/// <remarks>
/// It receives only while a read is pending or it is told to read ahead, and calls <c>recv</c> once per turn so that
/// the poller's other sockets are not starved. The pooled buffer is held only while it contains data, so an idle
/// connection has none.
/// </remarks>
/// <param name="account">Is charged for data that stays unconsumed; null if the other side is not a client.</param>
internal sealed class SocketReader(INonBlockingSocket socket, MemoryAccount? account)
    : PipeReader, IValueTaskSource<ReadResult>
{
    private const int BufferBytes = 16 << 10;
    private const int MinBufferBytes = 512;

    private static readonly TimeSpan RoomCheckInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private ManualResetValueTaskSourceCore<ReadResult> _pendingRead;
    private MemoryCharge _charge = new(account, MemoryUse.Input);
    private ReadAheadQueue? _ahead; // It precedes what the socket has. Null if it would be empty.
    private bool _isReadingAhead;
    private Task _roomCheck = Task.CompletedTask;
    private byte[]? _buffer;
    private int _start; // The unconsumed data is _buffer[_start.._end].
    private int _end;
    private ReadOnlySequence<byte> _lastResultBuffer; // The positions passed to AdvanceTo refer to it.
    private Exception? _error;
    private bool _isReadPending;
    private bool _hasUnexaminedData;
    private bool _isReadable; // The socket might have more data.
    private bool _hasBacklog; // The last receive filled its buffer.
    private bool _isCanceled;
    private bool _isHungUp;
    private bool _isCompleted;

    /// <summary>Is told how many bytes each call of <c>AdvanceTo</c> has consumed.</summary>
    public Action<long>? OnConsumed { get; set; }

    /// <summary>The most that one turn receives while the socket has a backlog.</summary>
    public int BacklogTurnBytes { get; set; } = BufferBytes;

    /// <summary>How many reads have completed after a wait, in which the thread has served other connections.</summary>
    public int TurnCount { get; private set; }

    // Whether a read can complete without receiving from the socket.
    private bool HasResult => _hasUnexaminedData || _isCanceled || _isCompleted;

    /// <summary>Handles the news that the socket may have data.</summary>
    public void OnReadable(bool isHungUp)
    {
        lock (_gate)
        {
            _isReadable = true;
            _isHungUp |= isHungUp;
        }

        TryCompleteRead();
    }

    /// <inheritdoc cref="ConnectionExtensions.ReadAhead"/>
    public void ReadAhead(bool isEnabled)
    {
        lock (_gate)
        {
            _isReadingAhead = isEnabled;
            if (isEnabled && _isReadable)
            {
                socket.ScheduleRead();
            }
        }
    }

    /// <summary>Completes the pending read if possible. Its continuation runs on the calling thread.</summary>
    public void TryCompleteRead()
    {
        ReadResult result;
        lock (_gate)
        {
            if (_isReadingAhead && !_isReadPending)
            {
                ReceiveAhead();
            }

            if (!_isReadPending || !(TryReceive() || HasResult))
            {
                return;
            }

            _isReadPending = false;
            TurnCount++;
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
            if (socket.CanContinueInline && HasResult)
            {
                return _error is null ? new(CreateResult()) : ValueTask.FromException<ReadResult>(_error);
            }

            _pendingRead.Reset();
            _isReadPending = true;
            if (HasResult || _isReadable || _ahead is not null)
            {
                socket.ScheduleRead(); // Runs on the connection's poller, after its other ready sockets.
            }
        }

        var read = new ValueTask<ReadResult>(this, _pendingRead.Version);
        return cancellationToken.CanBeCanceled ? WithCancellationAsync(read, cancellationToken) : read;
    }

    public override bool TryRead(out ReadResult result)
    {
        lock (_gate)
        {
            var succeeded = HasResult && _error is null;
            result = succeeded ? CreateResult() : default;
            return succeeded;
        }
    }

    public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        var first = _lastResultBuffer.GetOffset(_lastResultBuffer.Start);
        var consumedBytes = _lastResultBuffer.GetOffset(consumed) - first;
        _start += (int)consumedBytes;
        _hasUnexaminedData = _lastResultBuffer.GetOffset(examined) - first < _lastResultBuffer.Length;
        _lastResultBuffer = default;
        if (_start == _end)
        {
            ReturnBuffer();
        }

        UpdateCharge();
        OnConsumed?.Invoke(consumedBytes);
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
            // A poller thread that cancels a read has a reply to send, and writes it without a thread switch.
            TryCompleteRead();
        }
    }

    public override void Complete(Exception? exception = null)
    {
        lock (_gate)
        {
            _isCompleted = true;
        }
    }

    /// <summary>Releases the buffer before the socket is disposed. A pending read sees the end of the stream.</summary>
    public void Close()
    {
        lock (_gate)
        {
            _isCompleted = true;
            _ahead = null;
            ReturnBuffer();
            UpdateCharge();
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

    private async ValueTask<ReadResult> WithCancellationAsync(
        ValueTask<ReadResult> read, CancellationToken cancellationToken)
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

    // Returns whether data, the end of the stream or an error was received.
    private bool TryReceive()
    {
        if ((!_isReadable && _ahead is null) || _isCompleted)
        {
            return false;
        }

        EnsureCapacity();
        if (_ahead is { } ahead)
        {
            _end += ahead.Take(_buffer.AsSpan(_end));
            _ahead = ahead.IsEmpty ? null : ahead;
            _hasUnexaminedData = true;
            return true;
        }

        var count = socket.Receive(_buffer.AsSpan(_end));
        if (count > 0)
        {
            _end += count;
            account?.TransferredBytes += count;
            _hasUnexaminedData = true;

            // If the buffer was not filled, the socket is drained and new data raises a new event. A hang-up does not.
            _hasBacklog = _end == _buffer!.Length;
            _isReadable = _isHungUp || _hasBacklog;
            return true;
        }

        var error = -count;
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
        if (error != 0)
        {
            _error = new ConnectionResetException($"The connection failed: {Marshal.GetPInvokeErrorMessage(error)}.");
        }

        return true;
    }

    // The end of the stream is left for the next read, which finds it again.
    private void ReceiveAhead()
    {
        if (!_isReadable || _isCompleted)
        {
            return;
        }

        if (_ahead is { HasRoom: false })
        {
            // A socket whose buffer is full raises no further event.
            if (_roomCheck.IsCompleted)
            {
                _roomCheck = Task.Delay(RoomCheckInterval);
                _roomCheck.GetAwaiter().UnsafeOnCompleted(socket.ScheduleRead);
            }

            return;
        }

        Span<byte> chunk = stackalloc byte[BufferBytes];
        var count = socket.Receive(chunk);
        if (count > 0)
        {
            _ahead ??= new ReadAheadQueue(account!);
            _ahead.Add(chunk[..count]);
            account!.TransferredBytes += count;
            socket.ScheduleRead();
        }
    }

    private void EnsureCapacity()
    {
        var unread = _end - _start;
        if (_buffer is null)
        {
            // A blocked command keeps its buffer, so thousands of clients that block must not each get a large one.
            var neededBytes = _ahead is null ? Math.Max(socket.MaxAvailableBytes + 1L, MinBufferBytes) : long.MaxValue;
            _buffer = BufferPool.Rent((int)Math.Min(neededBytes, _hasBacklog ? BacklogTurnBytes : BufferBytes));
        }
        else if (_end == _buffer.Length)
        {
            var larger = BufferPool.Rent(Math.Max(BufferBytes, 2 * unread));
            _buffer.AsSpan(_start, unread).CopyTo(larger);
            ReturnBuffer();
            _buffer = larger;
            _end = unread;
            UpdateCharge();
        }
    }

    private void UpdateCharge() => _charge.Set(_buffer?.Length ?? 0);

    private void ReturnBuffer()
    {
        if (_buffer is { } buffer)
        {
            _buffer = null;
            _start = 0;
            _end = 0;
            BufferPool.Return(buffer);
        }
    }
}
