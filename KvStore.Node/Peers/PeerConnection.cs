using System.IO.Pipelines;
using System.Net.Sockets;
using KvStore.Node.Replication;

namespace KvStore.Node.Peers;

/// <summary>
/// A connection to another node: a stream of messages (<see cref="MessageCodec"/>) one way each, with no request and no
/// answer.
/// </summary>
/// <param name="receive">Takes what comes.</param>
/// <param name="canSend">
/// Told when the other node has taken what it was slow to take: more may be waiting for <see cref="Flush"/>.
/// </param>
/// <remarks>Sending is the loop's alone, so there is no lock.</remarks>
internal sealed class PeerConnection(
    IDuplexPipe pipe, Action<PeerConnection, Message> receive, Action canSend, TimeProvider time)
    : IPeerConnection
{
    private const int WaitingBytesMax = MessageCodec.MaxMessageBytes;
    private const int PublishedBytesMax = 4 << 20; // The log's entries wait behind them.
    private const int KeptBytesMax = 1 << 20;

    // Between followers there is nothing to say as a rule, and a machine that is gone closes no connection.
    private static readonly TimeSpan Silence = TimeSpan.FromSeconds(2);

    // Longer than anybody waits for a silent leader: to close its connection begins that wait anew.
    private static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(20);

    private ArrayBufferWriter<byte> _waiting = new();
    private ArrayBufferWriter<byte> _leaving = new();
    private int _publishedBytes; // Of those that wait.
    private volatile bool _isWriting;
    private long _sentAt = time.GetTimestamp();
    private long _largeAt;
    private long _receivedAt = time.GetTimestamp();

    public void Send(Message message)
    {
        if (_waiting.WrittenCount < WaitingBytesMax) // Else it is dropped (BOUNDED).
        {
            MessageCodec.Write(message, _waiting);
        }
    }

    public void Publish(ReadOnlySpan<byte> publications)
    {
        if (_publishedBytes < PublishedBytesMax)
        {
            _waiting.Write(publications);
            _publishedBytes += publications.Length;
        }
    }

    public void Flush()
    {
        if (_waiting.WrittenCount > 0 && !_isWriting) // Or the next one takes it along.
        {
            // Large buffers stay while large messages go: to grow new ones for each follower made more garbage than all
            // else.
            _sentAt = time.GetTimestamp();
            _largeAt = _waiting.WrittenCount > KeptBytesMax / 2 ? _sentAt : _largeAt;
            var isTooLarge = _leaving.Capacity > KeptBytesMax && time.GetElapsedTime(_largeAt, _sentAt) > Silence;
            (_waiting, _leaving) = (isTooLarge ? new() : _leaving, _waiting);
            _waiting.ResetWrittenCount();
            _publishedBytes = 0;
            _isWriting = true;
            _ = WriteAsync(_leaving.WrittenMemory);
        }
    }

    public void CheckKeepAlive(bool isLate)
    {
        if (isLate)
        {
            Volatile.Write(ref _receivedAt, time.GetTimestamp());
        }
        else if (time.GetElapsedTime(Volatile.Read(ref _receivedAt)) > SilenceMax)
        {
            Abort();
        }

        if (time.GetElapsedTime(_sentAt) > Silence && _waiting.WrittenCount == 0)
        {
            _waiting.Write(new byte[sizeof(int)]);
        }
    }

    /// <summary>Hands messages to the loop until the connection ends.</summary>
    /// <exception cref="InvalidDataException">What comes is no message.</exception>
    public async Task ReadAsync(CancellationToken cancellationToken)
    {
        await using var end =
            cancellationToken.UnsafeRegister(static connection => ((PeerConnection)connection!).Abort(), this);
        try
        {
            while (true)
            {
                var read = await pipe.Input.ReadAsync(CancellationToken.None);
                Volatile.Write(ref _receivedAt, time.GetTimestamp());
                var rest = read.Buffer;
                while (MessageCodec.TryRead(ref rest, out var message))
                {
                    if (message is not null)
                    {
                        receive(this, message);
                    }
                }

                pipe.Input.AdvanceTo(rest.Start, rest.End);
                if (read.IsCompleted || read.IsCanceled)
                {
                    return;
                }
            }
        }
        catch (Exception e) when (IsEnd(e))
        {
            // It ended: the loop hears of that, whatever ended it.
        }
    }

    public void Abort() => pipe.Input.CancelPendingRead(); // Whoever reads ends the connection.

    private static bool IsEnd(Exception e) =>
        e is IOException or SocketException or ObjectDisposedException or OperationCanceledException;

    private async Task WriteAsync(ReadOnlyMemory<byte> bytes)
    {
        try
        {
            // As a rule the system takes it at once, on the loop's own thread.
            var write = pipe.Output.WriteAsync(bytes);
            var isSlow = !write.IsCompleted;
            await write;
            _isWriting = false;
            if (isSlow)
            {
                canSend();
            }
        }
        catch (Exception e) when (IsEnd(e))
        {
            Abort();
        }
    }
}

/// <summary>A stream, read and written as a connection is.</summary>
internal sealed class StreamPipe(Stream stream) : IDuplexPipe
{
    private const int BufferBytes = 64 << 10;

    public PipeReader Input { get; } =
        PipeReader.Create(stream, new StreamPipeReaderOptions(bufferSize: BufferBytes, leaveOpen: true));

    public PipeWriter Output { get; } = PipeWriter.Create(stream, new StreamPipeWriterOptions(leaveOpen: true));
}
