using KvStore.Node.Execution;
using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>Scenarios in which nodes are added and removed (Rule 22).</summary>
public sealed class MembershipScenarioTests
{
    /// <summary>Adding a node takes four entries, and removing one takes two.</summary>
    public static TheoryData<bool, int, bool> Steps { get; } = CreateSteps();

    [Theory]
    [MemberData(nameof(Steps))]
    public void A_change_survives_a_crash_of_the_leader_at_each_step(bool isAdding, int step, bool isReplicated)
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 5, spareCount: 1);
        var index = cluster.LastIndexOf("leader") + step;
        cluster.DropEntriesAbove(isReplicated ? index : index - 1);

        Assert.True(isAdding ? cluster.AddMember("follower5") : cluster.RemoveMember("follower4"));
        cluster.WaitUntil(() => cluster.LastIndexOf("leader") >= index);
        cluster.Wait(0.01);
        cluster.Crash("leader");
        cluster.Heal();

        cluster.AssertWritesResume();
        cluster.Start("leader");
        Simulation.AssertConvergence(cluster.World);
        var isLost = step == 1 && !isReplicated;
        Assert.Equal(isLost ? 5 : isAdding ? 6 : 4, cluster.World.Members.Count);
    }

    [Fact]
    public void A_cluster_grows_from_one_node_to_nine_and_shrinks_to_another_one()
    {
        var cluster = new Scenario(writeQuorum: 0, nodeCount: 1, spareCount: 8);
        var names = cluster.World.Machines.ConvertAll(machine => machine.Name);
        cluster.Write("leader", count: 3);

        names[1..].ForEach(name => Assert.True(cluster.AddMember(name)));
        AssertMembers(cluster, [.. names]);
        Assert.Equal(1, cluster.GetRaft("leader").Settings!.WriteQuorum);
        foreach (var name in names[..^1])
        {
            Remove(cluster, name);
            cluster.AssertWritesResume();
        }

        AssertMembers(cluster, "follower8");
        Assert.Equal(0, cluster.GetRaft("follower8").Settings!.WriteQuorum);
    }

    [Theory]
    [InlineData("leader", "follower1")]
    [InlineData("follower1", "leader")]
    public void The_last_of_two_nodes_restarts_alone(string removed, string remaining)
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 2);
        cluster.Write("leader");

        Remove(cluster, removed);
        cluster.Crash(removed, remaining);
        cluster.Start(remaining);

        cluster.AssertWritesResume();
        AssertMembers(cluster, remaining);
    }

    [Fact]
    public void A_retry_succeeds_although_fewer_followers_remain_than_its_first_attempt_needed()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 2);
        var command = new SimulatedCommand(Id: 100, [("key", KeyOperation.Put)], IsIdempotent: true);
        cluster.Submit("leader", command);
        cluster.Wait(1);
        Remove(cluster, "follower1");

        WriteResult? result = null;
        cluster.Submit("leader", command.CreateRetry(), retried => result = retried);
        cluster.Wait(1);

        Assert.True(result is WriteResult.Success { IsDuplicate: true }, $"The result is {result}.");
    }

    // One node commits alone in a cluster of two, so the second may know nothing of the last two entries.
    [Fact]
    public void The_second_node_votes_although_it_still_takes_itself_for_a_learner()
    {
        var cluster = new Scenario(writeQuorum: 0, nodeCount: 1, spareCount: 1);
        cluster.DropEntriesAbove(cluster.LastIndexOf("leader") + 2);
        cluster.AddMember("follower1");
        cluster.WaitUntil(() => cluster.World.Oracle.CommittedConfig.IsVoter("follower1"));

        cluster.Crash("leader", "follower1");
        cluster.Heal();
        cluster.Start("leader");
        cluster.Start("follower1");

        cluster.AssertWritesResume();
        AssertMembers(cluster, "leader", "follower1");
    }

    [Fact]
    public void An_outgoing_leader_hands_over_and_its_successor_completes_the_removal()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3);
        var term = cluster.GetRaft("leader").Term;

        Remove(cluster, "leader");

        AssertMembers(cluster, "follower1", "follower2");
        Assert.Equal(term + 1, cluster.GetRaft(cluster.Leader).Term);
        Assert.Equal("", cluster.GetRaft(cluster.Leader).Settings!.PreferredLeader);
    }

    [Fact]
    public void A_committed_write_that_only_the_outgoing_node_still_has_survives()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 4);
        cluster.World.Network.Filter =
            (_, to, message) => to == "follower3" || message is not EntriesMessage { Count: > 0 };
        cluster.Write("leader");
        Assert.Equal(cluster.LastIndexOf("leader"), cluster.World.Oracle.CommitIndex);
        Assert.True(cluster.RemoveMember("follower3"));
        cluster.Wait(0.1);

        cluster.Crash("leader");
        cluster.Heal();

        cluster.AssertWritesResume();
        cluster.Start("leader");
        AssertMembers(cluster, "leader", "follower1", "follower2");
    }

    [Fact]
    public void A_node_that_was_down_learns_of_its_removal_and_disturbs_no_leader()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 4);
        cluster.Crash("leader");
        cluster.AssertWritesResume();
        Remove(cluster, "leader");
        var term = cluster.GetRaft(cluster.Leader).Term;

        cluster.Start("leader"); // It takes itself for the preferred leader, and campaigns at once.
        cluster.Wait(10);

        Assert.True(cluster.GetRaft("leader").IsRemoved);
        Assert.Equal(term, cluster.GetRaft(cluster.Leader).Term);
        cluster.Partition("leader");
        cluster.World.GetMachine("leader").Restart();
        Assert.True(cluster.GetRaft("leader").IsRemoved);
    }

    [Fact]
    public void A_removed_node_passes_a_members_term_to_a_leader_that_has_not_seen_the_removal_commit()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 4);
        var removalIndex = cluster.LastIndexOf("leader") + 2; // The entry after the joint configuration.
        cluster.World.Network.Filter = (_, _, message) => message.CommitIndex < removalIndex;
        Remove(cluster, "follower3");
        cluster.Wait(0.1);
        cluster.Crash("leader");
        cluster.DropEntriesAbove(removalIndex); // The successor cannot commit anything.
        cluster.WaitUntil(() => cluster.World.Leader is not null);
        var successor = cluster.Leader;
        var candidate = successor == "follower1" ? "follower2" : "follower1";
        cluster.WaitUntil(() => cluster.GetRaft(candidate).State.Clock.IsSynchronizedInTerm);
        var term = cluster.GetRaft(successor).Term;

        // Only the removed node can tell the successor of the election.
        cluster.World.Network.Filter = (from, to, _) => from != candidate || to != successor;
        cluster.ForceCampaign(candidate);
        cluster.WaitUntil(() => cluster.World.Leader is null);

        Assert.Equal(term + 1, cluster.GetRaft(successor).Term);
        Assert.Equal(term + 1, cluster.GetRaft("follower3").Term);
        Assert.True(cluster.GetRaft(successor).CommitIndex < removalIndex);
        cluster.Heal();
        cluster.AssertWritesResume();
        cluster.Start("leader");
        AssertMembers(cluster, "leader", "follower1", "follower2");
    }

    [Fact]
    public void An_isolated_leader_that_is_removed_stops_serving_when_the_network_heals()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 4);
        cluster.Partition("leader | follower1 follower2 follower3");
        cluster.Write("leader", count: 3);
        cluster.AssertWritesResume();
        Remove(cluster, "leader");

        cluster.Heal();

        AssertMembers(cluster, "follower1", "follower2", "follower3");
        Assert.True(cluster.GetRaft("leader").IsRemoved);
    }

    // The log removes the node and adds it again, twice. Neither removal applies to the node that replays them.
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_node_that_is_added_back_replays_its_own_removal(bool keepsData)
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 4);
        cluster.Crash("follower3");
        Remove(cluster, "follower3");
        Assert.True(cluster.AddMember("follower3"));
        Remove(cluster, "follower3");
        if (!keepsData)
        {
            cluster.World.GetMachine("follower3").Wipe();
        }

        cluster.Start("follower3");
        cluster.Wait(3);
        Assert.True(cluster.AddMember("follower3"));

        AssertMembers(cluster, "leader", "follower1", "follower2", "follower3");
        Assert.Equal(0, cluster.World.Counts.Get(nameof(RaftEvent.SnapshotInstalled)));
    }

    // The joiner's latest configuration is one whose members have all left.
    [Fact]
    public void A_joiner_that_restarts_while_it_replays_old_configurations_is_promoted()
    {
        var cluster = new Scenario(writeQuorum: 0, nodeCount: 1, spareCount: 2);
        var index = cluster.LastIndexOf("leader");
        cluster.AddMember("follower1");
        AssertMembers(cluster, "leader", "follower1");
        Remove(cluster, "leader");
        cluster.DropEntriesAbove(index + 1);
        cluster.AddMember("follower2");
        cluster.WaitUntil(() => cluster.LastIndexOf("follower2") > 0);

        cluster.Wait(3);
        cluster.World.GetMachine("follower2").Restart();
        cluster.Wait(3);
        cluster.Heal();

        AssertMembers(cluster, "follower1", "follower2");
    }

    // All initial nodes end up removed and empty. Either a probe or JOIN is the only sign that their cluster exists.
    [Theory]
    [InlineData(true, false)]
    [InlineData(false, true)]
    public void An_empty_first_node_does_not_bootstrap_a_second_cluster(bool isProbed, bool othersJoin)
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3, spareCount: 1);
        var clusterId = cluster.World.ClusterId;
        cluster.World.Network.Filter = (_, to, message) => to != "leader" || (isProbed && message is Probe);
        cluster.RestartWithEmptyDisk("leader");
        cluster.AssertWritesResume();
        cluster.WaitUntil(() => !isProbed || cluster.GetRaft("leader").ClusterId == clusterId);
        Assert.True(cluster.AddMember("follower3"));
        cluster.WaitUntil(() => cluster.World.Oracle.CommittedConfig is { IsSettled: true, Members.Count: 4 });
        foreach (var name in (string[])["leader", "follower1", "follower2"])
        {
            cluster.Wait(3); // A new leader has to find out which voters are healthy.
            Remove(cluster, name);
        }

        foreach (var machine in cluster.World.Machines[1..3])
        {
            machine.Wipe();
            machine.Joins = othersJoin;
            machine.Start();
        }

        cluster.World.GetMachine("leader").Restart();
        Assert.Equal(0, cluster.LastIndexOf("leader"));
        cluster.Heal();
        cluster.Wait(10);

        Assert.Equal(clusterId, cluster.World.ClusterId);
        var problem = new ClusterDiagnosis(cluster.GetRaft("leader"), network: null!, _ => null).DescribeProblem();
        Assert.Equal(isProbed, problem!.Contains("this node is empty", StringComparison.Ordinal));
        Assert.True(cluster.AddMember("leader"));
        AssertMembers(cluster, "leader", "follower3");
    }

    // Seed 282274700: every log ends up empty, but the first node has been probed by the second leader.
    [Fact]
    public void A_cluster_whose_leaders_lose_their_disks_before_the_first_commit_is_bootstrapped_again()
    {
        var cluster = new Scenario(nodeCount: 5, prepare: world => world.Network.Filter = (from, to, message) =>
            message is not EntriesMessage { Count: > 0 } || (from, to) is ("leader", "follower2"));
        cluster.WaitUntil(() => cluster.LastIndexOf("follower2") == 1);
        cluster.RestartWithEmptyDisk("leader");
        cluster.WaitUntil(() => cluster.GetRaft("leader").LeaderId == "follower2");
        cluster.Wait(0.1);
        cluster.RestartWithEmptyDisk("follower2");
        Assert.All(cluster.World.Machines, machine => Assert.Equal(0, cluster.LastIndexOf(machine.Name)));

        cluster.Heal();

        cluster.AssertWritesResume();
    }

    [Fact]
    public void A_node_that_missed_a_change_follows_a_leader_that_it_has_never_heard_of()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3, spareCount: 1);
        cluster.Crash("follower2");
        cluster.AddMember("follower3");
        cluster.WaitUntil(() => cluster.World.Oracle.CommittedConfig is { IsSettled: true, Members.Count: 4 });
        Remove(cluster, "leader");
        cluster.Wait(1);

        cluster.Crash("leader", "follower1", "follower3");
        cluster.Start("follower2");
        cluster.Start("follower3");

        cluster.AssertWritesResume();
    }

    [Fact]
    public void A_stopping_node_gets_no_leadership()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3);
        cluster.World.GetMachine("leader").BeginShutdown();
        cluster.WaitUntil(() => cluster.World.Leader is { Name: not "leader" });
        var successor = cluster.Leader;
        var electionCount = cluster.World.Counts.Get("election");

        cluster.Wait(20); // Otherwise the preferred leader would take over again.
        Assert.Equal(electionCount, cluster.World.Counts.Get("election"));

        cluster.Crash(successor);
        cluster.AssertWritesResume();
        Assert.NotEqual("leader", cluster.Leader);
    }

    // Three of the five old voters are healthy, but only two of the four new ones.
    [Fact]
    public void A_rebuild_during_a_change_needs_a_healthy_majority_of_both_halves()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 5);
        cluster.DropEntriesAbove(cluster.LastIndexOf("leader"));
        Assert.True(cluster.RemoveMember("follower4"));
        cluster.Crash("follower3");

        RebuildTests.DamageStore(cluster, "follower1");
        Assert.Equal(0, cluster.World.Counts.Get("store set aside"));

        cluster.Heal();
        cluster.Start("follower3");
        AssertMembers(cluster, "leader", "follower1", "follower2", "follower3");
        Assert.Equal(1, cluster.World.Counts.Get("store set aside"));
    }

    /// <summary>
    /// Goes from five nodes to six. Three of the six can commit, while the other three are a majority of the five.
    /// </summary>
    internal static void AddSixthNodeDuringPartition(Scenario cluster)
    {
        var listingIndex = cluster.LastIndexOf("leader") + 2; // Of the entry that lists the learner's store.
        cluster.World.Network.Filter = (from, _, message) =>
            from != "leader" || message is not EntriesMessage { Count: > 0 } sent || sent.FirstIndex <= listingIndex;
        cluster.AddMember("follower5");
        cluster.WaitUntil(() => cluster.LastIndexOf("leader") > listingIndex);
        cluster.Partition("follower2 follower3 follower4");
        cluster.AssertWritesResume();
        cluster.World.Network.Filter = null;
        cluster.Partition("leader follower1 follower5 | follower2 follower3 follower4");
        cluster.Wait(5);
    }

    /// <summary>Goes from four nodes to three, while only the outgoing node receives entries.</summary>
    internal static void RemoveOnlyReachableFollower(Scenario cluster)
    {
        cluster.World.Network.Filter =
            (_, to, message) => to == "follower3" || message is not EntriesMessage { Count: > 0 };
        cluster.RemoveMember("follower3");
        cluster.Wait(1);
    }

    /// <summary>Goes from four nodes to three, of which two are a majority, although not of the four.</summary>
    internal static void SplitInHalvesDuringRemoval(Scenario cluster)
    {
        cluster.World.Network.Filter = (_, to, _) => to != "leader";
        cluster.RemoveMember("follower3");
        cluster.Wait(0.1);
        cluster.Partition("leader follower3 | follower1 follower2");
        cluster.Wait(10);
    }

    /// <summary>Needs two acknowledgements from one follower and a learner.</summary>
    internal static void WriteWhileLearnerCatchesUp(Scenario cluster)
    {
        cluster.Crash("follower2");
        cluster.AddMember("follower3");
        cluster.Write("leader");
    }

    /// <summary>Delivers a delayed <see cref="TimeoutNow"/> to a node that does not know of its removal.</summary>
    internal static void CampaignAfterRemoval(Scenario cluster)
    {
        cluster.World.Network.Filter = (_, to, _) => to != "follower3";
        Remove(cluster, "follower3");
        cluster.ForceCampaign("follower3");
        cluster.Wait(1);
    }

    internal static void RestartAfterRemoval(Scenario cluster)
    {
        cluster.Crash("follower3");
        Remove(cluster, "follower3");
        cluster.Start("follower3");
        Simulation.AssertConvergence(cluster.World);
    }

    private static TheoryData<bool, int, bool> CreateSteps()
    {
        var steps = new TheoryData<bool, int, bool>();
        foreach (var (isAdding, step) in new[] { (true, 1), (true, 2), (true, 3), (true, 4), (false, 1), (false, 2) })
        {
            steps.Add(isAdding, step, false);
            steps.Add(isAdding, step, true);
        }

        return steps;
    }

    private static void Remove(Scenario cluster, string name)
    {
        cluster.WaitUntil(() => cluster.World.Leader?.Replica!.Raft is { } raft && raft.CommitIndex == raft.LastIndex);
        Assert.True(cluster.RemoveMember(name));
        cluster.WaitUntil(() => !cluster.World.IsMember(cluster.World.GetMachine(name)));
    }

    private static void AssertMembers(Scenario cluster, params string[] names)
    {
        Simulation.AssertConvergence(cluster.World);
        Assert.Equal(names, cluster.World.Members.Select(machine => machine.Name));
    }
}
