using System.IO.Pipelines;
using KvStore.Resp;

namespace KvStore.Transport;

/// <summary>
/// Wraps everything that is written to it in <see cref="RelayFrame.Data"/> frames. It leaves room for the header in
/// front of each buffer that it hands out, so nothing is copied.
/// </summary>
public sealed class RelayFrameWriter(PipeWriter output) : PipeWriter, ISharingWriter
{
    private Memory<byte> _frame;

    /// <summary>Whether a frame has been written since the last checkpoint.</summary>
    public bool NeedsCheckpoint { get; private set; }

    /// <inheritdoc/>
    public override bool CanGetUnflushedBytes => output.CanGetUnflushedBytes;

    /// <inheritdoc/>
    public override long UnflushedBytes => output.UnflushedBytes;

    /// <summary>Writes a frame other than data. Call only between two writes of data.</summary>
    public void WriteFrame(RelayFrame kind, ReadOnlySpan<byte> payload = default)
    {
        var buffer = output.GetSpan(RelayProtocol.HeaderBytes + payload.Length);
        RelayProtocol.WriteHeader(buffer, kind, payload.Length);
        payload.CopyTo(buffer[RelayProtocol.HeaderBytes..]);
        output.Advance(RelayProtocol.HeaderBytes + payload.Length);
        NeedsCheckpoint = kind != RelayFrame.Checkpoint;
    }

    /// <inheritdoc/>
    public void WriteShared(ReadOnlyMemory<byte> bytes)
    {
        RelayProtocol.WriteHeader(output.GetSpan(RelayProtocol.HeaderBytes), RelayFrame.Data, bytes.Length);
        output.Advance(RelayProtocol.HeaderBytes);
        ReplyWriter.WriteLarge(output, bytes);
        NeedsCheckpoint = true;
    }

    /// <inheritdoc/>
    public override Memory<byte> GetMemory(int sizeHint = 0)
    {
        _frame = output.GetMemory(RelayProtocol.HeaderBytes + Math.Max(1, sizeHint));
        return _frame[RelayProtocol.HeaderBytes..];
    }

    /// <inheritdoc/>
    public override Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    /// <inheritdoc/>
    public override void Advance(int bytes)
    {
        if (bytes > 0)
        {
            RelayProtocol.WriteHeader(_frame.Span, RelayFrame.Data, bytes);
            output.Advance(RelayProtocol.HeaderBytes + bytes);
            NeedsCheckpoint = true;
        }

        _frame = default;
    }

    /// <inheritdoc/>
    public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default) =>
        output.FlushAsync(cancellationToken);

    /// <inheritdoc/>
    public override void CancelPendingFlush() => output.CancelPendingFlush();

    /// <inheritdoc/>
    public override void Complete(Exception? exception = null) => output.Complete(exception);
}
