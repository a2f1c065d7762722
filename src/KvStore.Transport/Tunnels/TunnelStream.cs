using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>
/// One connection within a <see cref="Tunnel"/>. It stands in for the kernel's socket beneath the usual reader and
/// writer, so it has their threading, buffering and backpressure.
/// </summary>
[SuppressMessage("Naming", "CA1711", Justification = "A multiplexed connection is called a stream, as in HTTP/2.")]
public sealed class TunnelStream : DefaultConnectionContext, IDuplexPipe, INonBlockingSocket, IThreadPoolWorkItem
{
    /// <summary>The credit that each side starts with, and so the most that the receiver holds unread.</summary>
    internal const int WindowBytes = 256 << 10;

    private readonly Tunnel _tunnel;
    private readonly MemoryAccount? _ownAccount;
    private readonly SocketReader _input;
    private readonly SocketWriter _output;
    private readonly CancellationTokenSource _hungUp = new();
    private long _acknowledged;

    // Protected by the tunnel's gate.
    private MemoryCharge _charge;
    private byte[] _received = [];
    private int _start; // The unread data is _received[_start.._end].
    private int _end;
    private int _uncreditedBytes; // Read, but not yet returned to the other side as credit.
    private int _credit = WindowBytes;
    private bool _isClosed;
    private volatile bool _isDisposing; // No more data is read.
    private volatile bool _isHungUp; // No more data arrives.

    /// <param name="account">The account of the client for which this side has opened the stream.</param>
    /// <param name="budget">Gives the stream an account of its own, if it has no other.</param>
    internal TunnelStream(Tunnel tunnel, int id, int maxUnsentBytes, MemoryAccount? account, MemoryBudget? budget)
    {
        _tunnel = tunnel;
        _ownAccount = account is null ? budget?.Open(this) : null;
        account ??= _ownAccount;
        _input = new SocketReader(this, account);
        _output = new SocketWriter(this, maxUnsentBytes, account);
        _charge = new MemoryCharge(account, MemoryUse.Input);
        Id = id;
        LocalEndPoint = tunnel.Link.LocalEndPoint;
        RemoteEndPoint = tunnel.Link.RemoteEndPoint;
        ConnectionClosed = _hungUp.Token;
        Transport = this;
    }

    internal int Id { get; }

    /// <summary>What the other side sends. Reading it gives that side credit for more.</summary>
    public PipeReader Input => _input;

    /// <summary>What is sent to the other side, as far as its credit allows.</summary>
    public PipeWriter Output => _output;

    /// <inheritdoc cref="SocketWriter.SentBytes"/>
    public long SentBytes => _output.SentBytes;

    /// <summary>The sum of what the other side has passed to <see cref="Acknowledge"/>.</summary>
    public long Acknowledged => Volatile.Read(ref _acknowledged);

    /// <summary>Called when <see cref="Acknowledged"/> has grown, on the tunnel's thread. It must not block.</summary>
    public Action? AcknowledgedChanged { get; set; }

    /// <summary>The tunnel that carries the stream.</summary>
    public Tunnel Tunnel => _tunnel;

    /// <summary>Whether nothing more can be sent, because either side has closed the stream or the tunnel.</summary>
    public bool IsClosed => Volatile.Read(ref _isClosed);

    /// <summary>Whether the stream is in line for the tunnel's next batch. Only the tunnel uses it.</summary>
    internal bool IsWaitingForRoom { get; set; }

    /// <summary>The last batch that has data of this stream, and how much. Only the tunnel uses it.</summary>
    internal (long Number, int Bytes) LastBatch { get; set; }

    bool INonBlockingSocket.CanContinueInline =>
        Poller.Current is not { } current || current == _tunnel.Link.Poller;

    // It is read without the lock, and so can be off. The reader then needs another turn, or has room to spare.
    int INonBlockingSocket.MaxAvailableBytes => Math.Max(_end - _start, 0);

    void INonBlockingSocket.Post(IThreadPoolWorkItem work) => _tunnel.Post(work);

    void INonBlockingSocket.ScheduleRead() => _tunnel.Post(this);

    int INonBlockingSocket.Receive(Span<byte> buffer)
    {
        lock (_tunnel.Gate)
        {
            if (_start == _end)
            {
                return _isHungUp ? 0 : -Linux.WouldBlock;
            }

            var count = Math.Min(buffer.Length, _end - _start);
            _received.AsSpan(_start, count).CopyTo(buffer);
            _start += count;
            if (_start == _end)
            {
                ReplaceBuffer([]);
            }

            _uncreditedBytes += count;
            if (_uncreditedBytes >= WindowBytes / 4 && !_isHungUp)
            {
                _tunnel.Write(TunnelFrame.Credit, Id, _uncreditedBytes);
                _uncreditedBytes = 0;
            }

            return count;
        }
    }

