using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Tests deferred, offloaded and exclusive execution on the leader of a simulated cluster.</summary>
public sealed class SchedulingTests
{
    private const string HotKey = "hot";

    private readonly Scenario _cluster = new();
    private readonly Machine _leader;
    private readonly List<(string Name, WriteResult Result)> _results = [];
    private ulong _lastCommandId = 1_001;

    public SchedulingTests()
    {
        _leader = _cluster.World.GetMachine("leader");
        _leader.LongRunningTime = TimeSpan.FromSeconds(1);
        Submit("setup", HotKey);
        _cluster.Wait(0.1);
        _results.Clear();
    }

    private CommandExecutor Executor => _leader.Replica!.Writes.Executor;

    [Fact]
    public void Writes_to_a_hot_key_execute_once()
    {
        var executionsBefore = Executor.WriteExecutions;
        for (var i = 0; i < 5; i++)
        {
            Submit($"{i}", HotKey);
        }

        _cluster.Wait(1);

        AssertLogOrder("0", "1", "2", "3", "4");
        Assert.Equal(5, Executor.WriteExecutions - executionsBefore);
        Assert.Equal(0, Executor.WriteReexecutions);
    }

    [Fact]
    public void A_command_that_turns_out_slow_delays_only_its_own_pipeline()
    {
        var pipeline = new CommandPipeline();
        Submit("first", HotKey, pipeline);
        Submit("slow", HotKey, pipeline, ExceedSharedThreadBudget);
        Submit("slow too", HotKey, pipeline, ExceedSharedThreadBudget);
        Submit("last", "cold", pipeline);
        Submit("other client", HotKey);

        _cluster.Wait(4);

        AssertLogOrder("first", "other client", "slow", "slow too", "last");
        Assert.Null(pipeline.Current);
    }

    [Theory]
    [InlineData(1.0, "a1 b1 other a2 b2 a3 b3")]
    [InlineData(0.5, "a1 a2 b1 b2 other a3 b3")]
    [InlineData(0.1, "a1 a2 a3 b1 b2 b3 other")]
    public void Connections_take_turns_by_the_cost_of_their_commands(double turns, string order)
    {
        foreach (var load in "ab")
        {
            var pipeline = new CommandPipeline();
            for (var i = 1; i <= 3; i++)
            {
                Submit($"{load}{i}", HotKey, pipeline, txn =>
                    txn.Budget.Steps += (long)(turns * PipelineTurns.Turn.TotalMicroseconds));
            }
        }

        Submit("other", HotKey, new CommandPipeline());
        _cluster.Wait(1);

        AssertLogOrder(order.Split(' '));
    }

    [Fact]
    public void A_pipeline_continues_after_its_offloaded_command_has_failed()
    {
        var pipeline = new CommandPipeline();
        Submit("first", HotKey, pipeline);
        Submit("failing", HotKey, pipeline, txn =>
        {
            ExceedSharedThreadBudget(txn);
            throw new InvalidOperationException();
        });
        Submit("last", HotKey, pipeline);

        _cluster.Wait(3);

        Assert.IsType<WriteResult.Rejected>(FindResult("failing"));
        Assert.IsType<WriteResult.Success>(FindResult("last"));
    }

    [Fact]
    public void A_command_that_is_too_expensive_to_reexecute_on_the_loop_moves_to_a_dedicated_thread()
    {
        var pipeline = new CommandPipeline();
        var executions = 0;
        Submit("first", HotKey);
        Submit("growing", HotKey, pipeline, txn => txn.Budget.Steps += executions++ == 0
            ? throw new ExecutionInterruptedException(Interruption.Conflict)
            : 1_000_000);
        Submit("last", HotKey, pipeline);

        _cluster.Wait(3);

        AssertLogOrder("first", "growing", "last");
    }

    [Fact]
    public void A_command_that_has_conflicted_twice_executes_exclusively_while_the_leader_keeps_its_term()
    {
        var term = _cluster.GetRaft("leader").Term;
        StartExclusiveExecution(TimeSpan.FromSeconds(4));

        _cluster.Wait(3);
        _cluster.ReadLinearizable("leader");
        _cluster.Wait(1);

        AssertLogOrder("exclusive", "held");
        Assert.Equal(term, _cluster.GetRaft("leader").Term);
    }

