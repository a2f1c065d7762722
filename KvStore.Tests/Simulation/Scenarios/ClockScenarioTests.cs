using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Tests the cluster time and the Unix time through steps of wall clocks and failovers (Rule 15).</summary>
public sealed class ClockScenarioTests
{
    private const long HourMs = 3_600_000;

    public static MatrixTheoryData<int, int> StepsAndMajorities => new([8, -2], [4, 6]);

    [Theory]
    [MemberData(nameof(StepsAndMajorities))]
    public void The_Unix_time_follows_a_majority_within_a_second_and_the_cluster_time_stays(int hours, int count)
    {
        var cluster = new Scenario();

        Step(cluster.World.Machines[^count..], hours); // With four, the leader's own clock is wrong.
        cluster.Wait(1);

        Assert.All(cluster.World.Machines, machine => AssertTimes(cluster, machine, hours));
        Assert.Equal(1, cluster.World.Counts.Get("WallClocksStepped"));
    }

    [Theory]
    [InlineData(8, 6, 3)]
    [InlineData(-2, 6, 3)]
    [InlineData(8, 5, 2)]
    [InlineData(-2, 2, 1)]
    public void The_clocks_of_no_majority_change_nothing(int hours, int nodeCount, int count)
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: nodeCount);

        Step(cluster.World.Machines[..count], hours);
        cluster.Wait(60);

        Assert.All(cluster.World.Machines, machine => AssertTimes(cluster, machine, hours: 0));
    }

    [Fact]
    public void A_wrong_clock_changes_nothing_while_the_node_that_would_outvote_it_is_down()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3);
        cluster.Crash("follower2");

        Step([cluster.World.GetMachine("follower1")], hours: -2);
        cluster.Wait(60);

        AssertTimes(cluster, cluster.World.Leader!, hours: 0);
    }

    [Fact]
    public void Responses_that_have_waited_do_not_pass_for_clocks_that_are_behind()
    {
        var cluster = new Scenario();
        cluster.World.Network.MinDelayMs = 700;
        cluster.World.Network.MaxDelayMs = 700;

        cluster.Wait(60);

        Assert.Equal(0, cluster.World.Counts.Get("WallClocksStepped"));
    }

    [Theory]
    [InlineData(8, 0)]
    [InlineData(-2, 0)]
    [InlineData(8, 0.26)]
    [InlineData(-2, 0.26)]
    public void The_next_leader_follows_a_step_once(int hours, double secondsBeforeCrash)
    {
        var cluster = new Scenario();
        Step(cluster.World.Machines, hours);
        cluster.Wait(secondsBeforeCrash);

        cluster.Crash("leader");
        cluster.Wait(3);

        AssertTimes(cluster, cluster.World.Leader!, hours);
    }

    [Theory]
    [InlineData(8)]
    [InlineData(-2)]
    public void A_restart_of_all_nodes_after_a_step_changes_no_TTL(int hours)
    {
        var cluster = new Scenario();

        RestartAfterStep(cluster, hours);

        AssertTimes(cluster, cluster.World.Leader!, hours);
    }

    [Fact]
    public void A_step_is_logged_only_once_all_nodes_can_read_it()
    {
        var cluster = new Scenario(prepare: world => world.Machines[^1].Format = FormatVersions.ClockSteps - 1);
        Step(cluster.World.Machines, hours: 8);
        cluster.Wait(3);
        AssertTimes(cluster, cluster.World.Leader!, hours: 0);

        cluster.World.Machines[^1].Format = FormatVersions.ClockSteps;
        cluster.World.Machines[^1].Restart();
        cluster.Wait(3);

        AssertTimes(cluster, cluster.World.Leader!, hours: 8);
    }

    [Fact]
    public void The_target_of_a_transfer_continues_from_the_time_at_which_its_predecessor_stopped()
    {
        var cluster = new Scenario();
        LetSuccessorFallBehind(cluster);
        KeepReading(cluster, cluster.World.Leader!);

        cluster.StartTransfer("follower1");
        cluster.WaitUntil(() => cluster.World.Leader?.Name == "follower1");
        KeepReading(cluster, cluster.World.Leader!);
        cluster.Wait(3);

        Assert.InRange(cluster.World.Oracle.ReportedTime.Term, 2, long.MaxValue);
    }

    // After a correction, the time that a node shows stands still until its clock has caught up.
    [Fact]
    public void The_target_of_a_transfer_continues_from_a_time_that_its_predecessor_was_holding()
    {
        var cluster = new Scenario();
        cluster.World.Leader!.Post(leader => leader.Clock.AdvancePast(leader.Clock.NowUs + 95_000));
        KeepReading(cluster, cluster.World.Leader);
        cluster.Wait(0.025);

        cluster.StartTransfer("follower1");
        cluster.WaitUntil(() => cluster.World.Leader?.Name == "follower1");
        KeepReading(cluster, cluster.World.Leader!);
        cluster.Wait(1);

        Assert.InRange(cluster.World.Oracle.ReportedTime.Term, 2, long.MaxValue);
    }

    [Theory]
    [InlineData(8)]
    [InlineData(-2)]
    public void A_node_keeps_the_cluster_time_that_it_has_learned_in_the_step_that_halts_it(int hours)
    {
        var cluster = new Scenario();
        var follower = cluster.World.GetMachine("follower1");
        follower.Crash();
        cluster.Wait(1);
        follower.WallClockSkew = TimeSpan.FromHours(hours);
        Replica? halted = null;
        cluster.World.Network.Filter = (from, to, message) =>
        {
            if (to != follower.Name || message is not AppendEntries)
            {
                return true;
            }

            follower.Post(replica => FailOnLearningTime(replica, from, message));
            return false;
        };

        follower.Start();
        cluster.WaitUntil(() => halted is not null);

        Assert.True(halted!.Raft.IsHalted);
        Assert.InRange(halted.NowMs - cluster.World.Time.NowMs, -100, 100);

        void FailOnLearningTime(Replica replica, string from, Message message)
        {
            if (halted is not null)
            {
                return;
            }

            replica.RaftNode.Step(from, message);
            if (replica.Raft.State.Clock.IsSynchronized)
            {
                halted = replica;
                throw new DiskFullException("A simulated lack of space.");
            }
        }
    }

    internal static void RestartAfterSleep(Scenario cluster) => RestartAfterStep(cluster, hours: 8);

    // The old leader serves reads until its lease ends, and its successor is asked from the moment of its election.
    internal static void FailOverToNodeThatIsBehind(Scenario cluster)
    {
        var old = cluster.World.Leader!;
        LetSuccessorFallBehind(cluster);
        KeepReading(cluster, old);
        cluster.WaitForLeaseRenewal();
        cluster.World.Network.Filter = static (from, to, _) => from != "leader" && to != "leader";
        cluster.Wait(0.05);
        cluster.ForceCampaign("follower1");
        cluster.WaitUntil(() => cluster.World.Leader?.Name == "follower1");
        KeepReading(cluster, cluster.World.Leader!);
        cluster.Wait(3);
    }

    // A follower's time is behind by the delay of the leader's messages, once it has slewed back that far. The others
    // are near the leader, so its lease is shorter than that delay.
    private static void LetSuccessorFallBehind(Scenario cluster)
    {
        var network = cluster.World.Network;
        network.Filter = (from, to, _) =>
        {
            network.MinDelayMs = (from, to) == ("leader", "follower1") ? 400 : 1;
            network.MaxDelayMs = network.MinDelayMs;
            return true;
        };
        cluster.Wait(60);
    }

    private static void KeepReading(Scenario cluster, Machine machine)
    {
        for (var i = 0; i < 200; i++)
        {
            cluster.World.Time.Schedule(
                TimeSpan.FromMilliseconds(10 * i),
                () => machine.Read(txn => txn.Read("key"u8), ReadConsistency.Lease, _ => { }));
        }
    }

    private static void RestartAfterStep(Scenario cluster, int hours)
    {
        Step(cluster.World.Machines, hours);
        cluster.Wait(1);
        cluster.World.Machines.ForEach(machine => machine.Crash());
        cluster.Wait(30);
        cluster.World.Machines.ForEach(machine => machine.Start());
        cluster.AssertWritesResume();
    }

    private static void Step(List<Machine> machines, int hours) =>
        machines.ForEach(machine => machine.WallClockStep = TimeSpan.FromHours(hours));

    private static void AssertTimes(Scenario cluster, Machine machine, int hours)
    {
        var clock = machine.Replica!.Clock;
        Assert.InRange(clock.NowMs - cluster.World.Time.NowMs, -100, 100);
        Assert.InRange(clock.UnixNowMs - cluster.World.Time.NowMs - (hours * HourMs), -100, 100);
    }
}
