using System.Runtime.CompilerServices;
using Google.Protobuf;
using KvStore.Node.Execution;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Tests.Simulation;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Replication;

/// <summary>Tests which threads run a command's handler, the outcome of each run, and how commands queue.</summary>
public sealed class CommandExecutorTests : IDisposable
{
    // MemoryEngine reports a cache miss for every key of even length.
    private static readonly ByteString UncachedKey = ByteString.CopyFromUtf8("disk");

    private readonly NodeStore _store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", new Random(1));
    private readonly RecordingThreads _threads = new();
    private readonly ClusterTime _clock = new(TimeProvider.System);
    private readonly CommandQueue _queue;
    private readonly CommandRunner _runner;
    private readonly CommandExecutor _executor;
    private readonly PipelineTurns _turns;
    private readonly CommandScheduler _scheduler;

    public CommandExecutorTests()
    {
        _queue = CreateQueue(TimeProvider.System);
        _runner = new CommandRunner(_clock, _threads, maxRunTime: TimeSpan.FromDays(1));
        _executor = new CommandExecutor(_store.State.LogTail, _runner, _clock, NullLogger.Instance);
        _turns = new PipelineTurns(_clock);
        _scheduler = new CommandScheduler(
            _queue, _executor, _runner, _turns, new(TimeProvider.System), _clock, _threads, TimeSpan.FromHours(1));
    }

    public void Dispose() => _store.Dispose();

    [Fact]
    public void The_queue_does_not_keep_a_dequeued_command_alive()
    {
        var command = EnqueueAndDequeue();

        GC.Collect();

        Assert.False(command.IsAlive);

        [MethodImpl(MethodImplOptions.NoInlining)]
        WeakReference EnqueueAndDequeue()
        {
            _queue.Submit(new PendingCommand(key: default, arrivedAt: 1));
            return new WeakReference(_queue.Dequeue());
        }
    }

    [Fact]
    public void A_lone_write_wakes_the_loop_after_a_delayed_batch_was_taken_early()
    {
        var time = new ManualTimestamps();
        var queue = CreateQueue(time);
        for (var i = 0; i < 50; i++)
        {
            queue.Submit(new PendingCommand(key: default, arrivedAt: 1));
            queue.Dequeue(); // These writers are expected back.
        }

        var wakeCount = _threads.WakeCount;
        for (var i = 0; i < 2; i++)
        {
            time.Advance(TimeSpan.FromMilliseconds(5));
            queue.Submit(new PendingCommand(key: default, arrivedAt: 1));
            Assert.Equal(i > 0, queue.GetBatchDelay(offloadedCount: 0) > TimeSpan.Zero);
            queue.Dequeue();
        }

        queue.Submit(new PendingCommand(key: default, arrivedAt: 1));

        Assert.Equal(3, _threads.WakeCount - wakeCount);
    }

    [Fact]
    public void A_command_within_the_step_budget_runs_once_on_the_loop()
    {
        var command = Run(txn => txn.Budget.Steps += ExecutionPolicy.MaxSharedThreadSteps);

        Assert.Empty(_threads.Workers);
        Assert.True(command.IsExecuted);
        Assert.Equal(1, _executor.WriteExecutions);
    }

    [Fact]
    public void A_command_over_the_step_budget_moves_straight_to_a_dedicated_thread()
    {
        var command = Run(txn => txn.Budget.Steps += ExecutionPolicy.MaxSharedThreadSteps + 1);

        Assert.Equal([ExecutionMode.Dedicated], _threads.Workers);
        Assert.True(command.IsExecuted);
        Assert.Equal(0, _executor.OffloadedCount);
    }

    [Fact]
    public void A_command_whose_handler_throws_fails()
    {
        var command = Run(_ => throw new InvalidOperationException());

        Assert.Contains("failed unexpectedly", command.Failure);
    }

    [Fact]
    public void The_commands_of_a_batch_share_a_transaction_unless_one_has_to_wait_with_its_writes()
    {
        List<Transaction> transactions = [];

        Run(transactions.Add).OnAnswered(new WriteResult.Unchanged(At: default));
        var waiting = Run(txn =>
        {
            transactions.Add(txn);
            txn.SetString("k"u8.ToArray(), "kept"u8.ToArray());
        });
        Run(transactions.Add);
        _executor.EndBatch();

        Assert.Same(transactions[0], transactions[1]);
        Assert.NotSame(transactions[1], transactions[2]);
        Assert.Equal("kept", waiting.Transaction!.Entry!.Value.ToStringUtf8());
    }

    [Theory]
    [InlineData(2, true)]
    [InlineData(20, false)]
    public void Reexecution_on_the_loop_has_a_larger_but_limited_budget(int budgets, bool completes)
    {
        var steps = 0;
        var command = Run(txn => txn.Budget.Steps += steps);

        steps = budgets * ExecutionPolicy.MaxSharedThreadSteps;
        command.Interrupt(Interruption.Conflict);
        _executor.Execute(command, _clock.Elapsed);

        Assert.Equal(completes ? ExecutionMode.Loop : ExecutionMode.Dedicated, command.Mode);
        Assert.Equal(completes, command.IsExecuted);
    }

