using System.IO.Pipelines;
using KvStore.Resp;

namespace KvStore.Node.Redis.Relay;

/// <summary>
/// Wraps everything that is written to it in <see cref="RelayFrame.Data"/> frames. It leaves room for the header in
/// front of each buffer that it hands out, so nothing is copied.
/// </summary>
internal sealed class RelayFrameWriter(PipeWriter output) : PipeWriter, ISharingWriter
{
    private Memory<byte> _frame;

    /// <summary>Whether a frame has been written since the last checkpoint.</summary>
    public bool NeedsCheckpoint { get; private set; }

    public override bool CanGetUnflushedBytes => output.CanGetUnflushedBytes;

    public override long UnflushedBytes => output.UnflushedBytes;

    public void WriteFrame(RelayFrame kind, ReadOnlySpan<byte> payload = default)
    {
        var buffer = output.GetSpan(RelayProtocol.HeaderBytes + payload.Length);
        RelayProtocol.WriteHeader(buffer, kind, payload.Length);
        payload.CopyTo(buffer[RelayProtocol.HeaderBytes..]);
        output.Advance(RelayProtocol.HeaderBytes + payload.Length);
        NeedsCheckpoint = kind != RelayFrame.Checkpoint;
    }

    public void WriteShared(ReadOnlyMemory<byte> bytes)
    {
        RelayProtocol.WriteHeader(output.GetSpan(RelayProtocol.HeaderBytes), RelayFrame.Data, bytes.Length);
        output.Advance(RelayProtocol.HeaderBytes);
        ReplyWriter.WriteLarge(output, bytes);
        NeedsCheckpoint = true;
    }

    public override Memory<byte> GetMemory(int sizeHint = 0)
    {
        _frame = output.GetMemory(RelayProtocol.HeaderBytes + Math.Max(1, sizeHint));
        return _frame[RelayProtocol.HeaderBytes..];
    }

    public override Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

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

    public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default) =>
        output.FlushAsync(cancellationToken);

    public override void CancelPendingFlush() => output.CancelPendingFlush();

    public override void Complete(Exception? exception = null) => output.Complete(exception);
}
