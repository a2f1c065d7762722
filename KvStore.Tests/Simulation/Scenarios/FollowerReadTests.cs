using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>Tests reads under a read index (Rule 25 in docs/replication.md). The oracle checks each result.</summary>
public sealed class FollowerReadTests
{
    private const string Follower = "follower5";

    [Theory]
    [InlineData(nameof(ReadIndexRequest))]
    [InlineData(nameof(ReadIndexResponse))]
    public void A_request_is_repeated_after_a_lost_message(string lostType)
    {
        var cluster = new Scenario();
        cluster.Write("leader");
        cluster.World.Network.Filter = (_, _, message) => message.GetType().Name != lostType;
        var read = Read(cluster);
        cluster.Wait(0.1);
        Assert.False(read.IsCompleted);

        cluster.Heal();
        cluster.WaitUntil(() => read.IsCompleted);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Every_follower_answers_a_read_across_a_failover(bool usesLease)
    {
        var cluster = new Scenario();
        var consistency = usesLease ? ReadConsistency.Lease : ReadConsistency.Linearizable;
        cluster.Write("leader");
        cluster.World.Leader!.Pause(TimeSpan.FromMinutes(1));

        var reads = cluster.World.Machines[1..]
            .ConvertAll(machine => new SimulatedReader(cluster.World).Read(machine, consistency, "key"));

        cluster.WaitUntil(() => reads.TrueForAll(read => read.IsCompleted));
        Assert.NotEqual("leader", cluster.Leader);
    }

    [Theory]
    [InlineData(1, 1, true)]
    [InlineData(7, 1, true)]
    [InlineData(40, 30, true)]
    [InlineData(40, 1, false)]
    public void A_request_waits_briefly_for_a_crowd_to_return(int answeredCount, int returnedCount, bool isImmediate)
    {
        var cluster = new Scenario();
        var time = cluster.World.Time;
        var indexes = cluster.World.GetMachine(Follower).Replica!.ReadIndexes;
        var (requestedAt, sentAt, isDone) = (TimeSpan.Zero, TimeSpan.Zero, false);
        cluster.World.Network.Filter = (_, _, message) =>
        {
            if (message is ReadIndexRequest)
            {
                sentAt = time.Now;
            }

            return true;
        };
        cluster.Wait(1);

        indexes.Request(ReadIndexKind.Lease, (_, _) => time.Schedule(default, ReadAgain), clientCount: answeredCount);
        cluster.WaitUntil(() => isDone);

        Assert.Equal(isImmediate ? 0 : 4, (sentAt - requestedAt).TotalMilliseconds, tolerance: 0.5);

        void ReadAgain()
        {
            requestedAt = time.Now;
            indexes.Request(ReadIndexKind.Lease, (_, _) => isDone = true, clientCount: returnedCount);
        }
    }

    // The time of its Raft core stands still, and would never reach the end of the wait.
    [Fact]
    public void A_node_that_halts_while_it_waits_for_a_crowd_refuses_further_reads()
    {
        var cluster = new Scenario();
        var replica = cluster.World.GetMachine(Follower).Replica!;
        ReadOutcome? outcome = null;

        replica.ReadIndexes.Request(
            ReadIndexKind.Lease, (_, _) => cluster.World.Time.Schedule(default, ReadAndHalt), clientCount: 40);
        cluster.WaitUntil(() => outcome is not null);

        Assert.Equal(ReadOutcome.NotLeader, outcome);

        // The machine would restart the node before its second iteration.
        void ReadAndHalt()
        {
            replica.ReadIndexes.Request(ReadIndexKind.Lease, (result, _) => outcome = result);
            replica.Post(_ => throw new KvStore.Storage.DiskFullException("The disk is full.", new IOException()));
            replica.RunIteration();
            replica.RunIteration();
        }
    }

    [Fact]
    public void A_follower_that_knows_its_store_to_be_damaged_leaves_reads_to_other_nodes()
    {
        var cluster = new Scenario();
        var follower = cluster.World.GetMachine(Follower);
        ReadOutcome? outcome = null;
        cluster.World.Network.Filter = (_, _, message) => message is not RebuildGrant;
        follower.Post(replica => replica.RaftNode.MarkDamaged());

        follower.Post(replica => replica.ReadIndexes.Request(ReadIndexKind.Quorum, (result, _) => outcome = result));
        cluster.WaitUntil(() => outcome is not null);

        Assert.Equal(ReadOutcome.NotLeader, outcome);
    }

    [Fact]
    public void A_follower_that_cannot_catch_up_in_time_leaves_the_read_to_the_leader()
    {
        var cluster = new Scenario(configure: options => options with { WriteTimeout = TimeSpan.FromSeconds(1) });
        ReadOutcome? outcome = null;
        cluster.World.Network.Filter =
            (_, to, message) => to != Follower || message is not EntriesMessage { Count: > 0 };
        cluster.Write("leader");

        cluster.World.GetMachine(Follower)
            .Post(replica => replica.ReadIndexes.Request(ReadIndexKind.Quorum, (result, _) => outcome = result));
        cluster.WaitUntil(() => outcome is not null);

        Assert.Equal(ReadOutcome.NotLeader, outcome);
    }

    [Fact]
    public void A_value_that_a_failover_discards_is_never_returned()
    {
        var cluster = new Scenario();
        ReadUncommittedWrite(cluster);
        cluster.Partition("follower1 follower2 follower3 follower4");
        cluster.World.Network.Filter = null;
        cluster.AssertWritesResume();
        cluster.Heal();

        cluster.WaitUntil(() => cluster.World.Counts.Get($"read index commit wait {ReadOutcome.NotLeader}") == 1);
    }

    // A script that reads TIME can set its leader's clock ahead. The next leader may still renew the lock.
    [Fact]
    public void A_write_of_an_earlier_leader_does_not_set_the_time_of_a_read()
    {
        var cluster = new Scenario();
        var follower = cluster.World.GetMachine(Follower);
        var client = new SimulatedLockClient(cluster.World, isField: false);
        client.Renew(cluster.World.Leader!, ttlMs: 2_000);
        cluster.Wait(0.1);
        cluster.World.Leader!.Post(leader => leader.Clock.AdvancePast(leader.Clock.NowUs + 3_000_000));
        cluster.Write("leader");
        cluster.Crash("leader");
        for (var i = 0; i < 100; i++)
        {
            client.Read(follower, usesIndex: true);
            cluster.Wait(0.01);
        }

        client.Renew(cluster.World.Leader!);
        cluster.WaitUntil(() => cluster.World.Counts.Get("lock renewed") == 1);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_spare_follower_gets_entries_at_once_only_for_a_read(bool reads)
    {
        var cluster = new Scenario();
        var stepSeconds = EntrySender.SpareFollowerInterval.TotalSeconds / 5;
        cluster.World.Network.MaxDelayMs = 0.1;
        cluster.World.MaxSyncMs = 0.1;
        cluster.World.MaxBackgroundWorkMs = 1;
        for (var id = 1UL; id <= 2; id++)
        {
            cluster.Submit("leader", new SimulatedCommand(id, [("key", KeyOperation.Put)]));
            cluster.Wait(stepSeconds);
        }

        var read = reads ? Read(cluster) : Task.CompletedTask;
        cluster.Wait(stepSeconds);

        Assert.True(read.IsCompleted);
        Assert.Equal(reads, cluster.LastIndexOf(Follower) == cluster.LastIndexOf("leader"));
    }

    [Fact]
    public void A_read_waits_for_simulated_lag_and_does_not_shorten_it()
    {
        var cluster = new Scenario(lagMs: 1_000);
        cluster.Write("leader");
        var read = Read(cluster);
        cluster.Wait(0.89);

        Assert.False(read.IsCompleted);
        Assert.True(cluster.GetRaft(Follower).VisibleIndex < cluster.LastIndexOf("leader"));
        cluster.WaitUntil(() => read.IsCompleted);
    }

    // The second read arrives after a write, while the response from before that write is still on its way.
    internal static void ReadBehindDelayedResponse(Scenario cluster)
    {
        cluster.Write("leader");
        var deliver = DelayResponse(cluster, () => Read(cluster));
        cluster.Write("leader");
        var second = Read(cluster);
        deliver();
        cluster.WaitUntil(() => second.IsCompleted);
    }

    internal static void ReadUncommittedWrite(Scenario cluster)
    {
        cluster.World.Network.Filter =
            (_, to, message) => to == Follower || message is not EntriesMessage { Count: > 0 };
        cluster.Write("leader");
        _ = Read(cluster);
        cluster.Wait(0.5);
    }

    // The lock is renewed after the leader has responded, and its old expiry passes before the response arrives.
    internal static void RenewLockBehindDelayedResponse(Scenario cluster)
    {
        var client = AcquireLockUntilNearlyExpired(cluster);
        var deliver = DelayResponse(cluster, () => client.Read(cluster.World.GetMachine(Follower), usesIndex: true));
        client.Renew(cluster.World.Leader!);
        cluster.Wait(0.2);
        deliver();
    }

    // The renewal is only in the leader's log when the old expiry passes.
    internal static void ReadLockBeforeRenewalArrives(Scenario cluster)
    {
        var client = AcquireLockUntilNearlyExpired(cluster);
        cluster.DropEntriesAbove(0);
        client.Renew(cluster.World.Leader!);
        cluster.Wait(0.2);
        client.Read(cluster.World.GetMachine(Follower), usesIndex: true);
        cluster.Wait(0.2);
        cluster.Heal();
        cluster.Wait(3);
    }

    private static SimulatedLockClient AcquireLockUntilNearlyExpired(Scenario cluster)
    {
        var client = new SimulatedLockClient(cluster.World, isField: false);
        client.Renew(cluster.World.Leader!, ttlMs: 1_000);
        cluster.Wait(0.9);
        return client;
    }

    private static Task Read(Scenario cluster) =>
        new SimulatedReader(cluster.World).Read(cluster.World.GetMachine(Follower), ReadConsistency.Lease, "key");

    // Nothing reaches the follower until the returned action delivers the response, and later heals the network.
    private static Action DelayResponse(Scenario cluster, Action startRead)
    {
        ReadIndexResponse? response = null;
        cluster.World.Network.Filter = (_, to, message) =>
        {
            response ??= message as ReadIndexResponse;
            return to != Follower;
        };
        startRead();
        cluster.WaitUntil(() => response is not null);
        return () =>
        {
            cluster.World.GetMachine(Follower).Post(replica => replica.Receive("leader", response!));
            cluster.Wait(0.1);
            cluster.Heal();
        };
    }
}
