namespace KvStore.Tests.Simulation;

/// <summary>Scenarios in which a process, a link or a disk works, but not well enough.</summary>
public sealed class GrayFailureTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void A_leader_without_a_majority_is_replaced_although_its_entries_outdate_every_pre_vote(int seed)
    {
        var cluster = new Scenario(writeQuorum: 3, seed: seed, limits: new RaftLimits());
        cluster.World.Network.MaxDelayMs = 300;
        cluster.Wait(5);
        cluster.Crash("follower3");
        cluster.World.Network.Filter = (from, to, _) => (from, to) is not ("leader", "follower1" or "follower2");

        for (var id = 1UL; id <= 400 && cluster.GetRaft("follower4").Term == 1; id++)
        {
            cluster.Submit("leader", new SimulatedCommand(id, [("a", KeyOperation.Put)]));
            cluster.Wait(0.02);
        }

        Assert.NotEqual(1, cluster.GetRaft("follower4").Term);
        cluster.WaitUntil(() => cluster.World.Leader is { Name: not "leader", Replica.Raft.IsCaughtUp: true });
    }

    [Fact]
    public void Pre_votes_from_nodes_that_the_leader_cannot_reach_do_not_count_towards_its_majority()
    {
        var cluster = new Scenario();

        // follower1 still follows the leader, and the others need its vote.
        cluster.Crash("follower5");
        cluster.World.Network.Filter = (from, to, _) => from != "leader" || to == "follower1";

        cluster.AssertWritesResume();
        Assert.NotEqual("leader", cluster.Leader);
    }

    [Fact]
    public void A_log_fetch_by_a_node_that_the_leader_cannot_reach_does_not_restore_its_majority()
    {
        var cluster = new Scenario(writeQuorum: 3);
        cluster.Crash("follower3");

        // Only follower1 asks for pre-votes, and only until it fetches, so no election overtakes the leader's reaction.
        cluster.World.Network.Filter = (from, to, message) => IsLinkUp(from, to)
            && (message is not PreVote
                || (from == "follower1" && cluster.World.Counts.Get(nameof(RaftEvent.LogFetchStarted)) == 0));
        cluster.Write("leader", count: 3);
        cluster.WaitUntil(() => cluster.LastIndexOf("follower1") == cluster.LastIndexOf("leader"));
        cluster.Wait(0.5);

        Assert.False(cluster.GetRaft("leader").HasActiveLeader);
        cluster.World.Network.Filter = (from, to, _) => IsLinkUp(from, to);
        cluster.AssertWritesResume();

        static bool IsLinkUp(string from, string to) => (from, to) is not ("leader", "follower1" or "follower2");
    }

    [Fact]
    public void A_leader_that_needs_a_follower_on_a_poor_link_hands_over_to_one_that_does_not()
    {
        var cluster = new Scenario(configure: options => options with { WriteTimeout = TimeSpan.FromSeconds(5) });

        // The leader has a majority only with follower2 and follower3, which hear its heartbeats but get no entries.
        cluster.World.Network.Filter = (from, to, message) => from != "leader"
            || to == "follower1"
            || (to is "follower2" or "follower3" && message is not AppendEntries { Count: > 0 });
        cluster.Write("leader");
        cluster.Wait(10);

        cluster.AssertWritesResume();
        cluster.Wait(60);
        Assert.NotEqual("leader", cluster.Leader);
        Assert.Equal(1, cluster.World.Counts.Get(nameof(RaftEvent.LeadershipTransferStarted)));

        cluster.Heal();
        cluster.WaitUntil(() => cluster.World.Leader?.Name == "leader");
    }

    [Fact]
    public void A_leader_whose_snapshots_keep_failing_hands_over_if_its_commits_are_late()
    {
        var cluster = new Scenario(
            retainedLogBytes: 100, configure: options => options with { WriteTimeout = TimeSpan.FromSeconds(5) });
        cluster.Crash("follower1");
        cluster.Write("leader", count: 20);
        cluster.Wait(10);

        // To commit, the leader needs follower1, which gets no snapshot chunks, or follower3, which gets no entries.
        cluster.World.Network.Filter = (from, to, message) => from != "leader"
            || to == "follower2"
            || (to is "follower1" or "follower3" && message is not (InstallSnapshot or AppendEntries { Count: > 0 }));
        cluster.Start("follower1");
        cluster.Write("leader");
        cluster.Wait(10);

        cluster.AssertWritesResume();
        Assert.NotEqual("leader", cluster.Leader);
    }

    [Fact]
    public void A_leader_that_reaches_everyone_but_keeps_losing_entries_hands_over()
    {
        var cluster = new Scenario(configure: options => options with { WriteTimeout = TimeSpan.FromSeconds(5) });
        cluster.World.Network.Filter = (from, _, message) =>
            from != "leader" || message is not AppendEntries { Count: > 0 };

        cluster.Write("leader");

        // The transfer fails, because its target gets no entries either.
        cluster.WaitUntil(() => cluster.World.Counts.Get(nameof(RaftEvent.LeadershipTransferFailed)) > 0);
        cluster.AssertWritesResume();
        Assert.NotEqual("leader", cluster.Leader);
        var term = cluster.GetRaft(cluster.Leader).Term;
        cluster.Wait(20);
        Assert.Equal(term, cluster.GetRaft(cluster.Leader).Term);

        cluster.Heal();
        cluster.WaitUntil(() => cluster.World.Leader?.Name == "leader");
    }

    // Its writes commit, but they need follower1 for their write quorum.
    [Fact]
    public void A_leader_that_reaches_everyone_but_keeps_losing_snapshot_chunks_hands_over()
    {
        var cluster = new Scenario(
            retainedLogBytes: 100,
            configure: options => options with { WriteTimeout = TimeSpan.FromSeconds(5) },
            nodeCount: 3);
        cluster.Crash("follower1");
        cluster.Write("leader", count: 20);
        cluster.Wait(30);
        cluster.World.Network.Filter = (from, _, message) => from != "leader" || message is not InstallSnapshot;

        cluster.Start("follower1");
        cluster.Wait(5);

        cluster.AssertWritesResume();
        Assert.Equal("follower2", cluster.Leader);
    }

    [Fact]
    public void A_leader_hands_over_if_its_followers_make_up_for_each_loss_but_never_catch_up()
    {
        var cluster = new Scenario(
            limits: new RaftLimits { MinWindowBytes = 1, MaxMessageBytes = 1 },
            configure: options => options with { WriteTimeout = TimeSpan.FromSeconds(5) },
            nodeCount: 3);
        var sentCount = 0;
        var downUntil = TimeSpan.Zero;
        cluster.World.Network.Filter = (from, to, message) =>
        {
            if ((from, to) != ("leader", "follower1") || message is not AppendEntries entries)
            {
                return true;
            }

            if (entries.Count > 0 && ++sentCount % 3 == 0)
            {
                downUntil = cluster.World.Time.Now + TimeSpan.FromSeconds(0.9);
            }

            return cluster.World.Time.Now >= downUntil;
        };

        cluster.Write("leader", count: 150);

        Assert.Equal("follower2", cluster.Leader);
    }

    [Fact]
    public void A_leader_whose_commits_were_late_only_while_its_followers_were_down_leads_on()
    {
        var cluster = new Scenario(
            writeQuorum: 1,
            configure: options => options with { WriteTimeout = TimeSpan.FromSeconds(5) },
            nodeCount: 3);
        cluster.Crash("follower1", "follower2");
        cluster.Write("leader");
        cluster.Wait(15);

        cluster.Start("follower1");
        cluster.Start("follower2");
        cluster.Write("leader", count: 100);

        Assert.Equal(1, cluster.GetRaft("leader").Term);
    }

    [Fact]
    public void A_preferred_leader_in_a_fast_crash_loop_lets_another_node_lead()
    {
        var cluster = new Scenario();

        // Without a response from every node, each new term has to wait for a lease that may have been granted.
        cluster.Crash("follower5");
        for (var i = 0; i < 20; i++)
        {
            cluster.World.Time.Schedule(TimeSpan.FromSeconds(i * 0.7), () =>
            {
                cluster.Crash("leader");
                cluster.Start("leader");
            });
        }

        cluster.Wait(0.1);
        cluster.AssertWritesResume();

        Assert.NotEqual("leader", cluster.Leader);
    }

    // Seed 282275199: each of its campaigns binds the voters, who are too far apart to elect another in between.
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void A_preferred_leader_that_crashes_in_every_campaign_lets_another_node_lead(int seed)
    {
        var cluster = new Scenario(seed: seed);
        var preferred = cluster.World.GetMachine("leader");
        cluster.Crash("follower5");
        cluster.World.Network.MinDelayMs = 250;
        cluster.World.Network.MaxDelayMs = 300;
        cluster.Wait(5);
        var campaignCount = 0;
        cluster.World.Network.Filter = (from, to, message) =>
        {
            if ((from, to) is ("leader", "follower1") && message is RequestVote)
            {
                campaignCount++;
                cluster.World.Time.Schedule(TimeSpan.FromSeconds(0.35), preferred.Restart);
            }

            // No other node gets a vote until the crash loop is under way.
            return message is not PreVote || from == "leader" || campaignCount >= 3;
        };
        preferred.Restart();
        cluster.WaitUntil(() => campaignCount == 3);

        cluster.AssertWritesResume();

        Assert.Equal(3, campaignCount);
    }

    [Fact]
    public void A_node_that_starts_during_an_election_does_not_depose_the_winner()
    {
        var cluster = new Scenario(nodeCount: 5);
        cluster.Wait(10);

        // The voters do not hear from the winner yet, as if they were far away.
        cluster.World.Network.Filter = (_, _, message) => message is not Probe;
        cluster.Crash("leader");
        cluster.WaitUntil(() => cluster.World.Leader is not null);
        var winner = cluster.GetRaft(cluster.Leader);
        var term = winner.Term;

        cluster.Start("leader");
        cluster.Wait(1);

        Assert.Equal((Role.Leader, term), (winner.Role, winner.Term));
    }

    [Fact]
    public void After_a_split_vote_no_candidate_waits_for_a_leader_that_sends_but_does_not_receive()
    {
        var campaignCount = 0L;
        const int ClusterCount = 20;
        for (var seed = 1; seed <= ClusterCount; seed++)
        {
            // With this latency and little jitter, votes are split once the first rounds have used up the tie-break.
            var timeouts = new RaftTimeouts(RaftTimeouts.Min);
            var cluster = new Scenario(
                writeQuorum: 1, seed: seed, configure: options => options with { Timeouts = timeouts }, nodeCount: 3);
            cluster.World.Network.MaxDelayMs = 100;
            cluster.World.Network.Filter = (_, to, message) => to != "leader" && message is not PreVoteResponse;
            cluster.Wait(5.5);
            cluster.World.Network.Filter = (_, to, _) => to != "leader";

            cluster.WaitUntil(() => cluster.GetRaft("follower1").Term > 1);
            cluster.Wait(2.5);

            Assert.NotEqual("leader", cluster.Leader);
            campaignCount += cluster.World.Counts.Get(nameof(RaftEvent.CampaignStarted)) - 1;
        }

        Assert.True(campaignCount > ClusterCount, "No vote was split.");
    }

    /// <summary>Seed 1523326: the deciding voter's fsyncs took 4 s, and so did each of two split votes.</summary>
    [Theory]
    [InlineData(3, 0, 3.5, false)]
    [InlineData(3, 0, 1.5, true)]
    [InlineData(3, 2, 3.5, true)] // The voter is not much slower than the candidates.
    [InlineData(5, 0, 3.5, true)] // The candidates are no majority.
    public void After_a_split_vote_candidates_wait_for_a_slow_voter_unless_they_are_faster_without_it(
        int nodeCount, double candidateSyncSeconds, double voterSyncSeconds, bool isDecidedByVoter)
    {
        var outcomes = new List<bool>();
        for (var seed = 1; seed <= 30; seed++)
        {
            var cluster = new Scenario(writeQuorum: 1, seed: seed, nodeCount: nodeCount);
            string[] candidates = ["follower1", "follower2"];
            cluster.World.Network.MaxDelayMs = 100;
            cluster.World.Network.Filter = (_, _, message) => message is not PreVoteResponse;
            cluster.Crash("leader");
            cluster.Start("leader");
            cluster.Wait(5); // The rounds use up the tie-break.
            var answers = new HashSet<(string From, string To)>(); // Nobody waits for a node without an answer.
            cluster.World.Network.Filter = (from, to, message) =>
            {
                if (message is PreVoteResponse && candidates.Contains(to))
                {
                    answers.Add((from, to));
                }

                return message is not PreVoteResponse || candidates.Contains(to);
            };
            cluster.World.Machines.ForEach(machine => machine.SyncTime =
                TimeSpan.FromSeconds(candidates.Contains(machine.Name) ? candidateSyncSeconds : voterSyncSeconds));
            var rivals = Array.ConvertAll(candidates, cluster.GetRaft);

            cluster.WaitUntil(() => rivals.Any(rival => rival.Term > 1));
            cluster.Wait(0.5);
            if (rivals.All(rival => rival is { Role: Role.Candidate, Term: 2 }) && answers.Count == 2 * (nodeCount - 1))
            {
                cluster.WaitUntil(() => rivals.Any(rival => rival.Role == Role.Leader));
                outcomes.Add(rivals.Any(rival => rival is { Role: Role.Leader, Term: 2 }));
            }
        }

        Assert.Equal([isDecidedByVoter], outcomes.Distinct());
    }

    [Fact]
    public void A_candidate_waits_for_a_slow_voter_if_the_node_that_has_answered_has_lost_its_vote()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3);
        var rebuilt = cluster.World.GetMachine("follower2");
        cluster.RestartWithEmptyDisk(rebuilt.Name);
        cluster.WaitUntil(() => rebuilt.Replica!.Raft.State.BelongsToCluster);
        cluster.World.Network.Filter = (_, to, message) => to != rebuilt.Name || message is RequestVote;
        cluster.Wait(1);
        var candidate = cluster.GetRaft("follower1");
        var term = candidate.Term;
        cluster.World.GetMachine("leader").SyncTime = TimeSpan.FromSeconds(3.5);

        cluster.ForceCampaign("follower1");

        cluster.WaitUntil(() => candidate.Role == Role.Candidate);
        cluster.WaitUntil(() => candidate.Role != Role.Candidate);
        Assert.True(rebuilt.IsAwaitingPromotion);
        Assert.Equal((Role.Leader, term + 1), (candidate.Role, candidate.Term));
    }

    [Fact]
    public void The_failed_campaigns_of_one_outage_delay_the_failback_only_once()
    {
        var cluster = new Scenario();
        cluster.World.Network.Filter = (_, _, message) => message is not VoteResponse;
        cluster.Crash("leader");
        cluster.Start("leader");
        cluster.Wait(90);

        cluster.Crash("leader");
        cluster.World.Network.Filter = (_, _, _) => true;
        cluster.AssertWritesResume();
        cluster.Start("leader");
        cluster.Wait(20);

        Assert.Equal("leader", cluster.Leader);
    }

    [Fact]
    public void An_isolated_leader_releases_blocked_clients_during_a_transfer()
    {
        var cluster = new Scenario();
        var leader = cluster.World.GetMachine("leader");
        new SimulatedQueueClient(cluster.World, 1).Pop(leader, ["queue"]);
        cluster.World.Network.Filter = (_, _, message) => message is not AppendEntries { Count: > 0 };
        leader.SyncTime = TimeSpan.FromSeconds(2);
        for (var i = 0; i < 20 && !leader.Replica!.Raft.IsTransferringLeadership; i++)
        {
            cluster.Write("leader");
            cluster.Wait(2);
        }

        Assert.True(leader.Replica!.Raft.IsTransferringLeadership);
        cluster.Crash("follower1", "follower2", "follower3", "follower4", "follower5");
        while (!leader.Replica.Raft.HasLostQuorum)
        {
            cluster.Wait(0.1);
        }

        cluster.Wait(1.1);

        Assert.Equal(0, leader.Replica.Writes.Queue.Blocked.Count);
    }

    [Fact]
    public void Failbacks_become_rare_if_the_preferred_leader_keeps_losing_its_elections()
    {
        var cluster = new Scenario();
        cluster.Crash("leader");
        cluster.AssertWritesResume();

        cluster.World.Network.Filter = (_, to, message) => to != "leader" || message is not VoteResponse;
        cluster.Start("leader");
        cluster.Wait(120);

        // The delays are 2, 4, 8, 16, 32 and 64 s.
        Assert.InRange(cluster.World.Counts.Get(nameof(RaftEvent.LeadershipTransferStarted)), 2, 6);
    }

    [Theory]
    [InlineData(5)] // The queue is full after every fsync.
    [InlineData(60)] // The target needs several round trips to catch up.
    public void A_busy_leader_with_a_slow_disk_transfers_leadership_at_the_first_attempt(int queueLength)
    {
        var limits = new RaftLimits { MaxPendingEntries = queueLength, MinWindowBytes = 1, MaxMessageBytes = 1 };
        var cluster = new Scenario(limits: limits);
        cluster.World.GetMachine("leader").SyncTime = TimeSpan.FromSeconds(1.9); // Too fast to count as a hang.

        cluster.Write("leader", count: 200);

        Assert.NotEqual("leader", cluster.Leader);
        Assert.Equal(1, cluster.World.Counts.Get(nameof(RaftEvent.LeadershipTransferStarted)));
    }

    [Fact]
    public void Applying_bulk_writes_to_a_slow_disk_does_not_hold_up_the_leadership_transfer()
    {
        // The target needs many round trips to catch up, and each of them commits a write.
        var limits = new RaftLimits { MaxPendingEntries = 60, MinWindowBytes = 1, MaxMessageBytes = 1 };
        var cluster = new Scenario(limits: limits);
        cluster.World.Network.MaxDelayMs = 40;
        cluster.World.GetMachine("leader").SyncTime = TimeSpan.FromSeconds(1.8); // Too fast to count as a hang.

        for (var i = 1UL; i <= 600; i++)
        {
            // The rows of every third ID are packed, which makes three of them a bulk write.
            cluster.Submit("leader", new SimulatedCommand(
                3 * i, [("a", KeyOperation.Put), ("b", KeyOperation.Put), ("c", KeyOperation.Put)]));
            cluster.Wait(0.1);
        }

        Assert.NotEqual("leader", cluster.Leader);
        Assert.Equal(0, cluster.World.Counts.Get(nameof(RaftEvent.LeadershipTransferFailed)));
    }

    /// <summary>Seed 975553: the fsyncs of applying made each round trip of the probes take 6 s.</summary>
    [Fact]
    public void A_leader_with_a_slow_disk_applies_nothing_while_it_has_to_probe_its_quorum()
    {
        var cluster = new Scenario();
        var leader = cluster.World.GetMachine("leader");
        var state = leader.Store!.State;
        cluster.World.Machines.ForEach(machine => machine.SyncTime = TimeSpan.FromSeconds(0.2));
        for (var i = 1UL; !leader.Replica!.Policies.Disk.IsSlow || !HasBacklog(); i++)
        {
            cluster.Submit("leader", new SimulatedCommand(
                3 * i, [("a", KeyOperation.Put), ("b", KeyOperation.Put), ("c", KeyOperation.Put)]));
            cluster.Wait(0.1);
        }

        cluster.World.Network.Filter = (_, _, message) => message is not KvStore.Raft.Probe;
        cluster.World.Network.BreakConnections(leader, TimeSpan.Zero);
        cluster.WaitUntil(() => !leader.Replica.Raft.Followers.Any(follower => follower.IsProbed));
        var index = state.ApplyingIndex;
        Assert.True(HasBacklog());

        cluster.Wait(5);
        Assert.Equal(index, state.ApplyingIndex);

        cluster.World.Network.Filter = null;
        cluster.WaitUntil(() => state.AppliedIndex > index);

        bool HasBacklog() => state.ApplyingIndex < leader.Replica!.Raft.ApplicableIndex;
    }

    [Fact]
    public void The_fsyncs_of_applying_bulk_writes_also_reveal_a_slow_disk()
    {
        var cluster = new Scenario();
        var leader = cluster.World.GetMachine("leader");
        var syncCount = leader.Disk.SyncCount;
        leader.SyncTime = TimeSpan.FromSeconds(1.5);
        cluster.Submit("leader", new SimulatedCommand(
            3, [("a", KeyOperation.Put), ("b", KeyOperation.Put), ("c", KeyOperation.Put)]));

        cluster.WaitUntil(() => leader.Replica!.Policies.Disk.IsSlow);

        // One fsync of the log, and two of the ingestion.
        Assert.Equal(3, leader.Disk.SyncCount - syncCount);
    }

    [Fact]
    public void Leadership_returns_to_a_node_whose_disk_was_slow_even_if_nothing_is_written()
    {
        var cluster = new Scenario();
        var preferred = cluster.World.GetMachine("leader");
        preferred.SyncTime = TimeSpan.FromSeconds(3);
        cluster.Write("leader", count: 150);
        cluster.Wait(15);
        Assert.NotEqual("leader", cluster.Leader);

        preferred.SyncTime = null;
        Simulation.AssertConvergence(cluster.World);
    }
}
