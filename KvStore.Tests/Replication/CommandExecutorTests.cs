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

    public CommandExecutorTests()
    {
        _queue = new CommandQueue(new RaftLimits(), _store.State.LogTail, _clock, TimeProvider.System, _threads);
        _runner = new CommandRunner(_clock, _threads, maxRunTime: TimeSpan.FromDays(1));
        _executor = new CommandExecutor(
            _store.State.LogTail, _queue, _runner, new(TimeProvider.System), _clock, NullLogger.Instance);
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
            _queue.Enqueue(new PendingCommand([], arrivedAt: 1));
            return new WeakReference(_queue.Dequeue());
        }
    }

    [Fact]
    public void A_lone_write_wakes_the_loop_after_a_delayed_batch_was_taken_early()
    {
        var time = new ManualTimestamps();
        var queue = new CommandQueue(new RaftLimits(), _store.State.LogTail, new(time), time, _threads);
        for (var i = 0; i < 50; i++)
        {
            queue.OnSubmitted(); // These writers are expected back.
        }

        for (var i = 0; i < 2; i++)
        {
            time.Advance(TimeSpan.FromMilliseconds(5));
            queue.Enqueue(new PendingCommand([], arrivedAt: 1));
            Assert.Equal(i > 0, queue.GetBatchDelay(offloadedCount: 0) > TimeSpan.Zero);
            queue.Dequeue();
        }

        queue.Enqueue(new PendingCommand([], arrivedAt: 1));

        Assert.Equal(3, _threads.WakeCount);
    }

    [Fact]
    public async Task A_command_within_the_step_budget_runs_inline()
    {
        await _executor.SubmitAsync(new PendingCommand([], arrivedAt: 1)
        {
            Execute = txn => txn.Budget.Steps += ExecutionPolicy.MaxSharedThreadSteps,
        });

        Assert.Empty(_threads.Workers);
        Assert.Equal(1, _queue.QueuedCount);
    }

    [Fact]
    public async Task A_command_over_the_step_budget_moves_straight_to_a_dedicated_thread()
    {
        var command = new PendingCommand([], arrivedAt: 1)
        {
            Execute = txn => txn.Budget.Steps += ExecutionPolicy.MaxSharedThreadSteps + 1,
        };

        await _executor.SubmitAsync(command);

        Assert.Equal([ExecutionMode.Dedicated], _threads.Workers);
        Assert.True(command.IsExecuted);
        Assert.Equal(1, _queue.QueuedCount);
        Assert.Equal(0, _executor.OffloadedCount);
    }

    [Fact]
    public async Task A_command_whose_handler_throws_is_rejected()
    {
        var command = new PendingCommand([], arrivedAt: 1) { Execute = _ => throw new InvalidOperationException() };

        await _executor.SubmitAsync(command);

        Assert.IsType<WriteResult.Rejected>(await command.Completion);
        Assert.Equal(0, _queue.InFlightCount);
    }

    [Theory]
    [InlineData("hot", false, true)]
    [InlineData("hot", true, false)]
    [InlineData("other", false, false)]
    [InlineData("", false, false)]
    public async Task A_command_is_deferred_only_behind_a_write_to_its_key(
        string earlierKey, bool isEarlierReadOnly, bool isDeferred)
    {
        await _executor.SubmitAsync(new PendingCommand(Encoding.UTF8.GetBytes(earlierKey), arrivedAt: 1)
        {
            Execute = _ => { },
            IsReadOnly = isEarlierReadOnly,
        });
        var command = new PendingCommand("hot"u8.ToArray(), arrivedAt: 1) { Execute = _ => { } };

        await _executor.SubmitAsync(command);

        Assert.Equal(isDeferred, !command.IsExecuted);
        Assert.Equal(2, _queue.QueuedCount);
    }

    [Fact]
    public async Task A_rejected_command_does_not_leave_its_key_contended()
    {
        var key = "hot"u8.ToArray();
        await _executor.SubmitAsync(
            new PendingCommand(key, arrivedAt: 1) { Execute = _ => throw new InvalidOperationException() });
        var command = new PendingCommand(key, arrivedAt: 1) { Execute = _ => { } };

        await _executor.SubmitAsync(command);

        Assert.True(command.IsExecuted);
    }

    [Theory]
    [InlineData(2, true)]
    [InlineData(20, false)]
    public async Task Reexecution_on_the_loop_has_a_larger_but_limited_budget(int budgets, bool completes)
    {
        var steps = 0;
        var command = new PendingCommand([], arrivedAt: 1) { Execute = txn => txn.Budget.Steps += steps };
        await _executor.SubmitAsync(command);

        steps = budgets * ExecutionPolicy.MaxSharedThreadSteps;
        command.Interrupt(Interruption.Conflict);
        _executor.Execute(command);

        Assert.Equal(completes ? ExecutionMode.Loop : ExecutionMode.Dedicated, command.Mode);
        Assert.Equal(completes, command.IsExecuted);
    }

    // XREAD BLOCK resolves "$" once. If it saw no stream, it would go on to return all existing entries.
    [Fact]
    public async Task A_blocking_command_never_sees_an_uncached_key_as_missing()
    {
        StoreUncachedKey();
        var wasFound = new List<bool>();

        await _executor.SubmitAsync(new PendingCommand([], arrivedAt: 1)
        {
            Execute = txn => wasFound.Add(txn.Read(UncachedKey.Span).Value is not null),
            BlockingKeys = [new DatabaseKey(0, UncachedKey.Memory)],
        });

        Assert.Equal([ExecutionMode.ThreadPool], _threads.Workers);
        Assert.Equal([true], wasFound);
    }

    [Fact]
    public async Task A_limit_error_after_a_cache_miss_leads_to_reexecution()
    {
        StoreUncachedKey();
        var replies = new List<ReplyKind>();

        await _executor.SubmitAsync(new PendingCommand([], arrivedAt: 1)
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
    public async Task A_write_that_the_nodes_could_not_apply_is_rejected_before_it_is_queued(
        int type, long expiresAtMs, string value, string deletedCollectionId)
    {
        var command = new PendingCommand([], arrivedAt: 1) { Execute = Write };

        await _executor.SubmitAsync(command);

        Assert.IsType<WriteResult.Rejected>(command.Result);
        Assert.Equal(0, _queue.QueuedCount);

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
    public async Task A_deferred_command_counts_toward_the_byte_limit_while_it_is_queued()
    {
        await SubmitAsync("hot");
        var deferred = await SubmitAsync("hot", requestBytes: 1 << 30);
        Assert.False(deferred.IsExecuted);

        Assert.IsType<WriteResult.Rejected>((await SubmitAsync("cold")).Result);

        _queue.Dequeue();
        Assert.Same(deferred, _queue.Dequeue());
        Assert.Null((await SubmitAsync("cold")).Result);
    }

    [Fact]
    public async Task The_commands_that_an_exclusive_execution_held_back_go_before_the_next_one()
    {
        var scheduler = new CommandScheduler(
            _queue, _executor, _runner, new(_clock), new(TimeProvider.System), _clock, _threads, TimeSpan.FromHours(1));
        var nextExclusive = await SubmitAsync("next exclusive");
        var exclusive = await SubmitAsync("exclusive");
        Assert.Same(nextExclusive, Dequeue(scheduler));
        Assert.Same(exclusive, Dequeue(scheduler));
        OffloadExclusively(scheduler, exclusive);
        OffloadExclusively(scheduler, nextExclusive);
        Assert.Null(Dequeue(scheduler));
        var held = await SubmitAsync("held");
        Assert.Same(exclusive, Dequeue(scheduler));
        var later = await SubmitAsync("later");
        var change = new PendingCommand([], arrivedAt: 1) { UpdateSettings = settings => settings };
        await _executor.SubmitAsync(change);

        Assert.Null(scheduler.Dequeue(allowWaiting: true, allowBlocked: true, allowSettingsChange: false));
        Assert.Same(change, Dequeue(scheduler));
        Assert.Same(held, Dequeue(scheduler));
        Assert.Null(Dequeue(scheduler));
        Assert.Same(nextExclusive, Dequeue(scheduler));
        Assert.Same(later, Dequeue(scheduler));
    }

    [Fact]
    public async Task A_connection_that_has_yielded_gets_a_turn_before_the_next_exclusive_execution()
    {
        var turns = new PipelineTurns(_clock);
        var scheduler = new CommandScheduler(
            _queue, _executor, _runner, turns, new(TimeProvider.System), _clock, _threads, TimeSpan.FromHours(1));
        var yielded = new PendingCommand([], arrivedAt: 1) { Execute = _ => { }, Pipeline = new CommandPipeline() };
        turns.Charge(yielded, PipelineTurns.Turn);
        await _executor.SubmitAsync(yielded);
        var exclusive = await SubmitAsync("exclusive");
        Assert.Same(exclusive, Dequeue(scheduler));
        OffloadExclusively(scheduler, exclusive);
        turns.EndIteration();

        Assert.Same(yielded, Dequeue(scheduler));
        Assert.Null(Dequeue(scheduler));
        Assert.Same(exclusive, scheduler.Exclusive);
    }

    private static PendingCommand? Dequeue(CommandScheduler scheduler) =>
        scheduler.Dequeue(allowWaiting: true, allowBlocked: true, allowSettingsChange: true);

    private static void OffloadExclusively(CommandScheduler scheduler, PendingCommand command)
    {
        command.Interrupt(Interruption.OverBudget);
        command.Interrupt(Interruption.Conflict);
        command.Interrupt(Interruption.Conflict);
        scheduler.Offload(command, term: 1);
    }

    private async Task<PendingCommand> SubmitAsync(string key, long requestBytes = 0)
    {
        var command = new PendingCommand(Encoding.UTF8.GetBytes(key), arrivedAt: 1)
        {
            Execute = _ => { },
            RequestBytes = requestBytes,
        };
        await _executor.SubmitAsync(command);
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

        public int WakeCount { get; private set; }

        public Task RunOnWorkerAsync(Action work, bool isLongRunning)
        {
            Workers.Add(isLongRunning ? ExecutionMode.Dedicated : ExecutionMode.ThreadPool);
            work();
            return Task.CompletedTask;
        }

        public void Dispatch(IThreadPoolWorkItem work) => work.Execute();

        public void Wake() => WakeCount++;

        public void DispatchCompletions(CompletionBatch completions) => throw new NotSupportedException();
    }
}
