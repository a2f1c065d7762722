using System.IO.Pipelines;
using System.Net.Security;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Transport;

/// <summary>
/// A client's connection with TLS: what is written to it leaves encrypted on another one, and what that brings is
/// decrypted.
/// </summary>
/// <remarks>
/// It reads ahead, since to give up a read of an <see cref="SslStream"/> costs an exception, and whoever is woken does
/// so.
/// </remarks>
internal sealed class TlsConnection : DefaultConnectionContext, IDuplexPipe
{
    private const int MaxUnreadBytes = 64 << 10;
    // How a record of that type begins (RFC 8446, section 5.1). No request in plain text begins so.
    private const byte HandshakeRecordType = 22;

    private static readonly TimeSpan HandshakeTimeout = TimeSpan.FromSeconds(10);

    private readonly ConnectionContext _connection;
    private readonly Pipe _received = CreatePipe(MaxUnreadBytes);
    private readonly Pipe _sent;
    private readonly Task _sending;
    private Task _receiving = Task.CompletedTask;

    /// <param name="certificate">What the client is shown.</param>
    /// <param name="plaintextError">What a client reads that does not begin with TLS.</param>
    /// <param name="maxUnsentBytes">What may wait to be sent before a flush waits for the other side to read.</param>
    public TlsConnection(
        ConnectionContext connection,
        SslStreamCertificateContext certificate,
        byte[] plaintextError,
        int maxUnsentBytes)
    {
        _connection = connection;
        _sent = CreatePipe(maxUnsentBytes);
        Transport = this;
        ConnectionClosed = connection.ConnectionClosed;
        LocalEndPoint = connection.LocalEndPoint;
        RemoteEndPoint = connection.RemoteEndPoint;
        _sending = SendAsync(certificate, plaintextError);
    }

    public PipeReader Input => _received.Reader;

    public PipeWriter Output => _sent.Writer;

    public override void Abort(ConnectionAbortedException abortReason) => _connection.Abort(abortReason);

    /// <summary>Ends it once everything is sent.</summary>
    public override async ValueTask DisposeAsync()
    {
        await Input.CompleteAsync();
        await Output.CompleteAsync();
        await _sending;
        await _connection.DisposeAsync();
        await _receiving;
        await base.DisposeAsync();
    }

    private static Pipe CreatePipe(int maxBytes) => new(new PipeOptions(
        readerScheduler: PipeScheduler.Inline, writerScheduler: PipeScheduler.Inline, useSynchronizationContext: false,
        pauseWriterThreshold: maxBytes, resumeWriterThreshold: maxBytes / 2));

    private async Task SendAsync(SslStreamCertificateContext certificate, byte[] plaintextError)
    {
        try
        {
            using var timeout = new CancellationTokenSource(HandshakeTimeout);
            var first = await _connection.Transport.Input.ReadAsync(timeout.Token);
            var isTls = !first.Buffer.IsEmpty && first.Buffer.FirstSpan[0] == HandshakeRecordType;
            _connection.Transport.Input.AdvanceTo(first.Buffer.Start);
            if (!isTls)
            {
                await _connection.Transport.Output.WriteAsync(plaintextError);
                await _received.Writer.CompleteAsync();
                return;
            }

            await using var tls = new SslStream(new ConnectionStream(_connection), leaveInnerStreamOpen: true);
            await Task.Yield(); // To sign takes long, and this thread has other clients.
            await tls.AuthenticateAsServerAsync(new() { ServerCertificateContext = certificate }, timeout.Token);

            _receiving = ReceiveAsync(tls);
            await _sent.Reader.CopyToAsync(tls);
            await tls.ShutdownAsync();
        }
        catch (Exception e)
        {
            // For whoever reads.
            await _received.Writer.CompleteAsync(new IOException("There is no connection with TLS.", e));
        }
        finally
        {
            await _sent.Reader.CompleteAsync();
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
            await _received.Writer.CompleteAsync(new IOException("The client is gone.", e));
        }
    }
}
