using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Tests.Redis;
using KvStore.Transport;

namespace KvStore.Tests.Simulation;

/// <summary>Tests Rule 19 on a simulated cluster of six nodes with a write quorum of 2.</summary>
public sealed class QuotaScenarioTests
{
    private static readonly SimulatedVolume Full = SimulatedVolume.Large.Fill(spareBytes: 0);

    private readonly Scenario _cluster = new();
    private ulong _lastId = 1_000;

    [Fact]
    public void A_full_cluster_refuses_only_growth_and_resumes_by_itself()
    {
        Assert.IsType<WriteResult.Success>(Run(KeyOperation.Put));
        SetVolumes(_cluster, Full);

        AssertRefused(Run(KeyOperation.Put));
        Assert.IsType<WriteResult.Success>(Run(KeyOperation.Delete));
        Assert.All(_cluster.World.Machines, machine => Assert.True(HasAlarm(machine)));
        Assert.Equal("leader", _cluster.Leader);

        SetVolumes(_cluster, SimulatedVolume.Large);
        Assert.IsType<WriteResult.Success>(Run(KeyOperation.Put));
        Assert.All(_cluster.World.Machines, machine => Assert.False(HasAlarm(machine)));
    }

    [Theory]
    [InlineData(0, false)] // Only the reserve is left.
    [InlineData(-250_000, true)] // So is the part of it that workers may use.
    public void A_deletion_logs_its_large_reply_within_the_overdraft_and_succeeds_beyond(int spareBytes, bool isLost)
    {
        var cluster = new Scenario(limits: new RaftLimits { MaxEntryBytes = 400, FragmentBytes = 100 });
        cluster.Write("leader");
        SetVolumes(cluster, SimulatedVolume.Large.Fill(spareBytes));
        var command = CreateCommand(KeyOperation.Delete);
        using var receipts = new ReceiptWriter(new RelayAttempt(7, Number: 1, cluster.GetRaft("leader").Term));
        var knowledge = cluster.World.Oracle.CaptureClientKnowledge(command.Keys);
        var execution = new RelayedExecution(command, knowledge, 1, receipts) { PaddedBytes = 500 };

        WriteResult? result = null;
        cluster.Submit("leader", command, completed => result = completed, execution);
        cluster.Wait(1);

        Assert.IsType<WriteResult.Success>(result);
        Assert.Equal(isLost, execution.HasLostReply);
    }

    [Theory]
    [InlineData(0, true)]
    [InlineData(-250_000, false)]
    public void A_job_larger_than_the_overdraft_is_taken_while_any_of_that_is_left(int spareBytes, bool isAccepted)
    {
        SetVolumes(_cluster, SimulatedVolume.Large.Fill(spareBytes));
        var quota = _cluster.World.Leader!.Replica!.Quota;
        using var store = new CommandHarness();
        store.Run("RPUSH", "jobs", new string('x', (int)quota.GetOverdraftBytes() + 1), "next");

        var txn = store.Prepare("LMOVE", "jobs", "worker", "LEFT", "LEFT");
        txn.CreateEntry();

        Assert.InRange(txn.Entry!.DataBytes, quota.GetOverdraftBytes() + 1, long.MaxValue);
        Assert.Equal(isAccepted, quota.CanOverdraw(txn, excessBytes: txn.Entry.DataBytes));
    }

    [Fact]
    public void A_leader_with_space_takes_no_job_that_would_use_up_the_reserve_of_its_followers()
    {
        var followers = _cluster.World.Machines.Select(machine => machine.Name).Where(name => name != _cluster.Leader);
        SetVolumes(_cluster, SimulatedVolume.Large);
        SetVolumes(_cluster, SimulatedVolume.Large.Fill(spareBytes: 0), [.. followers]);
        var quota = _cluster.World.Leader!.Replica!.Quota;
        using var store = new CommandHarness();
        store.Run("RPUSH", "jobs", new string('x', (int)SimulatedVolume.Large.CapacityBytes / 8), "next");

        var txn = store.Prepare("LMOVE", "jobs", "worker", "LEFT", "LEFT");
        txn.CreateEntry();

        Assert.NotEqual(0, quota.GetOverdraftBytes());
        Assert.False(quota.CanOverdraw(txn, excessBytes: txn.Entry!.DataBytes));
    }