    int INonBlockingSocket.Send(ReadOnlySpan<byte> bytes)
    {
        lock (_tunnel.Gate)
        {
            if (_isClosed)
            {
                return -Linux.BrokenPipe;
            }

            var count = _credit == 0 ? 0 : _tunnel.WriteData(this, bytes[..Math.Min(bytes.Length, _credit)]);
            _credit -= count;
            return count > 0 ? count : -Linux.WouldBlock;
        }
    }

    /// <summary>
    /// Raises the other side's <see cref="Acknowledged"/>, before any data that is flushed later arrives there. What
    /// it counts is up to the protocol on the stream.
    /// </summary>
    /// <param name="count">A positive number.</param>
    public void Acknowledge(int count) => WriteUnlessClosed(TunnelFrame.Acknowledge, count);

    /// <summary>Sends the end of the stream after all written data. The input stays open.</summary>
    public async Task ShutdownSendAsync()
    {
        _output.Complete();
        await _output.Drained;
        WriteUnlessClosed(TunnelFrame.End);
    }

    /// <summary>Closes the stream and discards unsent data. Pending reads and sends complete later.</summary>
    public override void Abort(ConnectionAbortedException abortReason)
    {
        lock (_tunnel.Gate)
        {
            if (!TryClose())
            {
                return;
            }

            _tunnel.Write(TunnelFrame.Close, Id);
        }

        _tunnel.Post(this);
    }

    /// <summary>Closes the stream after all written data has been sent.</summary>
    public override async ValueTask DisposeAsync()
    {
        _isDisposing = true;
        _input.Complete();
        _output.Complete();
        await _output.Drained;
        Abort();
        _input.Close();
        lock (_tunnel.Gate)
        {
            _start = _end;
            ReplaceBuffer([]);
        }

        _ownAccount?.Dispose();
        await base.DisposeAsync();
    }

    /// <exception cref="InvalidDataException">The other side had ended the stream, or had no credit.</exception>
    internal void OnData(ReadOnlySpan<byte> data)
    {
        lock (_tunnel.Gate)
        {
            if (_isDisposing)
            {
                return;
            }

            if (_isHungUp && !_isClosed)
            {
                throw new InvalidDataException($"Tunnel stream {Id} has received data after its end.");
            }

            var unreadBytes = _end - _start + data.Length;
            if (unreadBytes + _uncreditedBytes > WindowBytes)
            {
                throw new InvalidDataException($"Tunnel stream {Id} has received more data than it gave credit for.");
            }

            if (_end + data.Length > _received.Length)
            {
                ReplaceBuffer(BufferPool.Rent(unreadBytes));
            }

            data.CopyTo(_received.AsSpan(_end));
            _end += data.Length;
        }

        Notify();
    }

    /// <exception cref="InvalidDataException">The other side has returned more credit than was used.</exception>
    internal void OnCredit(int bytes)
    {
        lock (_tunnel.Gate)
        {
            if (bytes > WindowBytes - _credit)
            {
                throw new InvalidDataException($"Tunnel stream {Id} has received credit for data that it never sent.");
            }

            _credit += bytes;
        }

        Notify();
    }

    internal void OnAcknowledged(int count)
    {
        Interlocked.Add(ref _acknowledged, count);
        AcknowledgedChanged?.Invoke();
    }

    /// <summary>Handles the end of the other side's data.</summary>
    internal void OnEnd()
    {
        lock (_tunnel.Gate)
        {
            HangUp();
        }

        Notify();
    }

    /// <summary>Handles the other side's close, or the end of the tunnel.</summary>
    internal void OnClosed()
    {
        lock (_tunnel.Gate)
        {
            TryClose();
        }

        Notify();
    }

    /// <summary>
    /// Continues the pending read and send. That happens inline only on the poller's thread, where code never blocks.
    /// On the thread pool it may, which would hold up the tunnel's other streams.
    /// </summary>
    internal void Notify()
    {
        if (Poller.Current is { } current && current == _tunnel.Link.Poller)
        {
            ((IThreadPoolWorkItem)this).Execute();
        }
        else
        {
            _tunnel.Post(this);
        }
    }

    void IThreadPoolWorkItem.Execute()
    {
        _output.OnWritable();
        _input.OnReadable(_isHungUp);
    }

    private void WriteUnlessClosed(TunnelFrame kind, int count = 0)
    {
        lock (_tunnel.Gate)
        {
            if (!_isClosed)
            {
                _tunnel.Write(kind, Id, count);
            }
        }
    }

    private bool TryClose()
    {
        if (_isClosed)
        {
            return false;
        }

        _isClosed = true;
        _tunnel.Remove(this);
        HangUp();
        return true;
    }

    private void HangUp()
    {
        if (!_isHungUp)
        {
            _isHungUp = true;
            ThreadPool.UnsafeQueueUserWorkItem(static hungUp => hungUp.Cancel(), _hungUp, preferLocal: false);
        }
    }

    private void ReplaceBuffer(byte[] buffer)
    {
        _received.AsSpan(_start.._end).CopyTo(buffer);
        BufferPool.Return(_received);
        _received = buffer;
        _charge.Set(buffer.Length);
        _end -= _start;
        _start = 0;
    }
}
