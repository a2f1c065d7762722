using System.IO.Pipelines;
using System.Net.Security;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>
/// A client's connection over TLS, over the runtime's sockets, or both. It stands in for the kernel's socket
/// beneath the usual reader and writer, so it has their buffering, backpressure and accounting of memory.
/// </summary>
/// <remarks>
/// Input is read one chunk ahead. A Redis connection cancels its pending read whenever it has a reply to send, which
/// would cost an exception on an <see cref="SslStream"/>.
/// </remarks>
internal sealed class LayeredConnection : DefaultConnectionContext, IDuplexPipe, INonBlockingSocket, IThreadPoolWorkItem
{
    private const int RecordBytes = 16 << 10; // The most that one TLS record holds.

    private static readonly byte[] PlaintextError =
        [.. "-ERR This port requires TLS: connect with rediss://, or redis-cli --tls.\r\n"u8];

    private readonly Lock _gate = new();
    private readonly ConnectionContext _inner;
    private readonly Stream _stream;
    private readonly MemoryAccount _account;
    private readonly SocketReader _input;
    private readonly SocketWriter _output;
    private readonly Task _receiving;
    private Task _sending; // At first, the handshake. It never fails.
    private volatile int _chunkBytes = RecordBytes;
    private volatile bool _isBroken;
    private volatile bool _isHungUp;

    // Protected by _gate.
    private ReadOnlyMemory<byte> _unread;
    private TaskCompletionSource? _chunkRead;
    private bool _isDisposed;

    /// <summary>Takes ownership of a connection that has a <see cref="MemoryAccount"/>.</summary>
    /// <param name="certificate">The server certificate, with which a TLS handshake starts; null for plaintext.</param>
    /// <param name="maxUnsentBytes">The number of unsent bytes above which a send waits.</param>
    /// <param name="handshakeTurns">See <see cref="TlsHandshake.CreateTurns"/>; required with a certificate.</param>
    public LayeredConnection(
        ConnectionContext inner,
        SslStreamCertificateContext? certificate,
        int maxUnsentBytes,
        SemaphoreSlim? handshakeTurns = null)
    {
        _inner = inner;
        _account = inner.GetAccount();
        _input = new SocketReader(this, _account);
        _output = new SocketWriter(this, maxUnsentBytes, _account);
        _stream = new ConnectionStream(inner);
        Transport = this;
        ConnectionClosed = inner.ConnectionClosed;
        LocalEndPoint = inner.LocalEndPoint;
        RemoteEndPoint = inner.RemoteEndPoint;
        Features.Set(_account);
        Features.Set(inner.Features.Get<SocketConnection>());
        _sending = Task.CompletedTask;
        if (certificate is not null)
        {
            var tls = new SslStream(_stream, leaveInnerStreamOpen: true);
            _stream = tls;
            _sending = HandshakeAsync(tls, certificate, handshakeTurns!);
        }

        _account.Disconnect = Abort;
        _receiving = ReceiveAsync(handshake: _sending);
    }

    public PipeReader Input => _input;

    public PipeWriter Output => _output;

    /// <summary>The connection beneath.</summary>
    public ConnectionContext Inner => _inner;

    /// <summary>Whether output is on its way to <see cref="Inner"/>.</summary>
    public bool IsSending => !Volatile.Read(ref _sending).IsCompleted;

    public bool CanContinueInline => (_inner as INonBlockingSocket)?.CanContinueInline != false;

    /// <summary>Sets how much input is read ahead, and so how much the reader can get at once.</summary>
    public void SetChunkBytes(int bytes)
    {
        _chunkBytes = bytes;
        _inner.SetTurnBytes(bytes);
    }

    public void Post(IThreadPoolWorkItem work) => _inner.Post(work);

    public void ScheduleRead() => Post(this);

    public int Receive(Span<byte> buffer)
    {
        lock (_gate)
        {
            if (_unread.IsEmpty)
            {
                return !_isHungUp ? -Linux.WouldBlock : _isBroken ? -Linux.BrokenPipe : 0;
            }

            var count = Math.Min(buffer.Length, _unread.Length);
            _unread.Span[..count].CopyTo(buffer);
            _unread = _unread[count..];
            if (_unread.IsEmpty)
            {
                _chunkRead!.TrySetResult();
            }

            return count;
        }
    }