    [Theory]
    [InlineData(null, null)]
    [InlineData(0L, 100_000L)]
    public void The_more_a_write_helps_to_empty_the_store_the_later_it_is_refused(long? minFreeBytes, long? quotaBytes)
    {
        var cluster = new Scenario(
            configure: options => options with { MinFreeDiskBytes = minFreeBytes, QuotaBytes = quotaBytes });
        SetVolumes(cluster, quotaBytes is null ? Full : SimulatedVolume.Large);
        var quota = cluster.World.Leader!.Replica!.Quota;
        using var store = new CommandHarness();
        store.Run("RPUSH", "jobs", "a", "b");
        const string Lock = "EVAL \"redis.call('SET', 'lock', 1, 'EX', 9)\" 0";
        string[] commands = ["SET k v", "EXPIRE jobs 9", Lock, "LMOVE jobs worker LEFT LEFT", "LPOP jobs"];

        var acceptedKilobytes = Array.ConvertAll(commands, command =>
        {
            var txn = store.Prepare(RedisClient.SplitArguments(command));
            return Enumerable.Range(0, 100).Count(kilobytes => quota.CanOverdraw(txn, kilobytes << 10));
        });

        Assert.Equal(acceptedKilobytes.Distinct().Order(), acceptedKilobytes);
        Assert.Equal(0, acceptedKilobytes[0]);
        Assert.Equal(100, acceptedKilobytes[^1]);
    }

    [Fact]
    public void A_retry_of_a_stored_write_succeeds_in_a_full_cluster()
    {
        var command = CreateCommand(KeyOperation.Put) with { IsIdempotent = true };
        Run(command);
        SetVolumes(_cluster, Full);

        Assert.True(Assert.IsType<WriteResult.Success>(Run(command.CreateRetry())).IsDuplicate);
    }

    [Fact]
    public void Writes_continue_while_the_nodes_with_space_can_elect_a_leader()
    {
        SetVolumes(_cluster, Full, "follower1", "follower2");
        Assert.IsType<WriteResult.Success>(Run(KeyOperation.Put));
        Assert.False(HasAlarm(_cluster.World.Leader!));

        SetVolumes(_cluster, Full, "follower3");
        var reason = AssertRefused(Run(KeyOperation.Put)).Reason;
        Assert.Contains("follower1, follower2, follower3", reason, StringComparison.Ordinal);
        Assert.True(HasAlarm(_cluster.World.Leader!));
    }

    [Fact]
    public void A_follower_that_is_down_does_not_count_as_having_space()
    {
        SetVolumes(_cluster, Full, "follower1");
        _cluster.Crash("follower4", "follower5");
        _cluster.Wait(1);

        AssertRefused(Run(KeyOperation.Put));
    }

    [Fact]
    public void A_full_leader_hands_over_until_it_has_space_again()
    {
        SetVolumes(_cluster, Full, "follower1");
        SetVolumes(_cluster, Full, "leader");
        _cluster.Wait(30);

        Assert.Equal("follower2", _cluster.Leader);
        Assert.Equal(1, _cluster.World.Counts.Get(nameof(RaftEvent.LeadershipTransferStarted)));
        Assert.IsType<WriteResult.Success>(Run(KeyOperation.Put));

        SetVolumes(_cluster, SimulatedVolume.Large);
        _cluster.Wait(10);
        Assert.Equal("leader", _cluster.Leader);
    }

    [Fact]
    public void A_leader_that_reaches_too_few_nodes_with_space_yields_to_one_that_reaches_enough()
    {
        var cluster = new Scenario(configure: options => options with { WriteTimeout = TimeSpan.FromSeconds(5) });
        SetVolumes(cluster, Full, "follower1");

        cluster.World.Network.BlockLink("leader", "follower4", isSilent: false);
        cluster.World.Network.BlockLink("leader", "follower5", isSilent: false);

        cluster.AssertWritesResume();
        cluster.Wait(60);
        Assert.Equal(2, cluster.GetRaft(cluster.Leader).Term);
    }

    // Each attempt holds up the deletes that would make room.
    [Fact]
    public void A_full_leader_whose_transfers_fail_backs_off_but_keeps_trying()
    {
        var cluster = new Scenario(writeQuorum: 1, nodeCount: 3);
        cluster.World.Network.Filter = (_, _, message) => message is not TimeoutNow;
        SetVolumes(cluster, Full, "leader");

        cluster.Wait(120);

        Assert.InRange(cluster.World.Counts.Get(nameof(RaftEvent.LeadershipTransferStarted)), 10, 30);
        cluster.Heal();
        cluster.Wait(13);
        Assert.NotEqual("leader", cluster.Leader);
    }

