namespace KvStore.Tests.Simulation;

/// <summary>Tests how a node that is empty or behind gets the data, and what the log keeps for it (Rule 12).</summary>
public sealed class CatchUpTests
{
    private const string Follower = "follower1";

    private static readonly RaftLimits Limits = new()
    {
        MaxMessageBytes = 100,
        MinWindowBytes = 1_000,
        RetainedLogBytes = 200,
    };

    private readonly HashSet<long> _snapshotIds = [];

    [Theory]
    [InlineData(2, 0)]
    [InlineData(50, 1)]
    public void An_empty_node_gets_a_snapshot_instead_of_a_long_log(int keyCount, int expectedSnapshots)
    {
        var cluster = CreateCluster(keyCount, Limits with { RetainedLogBytes = 1 << 20 });
        Assert.Equal(1, cluster.GetRaft("leader").FirstIndex);

        cluster.RestartWithEmptyDisk(Follower);
        cluster.Wait(10);

        Assert.Equal(cluster.LastIndexOf("leader"), cluster.LastIndexOf(Follower));
        Assert.Equal(expectedSnapshots, _snapshotIds.Count);
    }

    [Fact]
    public void One_snapshot_is_enough_although_far_more_than_the_retained_log_is_written_during_it()
    {
        var cluster = CreateCluster(keyCount: 400, Limits);
        cluster.World.MaxBackgroundWorkMs = 100;

        cluster.RestartWithEmptyDisk(Follower);
        cluster.Write("leader", count: 400);

        Assert.Single(_snapshotIds);
        Assert.Equal(cluster.LastIndexOf("leader"), cluster.LastIndexOf(Follower));
        Assert.InRange(CountEntries(cluster.GetRaft("leader")), 0, 20);
    }

    [Theory]
    [InlineData(2, true)]
    [InlineData(8, false)]
    public void The_log_is_kept_for_a_slow_follower_within_a_bound(int multipleOfRetained, bool isKept)
    {
        var cluster = CreateCluster(keyCount: 50, Limits with { RetainedLogBytes = 1_000, MinWindowBytes = 100 });
        var retainedCount = CountEntries(cluster.GetRaft("leader"));

        cluster.World.GetMachine(Follower).SyncTime = TimeSpan.FromSeconds(1);
        cluster.Update("leader", KeyOperation.Put, multipleOfRetained * retainedCount);
        cluster.World.GetMachine(Follower).SyncTime = null;
        cluster.Wait(10);

        Assert.Equal(cluster.LastIndexOf("leader"), cluster.LastIndexOf(Follower));
        Assert.Equal(isKept, _snapshotIds.Count == 0);
    }

    [Fact]
    public void Recent_entries_are_kept_within_a_bound_for_the_recovery_of_receipts()
    {
        var cluster = CreateCluster(keyCount: 50, Limits with { RetainedLogBytes = 1_000 });
        var retainedCount = CountEntries(cluster.GetRaft(Follower));
        cluster.World.Machines.ForEach(machine => machine.Disk.Volume = SimulatedVolume.Large);
        cluster.Wait(1);

        cluster.Update("leader", KeyOperation.Put, 40 * retainedCount);
        cluster.Wait(1);
        Assert.InRange(CountEntries(cluster.GetRaft(Follower)), 10 * retainedCount, 30 * retainedCount);

        cluster.Write("leader"); // The entries that were applied last can be compacted only after another fsync.
        cluster.Wait(Limits.RetainedLogTime.TotalSeconds);
        Assert.InRange(CountEntries(cluster.GetRaft(Follower)), 1, 2 * retainedCount);
    }

    [Fact]
    public void Writes_that_pile_up_uncommitted_during_a_snapshot_do_not_make_another_one_necessary()
    {
        var cluster = CreateCluster(keyCount: 40, Limits with { MaxMessageBytes = 1 });
        cluster.World.MaxBackgroundWorkMs = 1_200;
        cluster.RestartWithEmptyDisk(Follower);
        cluster.WaitUntil(() => _snapshotIds.Count == 1);
        var countSnapshots = cluster.World.Network.Filter;

        cluster.DropEntriesAbove(cluster.LastIndexOf("leader"));
        cluster.Update("leader", KeyOperation.Put, count: 200);
        cluster.World.Network.Filter = countSnapshots;
        cluster.Wait(8);
        cluster.Write("leader"); // Only an fsync allows a compaction.
        cluster.Wait(80);

        Assert.Equal(cluster.LastIndexOf("leader"), cluster.LastIndexOf(Follower));
        Assert.Single(_snapshotIds);
    }

