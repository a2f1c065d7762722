using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Tests Rule 24 on a simulated cluster. Database 1 is the cache.</summary>
public sealed class EvictionScenarioTests
{
    private const int ValueBytes = 939;
    private const int KeyBytes = 1_000; // With the name, the prefix of database 1, and the overhead.
    private const int Limit = 100 * KeyBytes;
    private const int LastSlot = HashSlot.Count - 1;

    private readonly List<WriteResult> _results = [];
    private Scenario _cluster = CreateCluster(new RaftLimits());
    private ulong _lastId;
    private long _peakBytes;

    private Machine Leader => _cluster.World.Leader!;

    private long SizeBytes => Leader.Store!.State.GetTotals([1]).SizeBytes;

    [Fact]
    public void Writers_that_outrun_eviction_wait_and_stay_near_the_limit()
    {
        Configure($"{Limit}", "allkeys-lru");
        _cluster.World.MaxBackgroundWorkMs = 50;

        Write(first: 0, count: 1_000);

        AssertAllSucceed(1_000);
        Assert.InRange(_peakBytes, Limit, Limit * 1.04);
        Assert.InRange(SizeBytes, Limit * 0.98, Limit);
        Assert.Equal(1_000 - (SizeBytes / KeyBytes), Leader.Store!.State.EvictedKeyCount);
    }

    [Theory]
    [InlineData("allkeys-lru", true)]
    [InlineData("allkeys-lfu", true)]
    [InlineData("allkeys-lrm", false)]
    public void A_read_protects_a_key_if_the_policy_says_so(string policy, bool isProtected)
    {
        Configure($"{Limit}", policy);
        Write(first: 0, count: 100);
        AssertAllSucceed(100);

        Assert.Equal(10, CountKeys(first: 0, count: 10, isUse: true));
        Write(first: 100, count: 50);

        AssertAllSucceed(150);
        Assert.Equal(isProtected ? 10 : 0, CountKeys(first: 0, count: 10));
        Assert.Equal((0, 50), (CountKeys(first: 10, count: 40), CountKeys(first: 100, count: 50)));
    }

    [Fact]
    public void Volatile_ttl_evicts_what_expires_first_and_then_refuses_writes()
    {
        Configure($"{Limit}", "volatile-ttl");
        Write(first: 0, count: 20, ttlSeconds: 2_000);
        Write(first: 20, count: 20, ttlSeconds: 1_000);
        Write(first: 40, count: 75);
        AssertAllSucceed(115);
        Assert.Equal(20, CountKeys(first: 0, count: 20));

        Write(first: 115, count: 100);
        _cluster.WaitUntil(() => _results.Count == 215);

        Assert.Equal((0, 75), (CountKeys(first: 0, count: 40), CountKeys(first: 40, count: 75)));
        Assert.True(Assert.IsType<WriteResult.Rejected>(_results.Find(IsRefused)).ExceedsSizeLimit);
        Assert.InRange(SizeBytes, Limit, Limit * 1.04);
    }

    [Fact]
    public void Writes_go_on_while_a_lowered_limit_is_being_reached()
    {
        Write(first: 0, count: 5_000, valueBytes: 0);
        AssertAllSucceed(5_000);
        Write(first: 5_000, count: 5_000, valueBytes: 0);
        AssertAllSucceed(10_000);
        (_peakBytes, _cluster.World.MaxBackgroundWorkMs) = (0, 200);
        Leader.Propose(SimulatedEvictionOperator.CreateCommand(1, "1000", "allkeys-lru"), _ => { });
        Write(first: 10_000, count: 1, valueBytes: 0);

        AssertAllSucceed(10_001);

        Assert.True(_peakBytes > 100_000, $"The write was answered only at a size of {_peakBytes} bytes.");
        _cluster.WaitUntil(() => SizeBytes <= 1_000);
        Assert.InRange(SizeBytes, 900, 1_000);
    }

    [Fact]
    public void Large_writes_and_large_evictions_do_not_wait_for_each_other_forever()
    {
        _cluster = CreateCluster(new RaftLimits { MaxEntryBytes = 400, FragmentBytes = 10_000 });
        Configure($"{Limit}", "allkeys-random");
        Write(first: 0, count: 90);
        AssertAllSucceed(90);

        Write(first: 90, count: 10, valueBytes: 40_000);

        AssertAllSucceed(100);
        Assert.InRange(SizeBytes, 1, Limit);
    }

