using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>What a write that waits for admission costs, and what counts as the clients' load.</summary>
public sealed class AdmissionScenarioTests
{
    private readonly Scenario _cluster = new(cacheBytes: 8 << 20);
    private ulong _lastId = 1_000;

    private Machine Leader => _cluster.World.Leader!;

    [Fact]
    public void A_large_write_keeps_no_result_in_memory_while_it_waits_for_the_previous_lease()
    {
        ElectSuccessorBeforeLockExpires();

        var write = Propose(txn =>
        {
            txn.Read("mutex"u8.ToArray());
            txn.Put("large"u8.ToArray(), new byte[Limits.LargeBytes + 1], 0);
        });
        _cluster.WaitUntil(() => write.Wait.Reason == WaitReason.PreviousLease);

        Assert.False(write.IsExecuted);
    }

    [Fact]
    public void The_time_that_a_waiting_write_has_read_makes_no_other_write_run_again()
    {
        ElectSuccessorBeforeLockExpires();
        var runCount = 0;

        var waiting = Propose(txn =>
        {
            txn.Read("mutex"u8.ToArray());
            txn.Put("a"u8.ToArray(), BitConverter.GetBytes(txn.Clock.ReadUs()), 0);
        });
        var other = Propose(txn =>
        {
            runCount++;
            txn.Put("b"u8.ToArray(), BitConverter.GetBytes(txn.Clock.ReadUs()), 0);
        });
        _cluster.WaitUntil(() => waiting.Wait.Reason == WaitReason.PreviousLease && other.State == CommandState.Logged);

        Assert.Equal(1, runCount);
    }

    [Fact]
    public void A_small_request_that_writes_much_makes_the_leader_busy()
    {
        var pacer = Leader.Replica!.Pacer;

        Propose(txn => txn.Put("k"u8.ToArray(), new byte[1 << 20], 0));

        _cluster.WaitUntil(() => pacer.IsBusy);
    }

    [Fact]
    public void A_node_that_has_halted_is_no_longer_busy()
    {
        var replica = Leader.Replica!;
        replica.Pacer.OnWrites(count: 1_000, bytes: 0);
        _cluster.WaitUntil(() => replica.Pacer.IsBusy);

        replica.Health.Fail(new StorageException("A simulated failure."));

        _cluster.WaitUntil(() => !replica.Pacer.IsBusy);
    }

    // The old leader keeps its lease until after the lock has expired.
    private void ElectSuccessorBeforeLockExpires()
    {
        Propose(txn => txn.Put("mutex"u8.ToArray(), "1"u8.ToArray(), txn.NowMs + 70));
        _cluster.Wait(0.02);
        _cluster.ForceCampaign("follower1");
        _cluster.Partition("leader | follower1 follower2 follower3 follower4 follower5");
        _cluster.WaitUntil(() => _cluster.Leader == "follower1");
        _cluster.Wait(0.01);
    }

    private PendingCommand Propose(Action<Transaction> execute)
    {
        var command = new PendingCommand([], arrivedAt: 1) { Fingerprint = ++_lastId, Execute = execute };
        Leader.Propose(command, _ => { });
        return command;
    }
}
