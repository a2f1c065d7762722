namespace KvStore.Tests.Simulation;

/// <summary>
/// Scenarios in which follower1 needs a snapshot. Each key is a separate chunk, so the transfer takes several seconds.
/// </summary>
public sealed class SnapshotScenarioTests
{
    private const int KeyCount = 60;

    private readonly Scenario _cluster = new(retainedLogBytes: 200);
    private readonly List<(string From, InstallSnapshot Chunk)> _sentChunks = [];

    public SnapshotScenarioTests()
    {
        _cluster.Crash("follower1");
        for (var i = 0; i < KeyCount; i++)
        {
            _cluster.Write("leader", key: $"key {i}");
        }

        _cluster.Wait(2);
        _cluster.Write("leader"); // This write's fsync persists the state machine, which allows log compaction.
        _cluster.World.MaxBackgroundWorkMs = 200;
        _cluster.World.Network.Filter = (from, _, message) =>
        {
            if (message is InstallSnapshot chunk)
            {
                _sentChunks.Add((from, chunk));
            }

            return true;
        };
    }

    [Fact]
    public void The_only_electable_node_fetches_a_complete_snapshot_and_becomes_leader()
    {
        _cluster.Crash("leader");
        _cluster.Start("follower1");
        _cluster.KeepOnlyLinks(
            isSilent: false, ("follower1", "follower2"), ("follower1", "follower3"), ("follower1", "follower4"));
        _cluster.Wait(20);

        Assert.Equal("follower1", _cluster.Leader);
        Assert.InRange(_sentChunks.Count, KeyCount, 2 * KeyCount);
    }

    // A follower fetches while the leader briefly lacks a majority, and drops the response once that is back.
    [Fact]
    public void A_log_fetch_does_not_interrupt_the_snapshot_that_the_leader_is_sending()
    {
        var cluster = new Scenario(retainedLogBytes: 100);
        cluster.Crash("follower1");
        for (var i = 0; i < 50; i++)
        {
            cluster.Write("leader", key: $"key {i}");
        }

        cluster.Start("follower1");
        cluster.WaitUntil(() => cluster.World.GetMachine("follower1").NextChunkNumber > 0);
        var follower = cluster.GetRaft("follower1");
        var request = new FetchRequest(follower.Terms.Starts, follower.LastIndex) { ClusterId = follower.ClusterId };

        cluster.World.Leader!.Post(leader => leader.Receive("follower1", request));

        Simulation.AssertConvergence(cluster.World);
        Assert.Equal(1, cluster.World.Counts.Get(nameof(RaftEvent.SnapshotSendStarted)));
    }

    [Fact]
    public void A_snapshot_resumes_after_each_broken_connection()
    {
        var follower = _cluster.World.GetMachine("follower1");
        _cluster.Start("follower1");
        for (var chunkNumber = 10; chunkNumber < KeyCount; chunkNumber += 10)
        {
            _cluster.WaitUntil(() => follower.NextChunkNumber >= chunkNumber);
            _cluster.World.Network.BreakConnections(follower, TimeSpan.FromSeconds(5));
        }

        Simulation.AssertConvergence(_cluster.World);
        Assert.Single(_sentChunks, sent => sent.Chunk.ChunkNumber == 0);
        Assert.Equal(5, _cluster.World.Counts.Get(nameof(RaftEvent.SnapshotSendResumed)));
    }

    [Fact]
    public void A_fetched_snapshot_resumes_after_a_broken_connection()
    {
        var follower = _cluster.World.GetMachine("follower1");
        _cluster.Crash("leader");
        _cluster.Start("follower1");
        _cluster.KeepOnlyLinks(
            isSilent: false, ("follower1", "follower2"), ("follower1", "follower3"), ("follower1", "follower4"));
        _cluster.WaitUntil(() => follower.NextChunkNumber >= KeyCount / 2);

        _cluster.World.Network.BreakConnections(follower, TimeSpan.FromSeconds(1));
        _cluster.WaitUntil(() => follower.IsLeader);

        Assert.Single(_sentChunks, sent => sent.Chunk.ChunkNumber == 0);
    }

