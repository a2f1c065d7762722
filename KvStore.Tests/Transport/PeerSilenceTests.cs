using System.Buffers;
using System.IO.Pipelines;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;

namespace KvStore.Tests.Transport;

public sealed class PeerSilenceTests
{
    // The pub/sub messages that such a leader has yet to deliver would arrive after those of its successor.
    [Fact]
    public async Task A_peer_whose_loop_waits_for_the_disk_counts_as_silent_although_it_reports_that()
    {
        var pipe = new LoopbackPipe();
        var received = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var time = new FakeTimeProvider();
        var connection = new PeerConnection(pipe, (_, _) => received.SetResult(), () => { }, time);
        var reading = connection.ReadAsync(CancellationToken.None);
        var frame = new ArrayBufferWriter<byte>();
        MessageCodec.Write(new FitnessReport(1, 1, 2, IsVoter: true) { DiskWaitMs = 3_600_001 }, frame);
        time.Advance(TimeSpan.FromMilliseconds(3_600_001));
        connection.SendKeepAlive();
        await pipe.Output.WriteAsync(frame.WrittenMemory, TestRun.Token);
        await received.Task.WaitAsync(Eventually.Deadline, TestRun.Token);

        connection.AbortIfSilentFor(TimeSpan.FromHours(1));

        await reading.WaitAsync(Eventually.Deadline, TestRun.Token);
    }

    [Fact]
    public async Task The_connection_to_a_leader_that_has_missed_its_successor_is_aborted_without_any_silence()
    {
        var received = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var time = new FakeTimeProvider();
        var connection = new PeerConnection(new LoopbackPipe(), (_, _) => received.SetResult(), () => { }, time);
        var peers = new PeerDirectory("follower2", [], time);
        peers.FindOrAdd("leader")!.Connection = connection;
        var network = new PeerNetwork(peers);
        network.CheckConnections(wasProcessPaused: false, "leader", unplannedTerm: 0);
        var reading = connection.ReadAsync(CancellationToken.None);
        connection.AbortIfBeforeTerm(2); // The peer's term is not known yet.
        connection.Send(new TimeoutNow { Term = 1 });
        connection.SendBuffered();
        await received.Task.WaitAsync(Eventually.Deadline, TestRun.Token);

        network.CheckConnections(wasProcessPaused: false, "follower1", unplannedTerm: 2);

        await reading.WaitAsync(Eventually.Deadline, TestRun.Token);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_leader_whose_loop_is_stuck_sends_keep_alives()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = { ["WRITE_QUORUM"] = "1" } });
        var follower = cluster["follower1"].Services;
        var connection = follower.GetRequiredService<PeerDirectory>().Find("leader")!.Connection!;
        var loop = cluster.Leader.Services.GetRequiredService<ReplicationLoop>();

        // Each attempt releases the loop by itself, well before the watchdog would end the process.
        await Eventually.IsTrueAsync("keep-alives", () => loop.QueryAsync(_ =>
        {
            HashSet<long> arrivals = [];
            return SpinWait.SpinUntil(
                () => arrivals.Add(connection.LastReceivedAt) && arrivals.Count > 3, TimeSpan.FromSeconds(4));
        }));
    }

    private sealed class LoopbackPipe : IDuplexPipe
    {
        private readonly Pipe _pipe = new();

        public PipeReader Input => _pipe.Reader;

        public PipeWriter Output => _pipe.Writer;
    }
}