    public int Send(ReadOnlySpan<byte> bytes)
    {
        if (_isBroken || !_sending.IsCompleted)
        {
            return _isBroken ? -Linux.BrokenPipe : -Linux.WouldBlock;
        }

        var count = Math.Min(bytes.Length, RecordBytes);
        var chunk = ArrayPool<byte>.Shared.Rent(count);
        bytes[..count].CopyTo(chunk);
        _sending = SendAsync(chunk, count);
        if (!_sending.IsCompleted)
        {
            _sending.GetAwaiter().UnsafeOnCompleted(ScheduleRead);
        }

        return count;
    }

    /// <summary>Closes the connection beneath, and discards unsent data.</summary>
    public override void Abort(ConnectionAbortedException abortReason)
    {
        _isBroken = true;
        _output.Abort();
        _inner.Abort(abortReason);
        Post(this);
    }

    /// <summary>Closes the connection after all written data has been sent.</summary>
    public override async ValueTask DisposeAsync()
    {
        if (Volatile.Read(ref _isDisposed))
        {
            return;
        }

        _input.Complete();
        _output.Complete();
        await _output.Drained;
        await _sending;
        if (_stream is SslStream tls && !_isBroken)
        {
            await tls.ShutdownAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        lock (_gate)
        {
            _isDisposed = true;
            _unread = default;
            _chunkRead?.TrySetResult();
        }

        await _inner.DisposeAsync();
        await _receiving;
        (_stream as SslStream)?.Dispose();
        _input.Close();
        _account.Dispose();
        await base.DisposeAsync();
    }

    void IThreadPoolWorkItem.Execute()
    {
        _output.OnWritable();
        _input.OnReadable(_isHungUp);
    }

    private async Task HandshakeAsync(SslStream tls, SslStreamCertificateContext certificate, SemaphoreSlim turns)
    {
        try
        {
            using var handshake = new TlsHandshake(_inner);
            if (!await handshake.StartAsync(turns))
            {
                _isBroken = true;
                await _inner.Transport.Output.WriteAsync(PlaintextError);
                return;
            }

            await Task.Yield(); // The handshake's signature is too slow to compute on a socket thread.
            await tls.AuthenticateAsServerAsync(new() { ServerCertificateContext = certificate }, handshake.Deadline);
        }
        catch (Exception)
        {
            _isBroken = true; // The reader and the writer report it.
        }
    }

    private async Task SendAsync(byte[] chunk, int count)
    {
        try
        {
            await _stream.WriteAsync(chunk.AsMemory(0, count));
            ArrayPool<byte>.Shared.Return(chunk);
        }
        catch (Exception)
        {
            _isBroken = true;
        }
    }

    private async Task ReceiveAsync(Task handshake)
    {
        try
        {
            await handshake;
            Post(this); // Sends what was written meanwhile.
            Task<int>? readable = null;
            for (var isOpen = !_isBroken; isOpen;)
            {
                // An idle connection holds no chunk.
                _ = await (readable is null ? _stream.ReadAsync(Memory<byte>.Empty) : new ValueTask<int>(readable));
                readable = null;
                var chunk = ArrayPool<byte>.Shared.Rent(_chunkBytes);
                var count = await _stream.ReadAsync(chunk);

                // A read returns one TLS record. A larger chunk also takes those that have already arrived.
                for (var added = count; added > 0 && chunk.Length - count >= RecordBytes; count += added)
                {
                    if (_stream.ReadAsync(Memory<byte>.Empty).AsTask() is { IsCompletedSuccessfully: false } pending)
                    {
                        readable = pending;
                        break;
                    }

                    added = await _stream.ReadAsync(chunk.AsMemory(count));
                }

                isOpen = count > 0 && await TryDeliverAsync(chunk.AsMemory(0, count));
                ArrayPool<byte>.Shared.Return(chunk);
            }

            await (readable ?? Task.CompletedTask);
        }
        catch (Exception)
        {
            _isBroken = true;
        }

        _isHungUp = true;
        Post(this);
    }

    // Returns when the reader has taken the data, or false if it never will.
    private async ValueTask<bool> TryDeliverAsync(ReadOnlyMemory<byte> data)
    {
        var read = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_gate)
        {
            if (_isDisposed)
            {
                return false;
            }

            _unread = data;
            _chunkRead = read;
        }

        _input.OnReadable(isHungUp: false);
        await read.Task;
        return !Volatile.Read(ref _isDisposed);
    }
}