    [Fact]
    public void A_snapshot_starts_over_for_a_follower_that_has_restarted()
    {
        var follower = _cluster.World.GetMachine("follower1");
        _cluster.Start("follower1");
        _cluster.WaitUntil(() => follower.NextChunkNumber >= 10);

        follower.Restart();

        Simulation.AssertConvergence(_cluster.World);
        Assert.Equal(2, _sentChunks.Count(sent => sent.Chunk.ChunkNumber == 0));
    }

    [Fact]
    public void A_snapshot_for_a_follower_that_stays_away_is_released()
    {
        var leader = _cluster.World.GetMachine("leader");
        _cluster.Start("follower1");
        _cluster.Wait(2);

        _cluster.Crash("follower1");
        _cluster.Wait(50);
        Assert.Equal(1, leader.Disk.OpenViewCount);
        Assert.NotEqual(0, leader.Replica!.Sender.GetSnapshotProgress("follower1")!.ReceivedBytes);

        _cluster.Wait(15);
        Assert.Equal(0, leader.Disk.OpenViewCount);
    }

    [Fact]
    public void Snapshots_from_a_crashed_leader_and_its_successor_have_different_IDs()
    {
        _cluster.Start("follower1");
        _cluster.Wait(2);
        _cluster.Crash("leader");
        _cluster.Wait(20);
        _cluster.Start("leader");
        Simulation.AssertConvergence(_cluster.World);

        var snapshots = _sentChunks.Select(sent => (sent.From, sent.Chunk.SnapshotId)).Distinct().ToList();
        Assert.InRange(snapshots.Count, 2, 3); // follower1 may also fetch one before the successor is elected.
        Assert.Distinct(snapshots.Select(snapshot => snapshot.SnapshotId));
    }

    [Fact]
    public void An_abandoned_newer_snapshot_does_not_block_an_older_one_from_the_leader()
    {
        var network = _cluster.World.Network;
        var hasSentNewerChunk = false;
        network.Filter = (from, to, message) =>
        {
            if (hasSentNewerChunk || message is not InstallSnapshot chunk)
            {
                return true;
            }

            hasSentNewerChunk = true;
            network.Send(from, to, chunk with { Index = chunk.Index + 1_000, SnapshotId = 1 }, TimeSpan.Zero);
            return false;
        };

        _cluster.Start("follower1");
        _cluster.Wait(30);

        Assert.True(hasSentNewerChunk);
        Assert.Equal(_cluster.LastIndexOf("leader"), _cluster.LastIndexOf("follower1"));
    }

    [Fact]
    public void A_snapshot_that_keeps_stalling_gets_no_longer_time_to_converge()
    {
        // Each attempt to send the chunk takes 4 s.
        var failure = Assert.Throws<GuaranteeViolationException>(
            () => LivenessScenarios.LoseSnapshotChunks(new Scenario(), lostCount: 26));

        Assert.StartsWith("Convergence:", failure.Message);
    }

    [Fact]
    public void A_snapshot_that_advances_gets_a_longer_time_to_converge()
    {
        var cluster = new Scenario();
        cluster.World.MaxBackgroundWorkMs = 1_200; // Reading the 200 chunks takes about 120 s.

        var virtualTime = LivenessScenarios.LoseSnapshotChunks(cluster, lostCount: 0);

        Assert.True(virtualTime > TimeSpan.FromSeconds(90), $"The ordinary limit would allow {virtualTime}.");
    }

    [Fact]
    public void A_node_that_shuts_down_releases_the_snapshot_that_it_is_sending()
    {
        var leader = _cluster.World.GetMachine("leader");
        _cluster.Start("follower1");
        _cluster.Wait(2);
        Assert.Equal(1, leader.Disk.OpenViewCount);

        leader.Replica!.Sender.CloseSnapshots();

        Assert.Equal(0, leader.Disk.OpenViewCount);
    }
}
