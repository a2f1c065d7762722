using KvStore.Node;
using KvStore.Node.Execution;
using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>How soon a failed leader is replaced, in virtual time, and that a working one is not (Rule 2).</summary>
public sealed class FastFailoverTests
{
    [Fact]
    public void A_follower_gives_up_on_a_leader_that_asks_for_a_pre_vote_in_its_own_term()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 3);
        var raft = cluster.GetRaft("follower1");
        cluster.World.Network.Filter = (from, _, _) => from != "leader";
        cluster.Wait(0.1);
        Assert.True(raft.HasActiveLeader);

        var request = new PreVote(raft.Terms.PositionAt(raft.LastIndex), RequestId: 1)
        {
            ClusterId = raft.ClusterId,
            Term = raft.Term,
        };
        cluster.World.GetMachine("follower1").Post(replica => replica.Receive("leader", request));
        cluster.Wait(0.01);

        Assert.False(raft.HasActiveLeader);
    }

    [Fact]
    public void The_preferred_leader_wins_after_a_restart_in_which_the_nodes_connect_slowly()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 3);
        string[] nodes = ["leader", "follower1", "follower2"];
        cluster.Crash(nodes);
        cluster.KeepOnlyLinks(isSilent: false);
        Array.ForEach(nodes, cluster.Start);
        cluster.Wait(4);

        cluster.Heal();
        cluster.KeepOnlyLinks(isSilent: false, ("follower1", "follower2"));
        cluster.WaitUntil(() => cluster.GetRaft("follower1").FindPeer("follower2")!.IsConnected);
        cluster.Wait(0.3);
        cluster.Heal();
        cluster.Wait(10);

        Assert.Equal(("leader", 2), (cluster.Leader, cluster.GetRaft("leader").Term));
    }

    [Fact]
    public void Without_a_preferred_leader_nodes_that_connect_late_give_nobody_a_head_start()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 3);
        string[] nodes = ["leader", "follower1", "follower2"];
        cluster.ChangeSettings(settings => settings with { PreferredLeader = "" });
        cluster.Wait(1);
        cluster.Write("leader");
        cluster.Wait(1);
        cluster.Crash(nodes);
        cluster.KeepOnlyLinks(isSilent: false);
        Array.ForEach(nodes, cluster.Start);
        cluster.Wait(4);

        cluster.Heal();
        cluster.WaitUntil(() => cluster.GetRaft("follower1").FindPeer("follower2")!.IsConnected);
        cluster.Wait(1);

        Assert.NotNull(cluster.World.Leader);
    }

    // Seed 903300, in which a damaged node granted every pre-vote, and then could not store its vote.
    [Fact]
    public void A_candidate_that_keeps_losing_leaves_its_voters_to_the_others()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 5);
        string[] nodes = ["leader", "follower1", "follower2", "follower3", "follower4"];
        cluster.Crash(nodes);
        cluster.Partition("leader follower1 follower2 | follower2 follower3 follower4");
        cluster.World.Network.Filter = (from, to, message) =>
        {
            if (from != "follower1" || message is not VoteResponse vote)
            {
                return from != "follower1" || message is not PreVote;
            }

            cluster.World.GetMachine(to).Post(replica => replica.Receive(from, vote with { IsGranted = false }));
            return false;
        };

        Array.ForEach(nodes, cluster.Start);
        cluster.Wait(8);

        Assert.NotNull(cluster.World.Leader);
    }

    [Theory]
    [InlineData(3, false, 0.15)]
    [InlineData(6, false, 0.15)]
    [InlineData(3, true, 0.9)]
    [InlineData(6, true, 0.9)]
    public void One_election_replaces_a_failed_leader(int nodeCount, bool freezes, double maxSeconds)
    {
        for (var seed = 1; seed <= 20; seed++)
        {
            var cluster = new Scenario(writeQuorum: null, seed: seed, nodeCount: nodeCount);
            cluster.Update("leader", KeyOperation.Increment, count: seed);
            if (freezes)
            {
                cluster.World.GetMachine("leader").Pause(TimeSpan.FromSeconds(5));
            }
            else
            {
                cluster.Crash("leader");
            }

            cluster.Wait(maxSeconds);

            Assert.True(cluster.GetRaft(cluster.Leader) is { Term: 2, IsCaughtUp: true }, $"Seed {seed}");
        }
    }

    [Theory]
    [InlineData(3, 1)]
    [InlineData(6, 2)]
    public void A_minority_that_loses_its_connections_deposes_nobody(int nodeCount, int brokenCount)
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: nodeCount);
        for (var i = 1; i <= brokenCount; i++)
        {
            cluster.World.Network.BlockLink("leader", $"follower{i}", isSilent: false);
        }

        cluster.Wait(10);

        Assert.All(cluster.World.Machines, machine => Assert.Equal(1, machine.Replica!.Raft.Term));
    }

    // The winner of the first election still has its grants when it loses the connection to the next leader.
    [Fact]
    public void The_pre_votes_of_an_earlier_election_do_not_count()
    {
        var cluster = new Scenario();
        cluster.Crash("leader");
        cluster.Wait(0.3);
        Assert.Equal("follower1", cluster.Leader);
        cluster.StartTransfer("follower2");
        cluster.Wait(0.3);

        cluster.World.Network.BlockLink("follower1", "follower2", isSilent: false);
        cluster.Wait(2);

        Assert.Equal(3, cluster.GetRaft("follower1").Term);
    }

    [Theory]
    [InlineData(100)]
    [InlineData(1_000)]
    public void Distant_nodes_keep_their_leader_and_its_lease(int maxDelayMs)
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 3);
        for (var step = 1; step <= 4; step++)
        {
            cluster.World.Network.MaxDelayMs = maxDelayMs * step / 4;
            cluster.Wait(2);
        }

        cluster.Wait(600);

        Assert.Equal(1, cluster.GetRaft(cluster.Leader).Term);
        Assert.InRange(cluster.GetRaft("leader").LeaseDuration.TotalMilliseconds, 1.25 * maxDelayMs, 1_250);
    }

    [Fact]
    public void A_leader_that_is_elected_on_slow_links_soon_holds_a_lease_that_suits_them()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 3);
        cluster.World.Network.MaxDelayMs = 200;
        cluster.Wait(10);

        cluster.Crash("leader");
        cluster.WaitUntil(() => cluster.World.Leader?.Replica!.Raft.LeaseExpiresAt > TimeSpan.Zero);
        var successor = cluster.GetRaft(cluster.Leader);
        var term = successor.Term;
        cluster.Wait(0.1);

        Assert.InRange(successor.LeaseDuration.TotalMilliseconds, 400, 1_250);
        cluster.Wait(60);
        Assert.Equal(term, successor.Term);
        Assert.True(cluster.World.Leader!.Replica!.Reads.HasLease);
    }

    // The candidate's term reaches only the leader, whose reports and pre-votes then go on arriving at the others.
    [Fact]
    public void The_traffic_of_a_leader_that_has_stepped_down_does_not_delay_the_election()
    {
        var cluster = new Scenario(writeQuorum: null);
        cluster.World.Network.MaxDelayMs = 100;
        cluster.Wait(10);
        cluster.World.Network.Filter =
            (from, to, message) => message is not Rejected && (from != "follower5" || to == "leader");
        cluster.ForceCampaign("follower5");
        cluster.WaitUntil(() => cluster.World.Leader is null);
        cluster.Crash("follower5");

        cluster.Wait(2.5);

        Assert.NotNull(cluster.World.Leader);
    }

    [Fact]
    public void A_message_that_takes_longer_than_the_election_timeout_deposes_nobody()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 3);
        cluster.World.Network.UplinkBytesPerSecond = 20;

        cluster.Write("leader");
        cluster.Wait(1.2);

        Assert.True(cluster.LastIndexOf("follower1") < cluster.LastIndexOf("leader"));
        Assert.Equal(1, cluster.GetRaft("follower1").Term);
    }

    [Fact]
    public void A_leader_that_keeps_sending_bytes_but_no_heartbeat_is_replaced_in_the_end()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 3);
        cluster.World.Network.UplinkBytesPerSecond = 1;

        cluster.Write("leader");
        cluster.Wait(5.5);

        Assert.NotEqual("leader", cluster.Leader);
    }

    // The followers have just suspected the leader, so it has recently answered their pre-votes.
    [Fact]
    public void After_a_split_vote_no_candidate_waits_for_a_frozen_leader()
    {
        var splitCount = 0;
        for (var seed = 1; seed <= 20; seed++)
        {
            var cluster = new Scenario(writeQuorum: null, seed: seed, nodeCount: 3);
            foreach (var follower in cluster.World.Machines.Skip(1))
            {
                follower.Post(replica => replica.RaftNode.GiveUpOnLeader(LeaderChange.Unknown));
                cluster.Wait(0.25);
            }

            cluster.World.GetMachine("leader").Pause(TimeSpan.FromSeconds(10));
            cluster.World.Network.MaxDelayMs = 150;
            cluster.World.Network.Filter = (_, _, message) => message is not PreVoteResponse;
            cluster.Wait(1.5); // The rounds use up the tie-break.
            cluster.World.Network.Filter = null;
            cluster.Wait(3);

            Assert.NotEqual("leader", cluster.Leader);
            splitCount += cluster.GetRaft(cluster.Leader).Term > 2 ? 1 : 0;
        }

        Assert.NotEqual(0, splitCount);
    }

    [Fact]
    public void Followers_with_fast_clocks_that_cannot_elect_a_leader_keep_to_their_interval()
    {
        var cluster = new Scenario();
        cluster.Crash("follower4", "follower5");
        cluster.World.Machines.ForEach(machine => machine.ClockDrift = LeaderLease.MaxClockDrift);
        cluster.World.GetMachine("leader").Pause(TimeSpan.FromSeconds(10));
        var rounds = 0;
        cluster.World.Network.Filter = (from, to, message) =>
        {
            rounds += (from, to, message) is ("follower1", "follower2", PreVote) ? 1 : 0;
            return true;
        };

        cluster.Wait(3);

        Assert.InRange(rounds, 8, 11);
    }

    // It would find no receipt, and could tell the client that a committed write was rejected.
    [Fact]
    public void A_replaced_leader_does_not_recover_the_requests_that_were_lost_with_its_successor()
    {
        var cluster = new Scenario(writeQuorum: null, nodeCount: 3);
        cluster.Partition("leader | follower1 follower2");
        cluster.Wait(0.3);
        var session = new SimulatedProxySession(cluster.World, sessionId: 1);
        session.Connect(cluster.World.GetMachine("follower1"));
        session.LosesReplies = true;
        session.Send(KeyOperation.Increment);
        cluster.Wait(0.1);

        session.Connect(cluster.World.GetMachine("leader"));
        cluster.Wait(0.1);

        Assert.Equal(1, cluster.World.Counts.Get("recovery Unavailable"));
    }

    [Fact]
    public void The_warm_up_commits_a_write_in_each_of_three_terms() => Assert.Equal(
        [1, 2, 3], FailoverWarmUp.Run().Select(result => Assert.IsType<WriteResult.Success>(result).Term));

    [Fact]
    public void The_steps_of_a_failover_outlast_the_failback()
    {
        var cluster = new Scenario();
        cluster.WaitForLeaseRenewal();
        cluster.Crash("leader");
        cluster.Wait(1);
        var successor = cluster.World.Leader!;

        cluster.Start("leader");
        cluster.Wait(10);

        Assert.Equal("leader", cluster.Leader);
        Assert.Null(cluster.World.Leader!.Replica!.Reporting.Failovers.Last);
        var failover = successor.Replica!.Reporting.Failovers.Last!;
        Assert.Equal((2, "disconnected"), (failover.Term, failover.Cause.Reason));
        Assert.Equal("lease wait", failover.Steps.MaxBy(step => step.Seconds)!.Name);
        Assert.InRange(failover.Steps.Sum(step => step.Seconds), 0.1, 0.15);
    }
}