    [Fact]
    public void A_new_leader_waits_for_reports_before_it_accepts_a_write()
    {
        SetVolumes(_cluster, Full);
        SetVolumes(_cluster, SimulatedVolume.Large, "follower1");
        _cluster.ForceCampaign("follower1");
        while (!_cluster.World.GetMachine("follower1").IsLeader)
        {
            _cluster.Wait(0.000_01);
        }

        AssertRefused(Run(KeyOperation.Put));
    }

    [Fact]
    public void A_node_needs_twice_its_margin_to_resume()
    {
        const int MarginBytes = 2 * (1 << 18) / 32;
        var justAboveMargin = SimulatedVolume.Large.Fill(spareBytes: MarginBytes + 8_000);
        SetVolumes(_cluster, justAboveMargin);
        Assert.IsType<WriteResult.Success>(Run(KeyOperation.Put));

        SetVolumes(_cluster, Full);
        SetVolumes(_cluster, justAboveMargin);

        AssertRefused(Run(KeyOperation.Put));
    }

    [Fact]
    public void A_quiet_node_drops_the_log_of_deleted_data_including_what_it_applied_last()
    {
        SetVolumes(_cluster, SimulatedVolume.Large);
        foreach (var operation in (KeyOperation[])[KeyOperation.Put, KeyOperation.Delete])
        {
            for (var i = 0; i < 40; i++)
            {
                _cluster.Submit("leader", new SimulatedCommand(++_lastId, [($"{i}".PadRight(50, 'k'), operation)]));
            }

            _cluster.Wait(2);
        }

        _cluster.Wait(12);

        // The log is discarded in batches, and some nodes have received all deletes in one.
        var replicas = _cluster.World.Machines.ConvertAll(machine => machine.Replica!);
        Assert.All(replicas, replica => Assert.Equal(replica.Raft.LastIndex, replica.Store.Log.DurableAppliedIndex));
        Assert.Contains(replicas, replica => replica.Raft.GetLogBytesAfter(0) < 500);
    }

    internal static void WriteToFullCluster(Scenario cluster)
    {
        SetVolumes(cluster, Full);
        cluster.Write("leader");
        SetVolumes(cluster, SimulatedVolume.Large);
    }

    // All writes arrive before any follower can report that it has filled up.
    internal static void SendBurstToSmallFollowers(Scenario cluster)
    {
        const int KeyBytes = 9_000;
        var volume = SimulatedVolume.Large.Fill(spareBytes: 25_000);
        SetVolumes(cluster, volume);
        SetVolumes(cluster, SimulatedVolume.Large, "leader");
        for (var id = 1UL; id <= 3; id++)
        {
            cluster.Submit("leader", new SimulatedCommand(id, [($"{id}".PadRight(KeyBytes, 'k'), KeyOperation.Put)]));
        }

        cluster.Wait(2);
        var usage = volume.Measure(cluster.World.GetMachine("follower1").Disk, ColumnFamily.StateA);
        Assert.True(usage.StateBytes > KeyBytes, "No write was accepted.");
        if (usage.AvailableBytes < volume.CapacityBytes / 4)
        {
            cluster.World.Oracle.Fail($"Bounded Resources: a burst of writes left follower1 with {usage}.");
        }

        SetVolumes(cluster, SimulatedVolume.Large);
    }

    // Without names, the volumes of all nodes. Waits until the leader knows.
    private static void SetVolumes(Scenario cluster, SimulatedVolume volume, params string[] names)
    {
        var machines = names.Length == 0 ? cluster.World.Machines : names.Select(cluster.World.GetMachine).ToList();
        machines.ForEach(machine => machine.Disk.Volume = volume);
        cluster.Wait(3);
    }

    private static bool HasAlarm(Machine machine) => machine.Replica!.Alarms.IsActive(AlarmKind.Quota);

    private static WriteResult.Rejected AssertRefused(WriteResult? result)
    {
        var rejected = Assert.IsType<WriteResult.Rejected>(result);
        Assert.True(rejected.IsOutOfSpace, rejected.Reason);
        return rejected;
    }

    private SimulatedCommand CreateCommand(KeyOperation operation) => new(++_lastId, [("key", operation)]);

    private WriteResult? Run(KeyOperation operation) => Run(CreateCommand(operation));

    private WriteResult? Run(SimulatedCommand command)
    {
        WriteResult? result = null;
        _cluster.Submit(_cluster.Leader, command, completed => result = completed);
        _cluster.Wait(1);
        return result;
    }
}