    [Fact]
    public void Held_writes_are_answered_when_the_leader_is_deposed_and_its_successor_evicts()
    {
        Configure($"{Limit}", "allkeys-lru");
        _cluster.World.MaxBackgroundWorkMs = 3_000;
        Write(first: 0, count: 1_000);
        _cluster.WaitUntil(() => _results.Count > 0);
        _cluster.Partition("leader | follower1 follower2 follower3 follower4 follower5");
        _cluster.World.MaxBackgroundWorkMs = 5;

        _cluster.WaitUntil(() => _results.Count == 1_000 && _cluster.World.Leader is { Name: not "leader" });

        Assert.Contains(_results, result => result.NeedsAnotherLeader);
        _cluster.WaitUntil(() => SizeBytes <= Limit && Leader.Store!.State.EvictedKeyCount > 0);
    }

    [Fact]
    public void A_leader_that_has_lost_its_quorum_holds_no_write()
    {
        _cluster = new Scenario(nodeCount: 3, writeQuorum: 1, limits: new RaftLimits(), cacheBytes: 8 << 20);
        Configure($"{Limit}", "allkeys-lru");
        _cluster.Crash("follower1", "follower2");
        _cluster.WaitUntil(() => Leader.Replica!.Raft.HasLostQuorum);

        Write(first: 0, count: 200);
        _cluster.Wait(0.5);

        Assert.Equal(96, _results.Count(result => result.NeedsAnotherLeader));
    }

    [Fact]
    public void A_full_quota_evicts_from_a_cache_to_make_room_for_another_database()
    {
        UseCacheUnderQuota();
        Write(first: 0, count: 150);
        AssertAllSucceed(150);

        Write(first: 0, count: 100, database: 0);
        AssertAllSucceed(250);
        Assert.InRange(SizeBytes, 20 * KeyBytes, 100 * KeyBytes);

        Write(first: 100, count: 200, database: 0);
        _cluster.Wait(60);
        Assert.Equal((450, 0), (_results.Count, SizeBytes));
        Assert.False(Assert.IsType<WriteResult.Rejected>(_results.Find(IsRefused)).ExceedsSizeLimit);
    }

    [Fact]
    public void A_write_that_exceeds_the_quota_by_itself_evicts_nothing()
    {
        UseCacheUnderQuota();
        Write(first: 0, count: 50);
        AssertAllSucceed(50);

        Write(first: 50, count: 1, valueBytes: 300_000);
        _cluster.Wait(1);

        Assert.True(_results.Count == 51 && IsRefused(_results[^1]));
        Assert.Equal(50 * KeyBytes, SizeBytes);
    }

    [Fact]
    public void A_large_write_is_answered_while_a_cache_churns_at_the_quota()
    {
        UseCacheUnderQuota();
        Write(first: 0, count: 140, database: 0);
        AssertAllSucceed(140);
        var isAnswered = false;

        for (var second = 0; second < 90 && !isAnswered; second++)
        {
            Write(first: 10 * second, count: 10);
            if (second == 10)
            {
                Leader.Propose(CreatePut(number: 140, valueBytes: 80_000, database: 0), _ => isAnswered = true);
            }

            _cluster.Wait(1);
        }

        Assert.True(isAnswered);
    }

