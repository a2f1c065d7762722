using System.Runtime.CompilerServices;
using System.Text;
using Google.Protobuf;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Tests.Simulation;

/// <summary>What a write that waits for admission costs, and what counts as the clients' load.</summary>
public sealed class AdmissionScenarioTests
{
    private Scenario _cluster = new(cacheBytes: 8 << 20);
    private ulong _lastId = 1_000;

    private Machine Leader => _cluster.World.Leader!;

    [Fact]
    public void A_large_write_keeps_no_result_in_memory_while_it_waits()
    {
        var write = ProposeHeld(txn => txn.Put("large"u8.ToArray(), new byte[Limits.LargeBytes + 1], 0));
        _cluster.WaitUntil(() => write.Wait.Reason == WaitReason.Proxy);

        Assert.False(write.IsExecuted);
    }

    [Fact]
    public void The_time_that_a_waiting_write_has_read_makes_no_other_write_run_again()
    {
        var runCount = 0;

        var waiting = ProposeHeld(txn => txn.Put("a"u8.ToArray(), BitConverter.GetBytes(txn.Clock.ReadUs()), 0));
        var other = Propose(txn =>
        {
            runCount++;
            txn.Put("b"u8.ToArray(), BitConverter.GetBytes(txn.Clock.ReadUs()), 0);
        });
        _cluster.WaitUntil(() => waiting.Wait.Reason == WaitReason.Proxy && other.State == CommandState.Logged);

        Assert.Equal(1, runCount);
    }

    [Fact]
    public void The_time_that_a_large_write_has_read_before_its_turn_makes_no_other_write_run_again()
    {
        _cluster = new(limits: new RaftLimits { MaxEntryBytes = 400, FragmentBytes = 100 }, cacheBytes: 8 << 20);
        var runCount = 0;

        Propose(txn => PutLarge(txn, "first"));
        var second = Propose(txn => PutLarge(txn, $"at {txn.Clock.ReadUs()}"));
        var other = Propose(txn =>
        {
            runCount++;
            txn.Put("b"u8.ToArray(), BitConverter.GetBytes(txn.Clock.ReadUs()), 0);
        });
        _cluster.WaitUntil(() => second.Wait.Reason == WaitReason.LargeWrite && other.State == CommandState.Logged);

        Assert.Equal(1, runCount);
    }

