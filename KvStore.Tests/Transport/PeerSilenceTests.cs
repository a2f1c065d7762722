using System.Buffers;
using System.IO.Pipelines;
using KvStore.Node.Peers;
using KvStore.Node.Replication;

namespace KvStore.Tests.Transport;

public sealed class PeerSilenceTests
{
    // The pub/sub messages that such a leader has yet to deliver would arrive after those of its successor.
    [Fact]
    public async Task A_peer_whose_loop_waits_for_the_disk_counts_as_silent_although_it_reports_that()
    {
        var pipe = new LoopbackPipe();
        var received = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var connection = new PeerConnection(pipe, (_, _) => received.SetResult(), () => { }, TimeProvider.System);
        var reading = connection.ReadAsync(CancellationToken.None);
        var frame = new ArrayBufferWriter<byte>();
        MessageCodec.Write(new FitnessReport(1, 1, 2, IsVoter: true) { DiskWaitMs = 3_600_001 }, frame);
        await pipe.Output.WriteAsync(frame.WrittenMemory);
        await received.Task.WaitAsync(Eventually.Deadline);

        connection.AbortIfSilentFor(TimeSpan.FromHours(1));

        await reading.WaitAsync(Eventually.Deadline);
    }

    private sealed class LoopbackPipe : IDuplexPipe
    {
        private readonly Pipe _pipe = new();

        public PipeReader Input => _pipe.Reader;

        public PipeWriter Output => _pipe.Writer;
    }
}