    // The writes commit without the follower, but need it to reach W.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Writes_that_wait_for_a_snapshot_are_rejected_before_they_outrun_it(bool doesAnotherFail)
    {
        var cluster = CreateCluster(keyCount: 40, Limits with { MaxMessageBytes = 1, MaxPendingBytes = 2_000 });
        cluster.ChangeSettings(settings => settings with { WriteQuorum = doesAnotherFail ? 4 : 5 });
        cluster.Wait(1);
        cluster.World.MaxBackgroundWorkMs = 1_200;
        cluster.RestartWithEmptyDisk(Follower);
        cluster.WaitUntil(() => _snapshotIds.Count == 1);
        if (doesAnotherFail)
        {
            cluster.Crash("follower2");
            cluster.Wait(5);
        }

        cluster.Write("leader", count: 150);
        cluster.Wait(80);

        Assert.Equal(cluster.LastIndexOf("leader"), cluster.LastIndexOf(Follower));
        Assert.Single(_snapshotIds);
    }

    [Fact]
    public void The_log_is_kept_for_a_snapshot_whose_first_chunk_is_not_acknowledged_yet()
    {
        var cluster = CreateCluster(keyCount: 40, Limits);
        var peer = cluster.GetRaft("leader").FindPeer(Follower)!;
        cluster.World.Network.MaxDelayMs = 20;
        cluster.RestartWithEmptyDisk(Follower);
        cluster.WaitUntil(() => peer.SnapshotIndex > 0);

        cluster.World.GetMachine(Follower).Pause(TimeSpan.FromSeconds(3));
        cluster.Update("leader", KeyOperation.Put, count: 200);
        Assert.Equal(0, peer.LastChunkNumber);
        cluster.Wait(10);

        Assert.Equal(cluster.LastIndexOf("leader"), cluster.LastIndexOf(Follower));
        Assert.Single(_snapshotIds);
    }

    // W is 2, so a core can write if three of its nodes have the data.
    [Theory]
    [InlineData("leader follower5", false)]
    [InlineData("leader follower4 follower5", true)]
    public void The_liveness_check_excuses_a_snapshot_only_if_any_leader_would_need_it(string outside, bool isExcused)
    {
        var cluster = CreateCluster(keyCount: 40, Limits);
        cluster.RestartWithEmptyDisk(Follower);
        cluster.WaitUntil(() => cluster.GetRaft("leader").FindPeer(Follower)!.SnapshotIndex > 0);
        var core = new HealthyCore(cluster.World, [.. outside.Split(' ').Select(cluster.World.GetMachine)]);
        var gap = new WriteGap(cluster.World, core);
        var receiver = cluster.GetRaft("leader").FindPeer(Follower)!;

        gap.Extend(LivenessCheck.PollInterval, isCoreHealthy: true, hasCommit: false, [receiver]);

        Assert.Equal(isExcused, gap.SnapshotTime > TimeSpan.Zero);
    }

    // An election needs four of the six votes, and a leader two followers.
    [Theory]
    [InlineData("leader", false)]
    [InlineData("leader follower5", true)]
    [InlineData("follower4 follower5", false)]
    [InlineData("follower3 follower4 follower5", true)]
    public void The_liveness_check_excuses_a_lost_vote_only_if_the_core_needs_it(string outside, bool isExcused)
    {
        var cluster = CreateCluster(keyCount: 1, Limits);
        cluster.RestartWithEmptyDisk(Follower);
        var core = new HealthyCore(cluster.World, [.. outside.Split(' ').Select(cluster.World.GetMachine)]);

        Assert.Equal(isExcused, core.NeedsLostVote);
    }

    private static int CountEntries(RaftStatus node) => (int)(node.LastIndex - node.FirstIndex + 1);

    private Scenario CreateCluster(int keyCount, RaftLimits limits)
    {
        var cluster = new Scenario(limits: limits);
        for (var i = 0; i < keyCount; i++)
        {
            cluster.Write("leader", key: $"key {i}");
        }

        cluster.Wait(2);
        cluster.World.Network.Filter = (_, to, message) =>
        {
            if (to == Follower && message is InstallSnapshot chunk)
            {
                _snapshotIds.Add(chunk.SnapshotId);
            }

            return true;
        };
        return cluster;
    }
}