    [Theory]
    [InlineData(0.4, 0.4, true)]
    [InlineData(0.6, 0, true)] // The second write is small.
    [InlineData(0.6, 0.6, false)]
    public void A_large_write_counts_once_toward_the_quota(double firstShare, double secondShare, bool fitsSecond)
    {
        var headroomBytes = UseQuota();

        var first = Propose(txn => PutLarge(txn, "first", (int)(headroomBytes * firstShare)));
        var second = Propose(txn => PutLarge(txn, "other", (int)(headroomBytes * secondShare)));
        _cluster.WaitUntil(() => first.Result is not null && second.Result is not null);

        Assert.IsType<WriteResult.Success>(first.Result);
        Assert.Equal(fitsSecond, second.Result is WriteResult.Success);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)] // The large write reads the time, so the other one stays queued until its last entry.
    public void No_write_takes_the_space_of_a_large_one_during_its_run_or_right_after_it(bool isAfter)
    {
        var headroomBytes = UseQuota();
        var large = Propose(txn =>
        {
            PutLarge(txn, "first", (int)(headroomBytes * 0.6));
            txn.Put("now"u8.ToArray(), BitConverter.GetBytes(isAfter ? txn.Clock.ReadUs() : 0), 0);
        });
        WaitForFragments(bytes: headroomBytes * 0.4);

        var other = Propose(txn => PutUnsplit(txn, (int)(headroomBytes * 0.5)));
        _cluster.WaitUntil(() => large.Result is not null && other.Result is not null);

        Assert.IsType<WriteResult.Success>(large.Result);
        Assert.True(other.Result is WriteResult.Rejected { IsOutOfSpace: true });
    }

    [Fact]
    public void A_write_stops_waiting_for_the_space_of_a_large_one_that_was_canceled()
    {
        UseQuota();
        Leader.Propose(SimulatedEvictionOperator.CreateCommand(1, "0", "allkeys-lru"), _ => { });
        Propose(txn =>
        {
            txn.Select(1);
            PutUnsplit(txn, 60_000);
        });
        _cluster.Wait(2);
        Leader.WorkerTime = TimeSpan.FromMinutes(2); // Eviction finds no victims in time.
        Propose(txn =>
        {
            if (txn.Read("mutex"u8.ToArray()).Value is null)
            {
                PutLarge(txn, "first", 90_000);
            }
        });
        WaitForFragments(bytes: 1);
        var held = Propose(txn => PutUnsplit(txn, 70_000));
        _cluster.WaitUntil(() => held.Wait.Reason == WaitReason.Quota);

        Propose(txn => txn.Put("mutex"u8.ToArray(), "1"u8.ToArray(), 0));
        _cluster.Wait(1);

        Assert.IsType<WriteResult.Success>(held.Result);
    }

    [Fact]
    public void A_large_write_that_starts_over_is_not_refused_for_the_space_of_its_first_attempt()
    {
        var headroomBytes = UseQuota();
        var runCount = 0;
        var write = Propose(txn =>
        {
            runCount++;
            txn.Read("mutex"u8.ToArray());
            PutLarge(txn, "first", (int)(headroomBytes * 0.8));
        });
        WaitForFragments(bytes: headroomBytes * 0.4);

        Propose(txn => txn.Put("mutex"u8.ToArray(), "1"u8.ToArray(), 0));
        _cluster.WaitUntil(() => write.Result is not null);

        Assert.Equal(2, runCount);
        Assert.IsType<WriteResult.Success>(write.Result);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_read_counts_once_even_if_it_misses_the_cache(bool missesCache)
    {
        var replica = Leader.Replica!;
        var reads = replica.ReadExecutor;
        var read = new PendingCommand(key: default, arrivedAt: 1) { Execute = Read };
        var before = GetCount(replica.Pacer);

        var nextMode = reads.TryRead(ref read, reads.CreateTransaction(), ExecutionMode.Inline, out _);
        if (nextMode is { } mode)
        {
            _ = reads.ReadAsync(Read, ReadConsistency.Lease, mode: mode);
        }

        Assert.Equal(missesCache, nextMode is not null);
        Assert.Equal(before + 1, GetCount(replica.Pacer));

        void Read(Transaction txn)
        {
            if (missesCache && txn.Budget.IsCacheOnly)
            {
                throw new ExecutionInterruptedException(Interruption.NeedsDisk);
            }
        }
    }

    [Fact]
    public void The_storage_engine_sees_whether_the_node_is_busy()
    {
        var pacer = Leader.Replica!.Pacer;
        Assert.False(Leader.Disk.IsNodeBusy!());

        pacer.OnWrites(count: 1_000, bytes: 0);
        _cluster.WaitUntil(() => pacer.IsBusy);

        Assert.True(Leader.Disk.IsNodeBusy!());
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

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_count")]
    private static extern ref long GetCount(BackgroundPacer pacer);

    // A single key would not be split into fragments. The simulated cache misses keys of even length, so only a
    // prefix of odd length keeps the write on the loop.
    private static void PutLarge(Transaction txn, string prefix, int bytes = 20_000)
    {
        txn.BeginCommand(addsData: true);
        txn.Put(Encoding.UTF8.GetBytes($"{prefix}:1"), new byte[bytes / 2], 0);
        txn.Put(Encoding.UTF8.GetBytes($"{prefix}:2"), new byte[bytes / 2], 0);
    }

    private static void PutUnsplit(Transaction txn, int bytes)
    {
        txn.BeginCommand(addsData: true);
        txn.Put("one"u8.ToArray(), new byte[bytes], 0);
    }

    private void WaitForFragments(double bytes)
    {
        var raft = Leader.Replica!.Raft;
        var endOffset = raft.AppendedBytes + bytes;
        _cluster.WaitUntil(() => raft.AppendedBytes >= endOffset);
    }

    // Returns the headroom.
    private long UseQuota()
    {
        _cluster = new(
            limits: new RaftLimits { MaxEntryBytes = 4_000, FragmentBytes = 1_000 },
            cacheBytes: 8 << 20,
            configure: options => options with { QuotaBytes = 200_000 },
            prepare: world => world.Machines.ForEach(machine => machine.Disk.Volume = new(1L << 32)));
        return Leader.Replica!.Quota.GetHeadroomBytes();
    }

    private PendingCommand ProposeHeld(Action<Transaction> execute) =>
        Propose(execute, new SilentProxy(Leader.Replica!.Raft.Term));

    private PendingCommand Propose(Action<Transaction> execute, IRelayedCommand? relayed = null)
    {
        var command =
            new PendingCommand(key: default, arrivedAt: 1)
            {
                Fingerprint = ++_lastId,
                Execute = execute,
                Relayed = relayed,
            };
        Leader.Propose(command, _ => { });
        return command;
    }

    // It never receives the earlier replies for which its write waits.
    private sealed class SilentProxy(long term) : IRelayedCommand
    {
        public ReceiptWriter Receipts { get; } = new(new RelayAttempt(SessionId: 7, Number: 1, term));

        public bool StartWaitingForProxy() => true;

        public ByteString CreateReceipt() => throw new InvalidOperationException("The write must wait.");

        public void OnAnswered(WriteResult result) => throw new InvalidOperationException("The write must wait.");
    }
}