    [Theory]
    [InlineData(true, false, false, 30)]
    [InlineData(true, true, false, 5)]
    [InlineData(false, false, false, 30)]
    [InlineData(false, true, false, 5)]
    [InlineData(false, false, true, 5)]
    public void A_pipeline_waits_for_space_once_and_less_long_if_the_client_has_gone_or_slots_move(
        bool isQuota, bool isClientGone, bool hasForeignKeys, int timeoutSeconds)
    {
        _cluster = CreateCluster(new RaftLimits(), quotaBytes: isQuota ? 200_000 : null, writeTimeoutSeconds: 5);
        if (hasForeignKeys)
        {
            var map = new SlotMap("id", "a", [new(0, LastSlot - 1, "a"), new(LastSlot, LastSlot, "b")])
            {
                Move = new("move", "b", "a", SlotSet.Parse($"{LastSlot}"), Epoch: 2, MovePhase.Importing),
            };
            Leader.Propose(CreateCommand(database: 0, txn => txn.TryAssignSlots(map)), _ => { });
        }

        Configure(isQuota ? "0" : $"{Limit}", "allkeys-lru");
        Write(first: 0, count: 100);
        AssertAllSucceed(100);
        Leader.WorkerTime = TimeSpan.FromMinutes(2); // Eviction finds no victims in time.
        Write(first: 100, count: 150);
        var pipeline = new CommandPipeline();
        var writes = Enumerable.Range(250, 12).Select(number => new PendingCommand(key: default, arrivedAt: 1)
        {
            Execute = CreatePut(number, ValueBytes, database: 1).Execute,
            Fingerprint = ++_lastId,
            Pipeline = pipeline,
            ClientClosed = new CancellationToken(canceled: isClientGone),
        }).ToList();
        (WaitReason Reason, TimeSpan Duration) wait = default;
        Leader.Replica!.Writes.Waits.OnEnded = (command, reason, duration, _) =>
        {
            if (command == writes[0])
            {
                wait = (reason, duration);
            }
        };

        writes[..10].ForEach(write => Leader.Propose(write, _ => { }));
        _cluster.Wait(timeoutSeconds + 1);

        var refusals = writes[..10].Select(write => Assert.IsType<WriteResult.Rejected>(write.Result));
        Assert.All(refusals, refusal => Assert.Equal(isQuota || hasForeignKeys, refusal.IsOutOfSpace));
        Assert.Equal(isQuota ? WaitReason.Quota : WaitReason.SizeLimit, wait.Reason);
        Assert.Equal(timeoutSeconds, wait.Duration.TotalSeconds, tolerance: 0.1); // In simulated time.

        _cluster.Wait(2);
        Leader.Propose(writes[10], _ => { });
        _cluster.Wait(3);
        Assert.IsType<WriteResult.Rejected>(writes[10].Result); // At once, and without prolonging that.

        Leader.Propose(writes[11], _ => { });
        _cluster.Wait(1);
        Assert.Equal(wait.Reason, writes[11].Wait.Reason); // A later write gets a wait of its own again.
    }

    // The steps come 5 s apart: an eighth, a quarter, and then an eighth instead of a half.
    [Fact]
    public void A_write_gets_no_larger_eviction_whose_space_it_cannot_wait_for()
    {
        _cluster = CreateCluster(new RaftLimits(), quotaBytes: 10_000_000, writeTimeoutSeconds: 12);
        Configure("0", "allkeys-lru");
        Write(first: 0, count: 256);
        AssertAllSucceed(256);
        var full = new SimulatedVolume(1L << 32) { ForeignBytes = 1L << 32 }; // No eviction will help.
        _cluster.World.Machines.ForEach(machine => machine.Disk.Volume = full);
        _cluster.Wait(10);
        var keyCount = CountKeys(first: 0, count: 256);
        var write = new PendingCommand(key: default, arrivedAt: 1)
        {
            Execute = CreatePut(256, ValueBytes, database: 1).Execute,
            Fingerprint = ++_lastId,
            ClientClosed = new CancellationToken(canceled: true),
        };

        Leader.Propose(write, _ => { });
        _cluster.Wait(20);

        Assert.True(IsRefused(write.Result!));
        Assert.InRange(CountKeys(first: 0, count: 256), keyCount * 0.5, keyCount * 0.7);
    }

    [Fact]
    public void An_eviction_that_has_conflicted_with_a_busy_key_spares_it_and_takes_others()
    {
        Configure($"{Limit}", "allkeys-lrm");
        Write(first: 0, count: 90);
        AssertAllSucceed(90);
        var logTail = Leader.Store!.State.LogTail;
        var victims = new VictimQueue(logTail.Eviction.GetGroup(1));
        using (var pinned = logTail.Pin())
        {
            victims.Fill(pinned, Leader.Replica!.NowMs, isUrgent: false);
        }

        Write(first: 0, count: 1);
        AssertAllSucceed(91);
        var txn = new Transaction(logTail);
        txn.Begin(Leader.Replica.NowMs);

        victims.Evict(txn, (Bytes: 0, Keys: 5), hasConflicted: true);

        Assert.Equal(5, victims.EvictedCount);
        Assert.NotNull(txn.Read(GetKey(0)).Value);
    }