    [Fact]
    public void The_commands_behind_one_that_needs_the_disk_run_ahead_and_keep_their_order()
    {
        StoreUncachedKey();
        var pipeline = new CommandPipeline();
        var commands = Enumerable.Range(0, 5).Select(number => new PendingCommand(key: default, arrivedAt: 1)
        {
            Execute = txn =>
            {
                txn.Read(UncachedKey.Span);
                txn.SetString("k"u8.ToArray(), new byte[number == 3 ? 20_000 : 1]);
            },
            Pipeline = pipeline,
            RunsInOrder = number == 2,
        }).ToList();
        commands.ForEach(_queue.Submit);
        _threads.Postponed = [];

        _executor.Execute(Dequeue()!, _clock.Elapsed);
        _scheduler.Offload(commands[0], term: 1);
        Assert.Null(Dequeue());
        Assert.Equal(4, _threads.Postponed.Count);

        foreach (var work in Enumerable.Reverse(_threads.Postponed))
        {
            Assert.Null(Dequeue());
            work();
        }

        foreach (var command in commands)
        {
            Assert.Same(command, Dequeue());
            _scheduler.OnSequenced(command);
        }

        // The fourth has written far more than its request, and so is not kept while it waits.
        Assert.Equal([true, true, false, false, true], commands.Select(command => command.IsExecuted));
    }

    [Fact]
    public void A_command_does_not_run_ahead_of_another_on_its_key()
    {
        var pipeline = new CommandPipeline();
        var commands = "aabb".Select(key => new PendingCommand(new[] { (byte)key }, arrivedAt: 1)
        {
            Execute = _ => { },
            Pipeline = pipeline,
            KeyHash = key,
        }).ToList();
        commands.ForEach(_queue.Submit);
        _threads.Postponed = [];

        Dequeue()!.Interrupt(Interruption.NeedsDisk);
        _scheduler.Offload(commands[0], term: 1);
        Assert.Null(Dequeue());

        Assert.Equal([false, false, true, false], commands.Select(command => command.HasRunAhead));
    }

    // XREAD BLOCK resolves "$" once. If it saw no stream, it would go on to return all existing entries.
    [Fact]
    public void A_blocking_command_never_sees_an_uncached_key_as_missing()
    {
        StoreUncachedKey();
        var wasFound = new List<bool>();

        Run(new PendingCommand(key: default, arrivedAt: 1)
        {
            Execute = txn => wasFound.Add(txn.Read(UncachedKey.Span).Value is not null),
            BlockingKeys = [new DatabaseKey(0, UncachedKey.Memory)],
        });

        Assert.Equal([ExecutionMode.ThreadPool], _threads.Workers);
        Assert.Equal([true], wasFound);
    }

    [Fact]
    public void A_limit_error_after_a_cache_miss_leads_to_reexecution()
    {
        StoreUncachedKey();
        var replies = new List<ReplyKind>();

        Run(new PendingCommand(key: default, arrivedAt: 1)
        {
            Execute = txn => replies.Add(HandlerLimits.Run(WriteIfMissing, txn, request: default).Kind),
        });

        Assert.Equal([ReplyKind.Error, ReplyKind.Status], replies);

        Reply WriteIfMissing(Transaction txn, Arguments request)
        {
            if (txn.Read(UncachedKey.Span).Value is null)
            {
                txn.Budget.RemainingReadBytes -= int.MaxValue;
            }

            return Reply.Ok;
        }
    }

    [Theory]
    [InlineData(-1, 0, "", "")] // An unknown type.
    [InlineData(64, 0, "", "")]
    [InlineData(0, -5, "", "")] // A negative expiry.
    [InlineData(1, 0, "68FFFFFFFFFFFFFFFFFF01", "")] // A hash whose next field expires at -1.
    [InlineData(0, 0, "", "01")] // A short collection ID.
    [InlineData(0, 0, "", "00000000000000000000000000000003")] // The ID of the database catalog.
    public void A_write_that_the_nodes_could_not_apply_fails(
        int type, long expiresAtMs, string value, string deletedCollectionId)
    {
        var command = Run(Write);

        Assert.NotNull(command.Failure);
        Assert.False(command.IsExecuted);

        void Write(Transaction txn)
        {
            txn.PutRow("k"u8.ToArray(), Convert.FromHexString(value), (DataType)type, expiresAtMs);
            if (deletedCollectionId.Length > 0)
            {
                var id = ByteString.CopyFrom(Convert.FromHexString(deletedCollectionId));
                txn.DeleteRows(txn.OpenRows(id, version: 0), isLarge: true);
            }
        }
    }