    [Fact]
    public void An_exclusive_execution_holds_other_writes_back_for_a_limited_time()
    {
        StartExclusiveExecution(TimeSpan.FromSeconds(85));

        _cluster.Wait(_cluster.World.Options.MaxCommandTime.TotalSeconds);
        AssertLogOrder("held");

        _cluster.Wait(30);
        AssertLogOrder("held", "exclusive");
    }

    [Fact]
    public void Held_writes_are_rejected_as_soon_as_the_node_stops()
    {
        StartExclusiveExecution(TimeSpan.FromSeconds(4));

        _leader.Post(replica => replica.Stop());
        _cluster.Wait(0.1);
        Assert.IsType<WriteResult.Rejected>(FindResult("held"));

        _cluster.Wait(4);
        Assert.IsType<WriteResult.Rejected>(FindResult("exclusive"));
    }

    [Fact]
    public void Held_writes_are_redirected_as_soon_as_leadership_is_transferred()
    {
        StartExclusiveExecution(TimeSpan.FromSeconds(4));

        _leader.Post(replica => replica.Policies.Leadership.Resign());
        _cluster.Wait(1);

        Assert.IsType<WriteResult.NotLeader>(FindResult("held"));
        _cluster.AssertAllWritesComplete();
    }

    [Fact]
    public void Writes_continue_while_a_command_waits_for_the_thread_of_its_exclusive_execution()
    {
        var executions = 0;
        Submit("exclusive", HotKey, prologue: txn =>
        {
            ExceedSharedThreadBudget(txn);
            if (++executions <= ExecutionPolicy.ConflictsBeforeExclusive)
            {
                throw new ExecutionInterruptedException(Interruption.Conflict);
            }
        });
        _cluster.Wait(1.5);
        _leader.LongRunningTime = TimeSpan.FromSeconds(4);
        for (var i = 0; i < CommandRunner.MaxDedicatedThreads; i++)
        {
            Submit($"slow {i}", $"key{i}", prologue: ExceedSharedThreadBudget);
        }

        _cluster.Wait(1);
        Assert.Equal(ExecutionPolicy.ConflictsBeforeExclusive, executions);

        Submit("not held", "cold");
        _cluster.Wait(0.1);
        AssertLogOrder("not held");

        _cluster.Wait(10);
        Assert.IsType<WriteResult.Success>(FindResult("exclusive"));
    }

    [Fact]
    public void A_command_that_reads_very_many_keys_executes_exclusively_after_one_conflict()
    {
        var executions = 0;
        Submit("long", HotKey, prologue: txn =>
        {
            ExceedSharedThreadBudget(txn);
            executions++;
            for (var i = 0; i <= ReadSet.MaxReads; i++)
            {
                txn.Read(Encoding.UTF8.GetBytes($"missing{i}"));
            }
        });

        for (var i = 0; i < 30; i++)
        {
            Submit("short", "cold");
            _cluster.Wait(0.1);
        }

        _cluster.Wait(1);
        Assert.IsType<WriteResult.Success>(FindResult("long"));
        Assert.InRange(executions, 1, 2);
    }

    [Theory]
    [InlineData(false, "leader")]
    [InlineData(true, "leader")]
    [InlineData(false, "follower1")]
    [InlineData(true, "follower1")]
    public void A_read_of_an_expired_key_does_not_wait_for_an_exclusive_execution(bool readsThatKey, string node)
    {
        _cluster.Submit("leader", new SimulatedCommand(++_lastCommandId, [("lock", KeyOperation.Put)], TtlMs: 3_000));
        var foundAlive = new List<bool>();
        var startMs = 0L;
        StartExclusiveExecution(TimeSpan.FromSeconds(4), ReadLock);
        startMs = _leader.Replica!.NowMs;
        _cluster.Wait(1);

        var isFoundExpired = false;
        var isAnswered = false;
        _cluster.World.GetMachine(node).Read(
            txn => isFoundExpired = txn.Read("lock"u8).Value is null,
            ReadConsistency.Lease,
            _ => isAnswered = true,
            usesIndex: node != "leader");
        _cluster.Wait(0.1);

        Assert.True(isAnswered && isFoundExpired);
        _cluster.Wait(10);
        Assert.IsType<WriteResult.Success>(FindResult("exclusive"));
        Assert.Equal(readsThatKey ? [true, false] : [], foundAlive);

        void ReadLock(Transaction txn)
        {
            if (readsThatKey && startMs > 0)
            {
                // The simulation calls a handler when its run ends, but a real one has the time at which it began.
                txn.Begin(foundAlive.Count == 0 ? startMs : txn.StartTimeMs);
                foundAlive.Add(txn.Read("lock"u8).Value is not null);
            }
        }
    }