    /// <summary>The oldest keys are in database 0, and the next have no TTL. Both kinds must stay.</summary>
    internal static void FillVolatileCacheBesideOtherKeys(Scenario cluster)
    {
        cluster.World.Leader!.Propose(SimulatedEvictionOperator.CreateCommand(1, "400", "volatile-lru"), _ => { });
        for (var i = 0; i < 12; i++)
        {
            var key = KeyName.Create(i < 2 ? 0 : 1, $"k{i}");
            var ttlMs = i is 2 or 3 ? 0 : 1_000_000;
            cluster.Submit("leader", new SimulatedCommand(Id: 1_000 + (ulong)i, [(key, KeyOperation.Put)], ttlMs));
            cluster.Wait(0.2);
        }
    }

    private static Scenario CreateCluster(RaftLimits limits, long? quotaBytes = null, int writeTimeoutSeconds = 60)
    {
        var timeout = TimeSpan.FromSeconds(writeTimeoutSeconds);
        var cluster = new Scenario(
            limits: limits,
            cacheBytes: 8 << 20,
            configure: options => options with { QuotaBytes = quotaBytes, WriteTimeout = timeout });
        cluster.World.Machines.ForEach(machine => machine.Disk.Volume = quotaBytes is null ? null : new(1L << 32));
        return cluster;
    }

    private static bool IsRefused(WriteResult result) => result is WriteResult.Rejected { IsOutOfSpace: true };

    // A stored key of even length would need the simulated disk, whose delay would reorder the writes.
    private static byte[] GetKey(int number) => Encoding.ASCII.GetBytes($"k{number:D7}");

    private void Configure(string limit, string policy)
    {
        Leader.Propose(SimulatedEvictionOperator.CreateCommand(1, limit, policy), _ => { });
        _cluster.Wait(1);
    }

    private void UseCacheUnderQuota()
    {
        _cluster = CreateCluster(new RaftLimits(), quotaBytes: 200_000);
        Configure("0", "allkeys-lru");
    }

    // Each key has a client of its own, and all write at once.
    private void Write(int first, int count, int valueBytes = ValueBytes, int ttlSeconds = 0, int database = 1)
    {
        var leader = Leader;
        foreach (var number in Enumerable.Range(first, count))
        {
            leader.Propose(CreatePut(number, valueBytes, database, ttlSeconds), result =>
            {
                _results.Add(result);
                _peakBytes = Math.Max(_peakBytes, leader.Store!.State.GetTotals([1]).SizeBytes);
            });
        }
    }

    private PendingCommand CreatePut(int number, int valueBytes, int database, int ttlSeconds = 0) => CreateCommand(
        database,
        txn => txn.Put(GetKey(number), new byte[valueBytes], ttlSeconds > 0 ? txn.NowMs + (ttlSeconds * 1_000) : 0));

    private PendingCommand CreateCommand(int database, Action<Transaction> write) => new(key: default, arrivedAt: 1)
    {
        Fingerprint = ++_lastId,
        Execute = txn =>
        {
            txn.Select(database);
            txn.BeginCommand(addsData: true);
            write(txn);
        },
    };

    private void AssertAllSucceed(int count)
    {
        _cluster.WaitUntil(() => _results.Count == count);
        Assert.All(_results, result => Assert.IsType<WriteResult.Success>(result));
        _cluster.Wait(3);
    }

    private int CountKeys(int first, int count, bool isUse = false)
    {
        var txn = new Transaction(Leader.Store!.State.LogTail);
        txn.Begin(Leader.Replica!.NowMs);
        txn.Select(1);
        return Enumerable.Range(first, count)
            .Count(number => (isUse ? txn.Use(GetKey(number)) : txn.Read(GetKey(number))).Value is not null);
    }
}
