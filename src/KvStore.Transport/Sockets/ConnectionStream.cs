using System.IO.Pipelines;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>
/// Adapts a connection to an asynchronous-only <see cref="Stream"/>, for APIs such as <c>SslStream</c> and
/// <see cref="SocketsHttpHandler"/>. Disposing the stream aborts the connection.
/// </summary>
internal sealed class ConnectionStream(ConnectionContext connection) : Stream
{
    private readonly Stream _input = connection.Transport.Input.AsStream();
    private readonly Stream _output = connection.Transport.Output.AsStream();
    private bool _readsLines;

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override bool CanSeek => false;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    /// <summary>The connection beneath. Unlike disposing the stream, aborting it is thread-safe.</summary>
    public ConnectionContext Connection => connection;

    /// <inheritdoc cref="TcpStreams.PrepareUpgrade"/>
    public IDuplexPipe PrepareUpgrade()
    {
        _readsLines = true;
        return connection.Transport;
    }

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
        _readsLines ? ReadLineAsync(buffer, cancellationToken) : _input.ReadAsync(buffer, cancellationToken);

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
        _output.WriteAsync(buffer, cancellationToken);

    public override Task FlushAsync(CancellationToken cancellationToken) => _output.FlushAsync(cancellationToken);

    // Every write is sent at once. SslStream calls this when it is disposed.
    public override void Flush()
    {
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            connection.Abort();
            _ = connection.DisposeAsync().AsTask();
        }

        base.Dispose(disposing);
    }

    private async ValueTask<int> ReadLineAsync(Memory<byte> buffer, CancellationToken cancellationToken)
    {
        var input = connection.Transport.Input;
        var received = (await input.ReadAsync(cancellationToken)).Buffer;
        var available = received.FirstSpan[..Math.Min(buffer.Length, received.First.Length)];
        var count = available.IndexOf((byte)'\n') is >= 0 and var end ? end + 1 : available.Length;
        available[..count].CopyTo(buffer.Span);
        input.AdvanceTo(received.GetPosition(count));
        return count;
    }
}