    [Fact]
    public void A_long_read_does_not_wait_for_the_threads_of_long_writes()
    {
        _leader.LongRunningTime = TimeSpan.FromSeconds(20);
        for (var i = 0; i < 2 * CommandRunner.MaxDedicatedThreads; i++)
        {
            Submit($"slow {i}", $"key{i}", prologue: ExceedSharedThreadBudget);
        }

        _cluster.Wait(0.1);
        _leader.LongRunningTime = TimeSpan.FromSeconds(1);
        var isAnswered = false;
        _leader.Read(ExceedSharedThreadBudget, ReadConsistency.Lease, _ => isAnswered = true);
        _cluster.Wait(2);

        Assert.True(isAnswered);
    }

    [Fact]
    public void Long_reads_that_wait_for_an_exclusive_execution_leave_their_threads_to_others()
    {
        _cluster.Submit("leader", new SimulatedCommand(++_lastCommandId, [("lock", KeyOperation.Put)], TtlMs: 8_000));
        var executions = 0;
        Submit("exclusive", HotKey, prologue: txn =>
        {
            ExceedSharedThreadBudget(txn);
            if (++executions <= ExecutionPolicy.ConflictsBeforeExclusive + 1)
            {
                var isNextLast = executions > ExecutionPolicy.ConflictsBeforeExclusive;
                _leader.LongRunningTime = TimeSpan.FromSeconds(isNextLast ? 30 : 1);
                throw new ExecutionInterruptedException(Interruption.Conflict); // No expiry may disturb the last run.
            }
        });
        _cluster.Wait(9);
        _leader.LongRunningTime = TimeSpan.FromSeconds(1);
        var answered = new List<string>();
        for (var i = 0; i < CommandRunner.MaxDedicatedThreads; i++)
        {
            ReadSlowly("lock");
        }

        _cluster.Wait(3);
        ReadSlowly("cold");
        _cluster.Wait(3);
        Assert.Equal(["cold"], answered);

        _cluster.Wait(30);
        Assert.Equal(1 + CommandRunner.MaxDedicatedThreads, answered.Count);

        void ReadSlowly(string key) => _leader.Read(
            txn =>
            {
                ExceedSharedThreadBudget(txn);
                txn.Read(Encoding.UTF8.GetBytes(key));
            },
            ReadConsistency.Lease,
            _ => answered.Add(key));
    }

    private static void ExceedSharedThreadBudget(Transaction txn) =>
        txn.Budget.Steps += ExecutionPolicy.MaxSharedThreadSteps + 1;

    // Submits a command whose first two executions on a dedicated thread conflict. Once the third one has started,
    // submits another write.
    private void StartExclusiveExecution(TimeSpan duration, Action<Transaction>? body = null)
    {
        var executions = 0;
        Submit("exclusive", HotKey, prologue: txn =>
        {
            ExceedSharedThreadBudget(txn);
            body?.Invoke(txn);
            if (++executions <= 2)
            {
                _leader.LongRunningTime = executions == 2 ? duration : _leader.LongRunningTime;
                throw new ExecutionInterruptedException(Interruption.Conflict);
            }
        });
        _cluster.Wait(2.5);
        Assert.Equal(2, executions);

        Submit("held", "cold");
        _cluster.Wait(0.1);
        Assert.Empty(_results);
    }

    /// <summary>Submits an increment to the leader.</summary>
    /// <param name="prologue">Runs at the start of each execution.</param>
    private void Submit(string name, string key, CommandPipeline? pipeline = null, Action<Transaction>? prologue = null)
    {
        var increment = CreateIncrement(key).ToPendingCommand();
        var command = new PendingCommand(Encoding.UTF8.GetBytes(key), arrivedAt: 1)
        {
            Execute = prologue + increment.Execute,
            Fingerprint = increment.Fingerprint,
            Pipeline = pipeline,
        };
        _leader.Propose(command, result => _results.Add((name, result)));
    }

    private SimulatedCommand CreateIncrement(string key) => new(++_lastCommandId, [(key, KeyOperation.Increment)]);

    private WriteResult FindResult(string name) => Assert.Single(_results, result => result.Name == name).Result;

    private void AssertLogOrder(params string[] names) => Assert.Equal(
        names,
        _results.OrderBy(pair => Assert.IsType<WriteResult.Success>(pair.Result).Index).Select(pair => pair.Name));
}
