using System.IO.Pipelines;
using System.Net.Security;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>Server-side TLS over another connection, for Redis clients.</summary>
/// <remarks>
/// Decrypted input is read ahead into a pipe. A Redis connection cancels its pending read whenever it has a reply to
/// send; that is cheap on a pipe, but costs an exception on an <see cref="SslStream"/>.
/// </remarks>
public sealed class TlsConnection : DefaultConnectionContext, IDuplexPipe, ISendProgress
{
    /// <summary>
    /// The limit on unsent bytes that the underlying connection should have. What it buffers counts as
    /// <see cref="ISendProgress.SentBytes"/>, so the backlog of a slow client must stay in this class.
    /// </summary>
    public const int SocketBytes = 256 << 10;

    private const int MaxUnreadBytes = 64 << 10;
    private const int MaxSendBatchBytes = 1 << 20; // The pipe frees its memory only between batches.

    // The first byte of a TLS handshake record (RFC 8446, section 5.1). No plaintext request starts with it.
    private const byte HandshakeRecordType = 22;

    private static readonly TimeSpan HandshakeTimeout = TimeSpan.FromSeconds(10);
    private static readonly byte[] PlaintextError =
        [.. "-ERR This port requires TLS: connect with rediss://, or redis-cli --tls.\r\n"u8];

    private readonly ConnectionContext _connection;
    private readonly Pipe _received = CreatePipe(MaxUnreadBytes);
    private readonly Pipe _sent;
    private readonly Task _sending;
    private Task _receiving = Task.CompletedTask;
    private long _sentBytes;

    /// <summary>Starts the TLS handshake on a connection, and takes ownership of that connection.</summary>
    /// <param name="certificate">The server certificate.</param>
    /// <param name="maxUnsentBytes">The number of unsent bytes above which a send waits.</param>
    public TlsConnection(ConnectionContext connection, SslStreamCertificateContext certificate, int maxUnsentBytes)
    {
        _connection = connection;
        _sent = CreatePipe(maxUnsentBytes);
        Transport = this;
        ConnectionClosed = connection.ConnectionClosed;
        LocalEndPoint = connection.LocalEndPoint;
        RemoteEndPoint = connection.RemoteEndPoint;
        Features.Set(connection.Features.Get<SocketConnection>());
        _sending = HandshakeAndSendAsync(certificate);
    }

    PipeReader IDuplexPipe.Input => _received.Reader;

    PipeWriter IDuplexPipe.Output => _sent.Writer;

    long ISendProgress.SentBytes => Volatile.Read(ref _sentBytes);

    /// <summary>Closes the underlying connection, and discards unsent data.</summary>
    public override void Abort(ConnectionAbortedException abortReason) => _connection.Abort(abortReason);

    /// <summary>Closes the connection after all written data has been sent.</summary>
    public override async ValueTask DisposeAsync()
    {
        await _received.Reader.CompleteAsync();
        await _sent.Writer.CompleteAsync();
        await _sending;
        await _connection.DisposeAsync();
        await _receiving;
        await base.DisposeAsync();
    }

    private static Pipe CreatePipe(int maxBytes) => new(new PipeOptions(
        readerScheduler: PipeScheduler.Inline,
        writerScheduler: PipeScheduler.Inline,
        pauseWriterThreshold: maxBytes,
        resumeWriterThreshold: maxBytes / 2,
        useSynchronizationContext: false));

    private async Task HandshakeAndSendAsync(SslStreamCertificateContext certificate)
    {
        try
        {
            using var timeout = new CancellationTokenSource(HandshakeTimeout);
            var first = await _connection.Transport.Input.ReadAsync(timeout.Token);
            var isTls = !first.Buffer.IsEmpty && first.Buffer.FirstSpan[0] == HandshakeRecordType;
            _connection.Transport.Input.AdvanceTo(first.Buffer.Start);
            if (!isTls)
            {
                await _connection.Transport.Output.WriteAsync(PlaintextError);
                await _received.Writer.CompleteAsync();
                return;
            }

            await using var tls = new SslStream(new ConnectionStream(_connection), leaveInnerStreamOpen: true);
            await Task.Yield(); // The handshake's signature is too slow to compute on a socket thread.
            await tls.AuthenticateAsServerAsync(new() { ServerCertificateContext = certificate }, timeout.Token);

            _receiving = ReceiveAsync(tls);
            await SendAsync(tls);
            await tls.ShutdownAsync();
        }
        catch (Exception e)
        {
            // The reader of Input observes the failure.
            await _received.Writer.CompleteAsync(new IOException("The TLS connection failed.", e));
        }
        finally
        {
            await _sent.Reader.CompleteAsync();
        }
    }

    private async Task SendAsync(SslStream tls)
    {
        while (true)
        {
            var read = await _sent.Reader.ReadAsync();
            var batch = read.Buffer.Slice(0, Math.Min(read.Buffer.Length, MaxSendBatchBytes));
            var isEnd = read.IsCompleted && batch.Length == read.Buffer.Length;
            foreach (var segment in batch)
            {
                await tls.WriteAsync(segment);
                Interlocked.Add(ref _sentBytes, segment.Length);
            }

            _sent.Reader.AdvanceTo(batch.End);
            if (isEnd)
            {
                return;
            }
        }
    }

    private async Task ReceiveAsync(SslStream tls)
    {
        try
        {
            await tls.CopyToAsync(_received.Writer);
            await _received.Writer.CompleteAsync();
        }
        catch (Exception e)
        {
            await _received.Writer.CompleteAsync(new IOException("The client disconnected.", e));
        }
    }
}