    [Fact]
    public void A_command_counts_toward_the_byte_limit_while_it_is_queued()
    {
        for (var i = 0; i <= CommandQueue.MaxQueuedBytes / Limits.LargeBytes; i++)
        {
            Assert.Null(Submit("large", Limits.LargeBytes).Result);
        }

        Assert.IsType<WriteResult.Rejected>(Submit("cold").Result);

        _queue.Dequeue();
        Assert.Null(Submit("cold").Result);
    }

    [Fact]
    public void The_commands_that_an_exclusive_execution_held_back_go_before_the_next_one()
    {
        var nextExclusive = Submit("next exclusive");
        var exclusive = Submit("exclusive");
        Assert.Same(nextExclusive, Dequeue());
        Assert.Same(exclusive, Dequeue());
        OffloadExclusively(exclusive);
        OffloadExclusively(nextExclusive);
        Assert.Null(Dequeue());
        var held = Submit("held");
        Assert.Same(exclusive, Dequeue());
        var later = Submit("later");
        var change = new PendingCommand(key: default, arrivedAt: 1) { UpdateSettings = settings => settings };
        _queue.Submit(change);

        Assert.Null(_scheduler.Dequeue(allowWaiting: true, allowBlocked: true, allowSettingsChange: false));
        Assert.Same(change, Dequeue());
        Assert.Same(held, Dequeue());
        Assert.Null(Dequeue());
        Assert.Same(nextExclusive, Dequeue());
        Assert.Same(later, Dequeue());
    }

    [Fact]
    public void A_connection_that_has_yielded_gets_a_turn_before_the_next_exclusive_execution()
    {
        var yielded = new PendingCommand(key: default, arrivedAt: 1)
        {
            Execute = _ => { },
            Pipeline = new CommandPipeline(),
        };
        _turns.Charge(yielded, PipelineTurns.Turn);
        _queue.Submit(yielded);
        var exclusive = Submit("exclusive");
        Assert.Same(exclusive, Dequeue());
        OffloadExclusively(exclusive);
        _turns.EndIteration();

        Assert.Same(yielded, Dequeue());
        Assert.Null(Dequeue());
        Assert.Same(exclusive, _scheduler.Exclusive);
    }

    private PendingCommand? Dequeue() =>
        _scheduler.Dequeue(allowWaiting: true, allowBlocked: true, allowSettingsChange: true);

    private CommandQueue CreateQueue(TimeProvider time) =>
        new(new RaftLimits(), _store.State.LogTail, new(time), new(time), time, _threads);

    private PendingCommand Run(Action<Transaction> handler) =>
        Run(new PendingCommand(key: default, arrivedAt: 1) { Execute = handler });

    // Takes a command through its runs, as the loop does.
    private PendingCommand Run(PendingCommand command)
    {
        _queue.Submit(command);
        while (Dequeue() is { IsExecuted: false, Failure: null })
        {
            if (command.Mode.IsOnLoop)
            {
                _executor.Execute(command, _clock.Elapsed);
                _scheduler.Resume(command);
            }
            else
            {
                _scheduler.Offload(command, term: 1);
            }
        }

        return command;
    }

    private void OffloadExclusively(PendingCommand command)
    {
        command.Interrupt(Interruption.OverBudget);
        command.Interrupt(Interruption.Conflict);
        command.Interrupt(Interruption.Conflict);
        _scheduler.Offload(command, term: 1);
    }

    private PendingCommand Submit(string key, long requestBytes = 0)
    {
        var command = new PendingCommand(Encoding.UTF8.GetBytes(key), arrivedAt: 1)
        {
            Execute = _ => { },
            RequestBytes = requestBytes,
        };
        _queue.Submit(command);
        return command;
    }

    // A key that has not been read leaves the cache when its entry is applied.
    private void StoreUncachedKey()
    {
        _store.State.Add(new Entry { Index = 1, Term = 1, Key = UncachedKey, Replaced = KeySummary.Missing.Encode() });
        _store.State.MakeVisible(1);
        _store.State.Apply(1, maxEntries: 1);
    }

    /// <summary>Runs work synchronously, and records the kind of worker thread that was requested.</summary>
    private sealed class RecordingThreads : INodeThreads
    {
        public List<ExecutionMode> Workers { get; } = [];

        /// <summary>Collects the work in place of running it; null to run it.</summary>
        public List<Action>? Postponed { get; set; }

        public int WakeCount { get; private set; }

        public Task RunOnWorkerAsync(Action work, bool isLongRunning)
        {
            Workers.Add(isLongRunning ? ExecutionMode.Dedicated : ExecutionMode.ThreadPool);
            if (Postponed is null)
            {
                work();
            }

            Postponed?.Add(work);
            return Task.CompletedTask;
        }

        public void Dispatch(IThreadPoolWorkItem work) => work.Execute();

        public void Wake() => WakeCount++;

        public void DispatchCompletions(CompletionBatch completions) => throw new NotSupportedException();
    }
}
