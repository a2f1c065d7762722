using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Tests.Simulation;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Replication;

/// <summary>Tests which threads run a command's handler, and the outcome of each run.</summary>
public sealed class CommandExecutorTests : IDisposable
{
    private readonly NodeStore _store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "leader", new Random(1));
    private readonly RecordingOutput _output = new();
    private readonly CommandQueue _queue;
    private readonly CommandExecutor _executor;

    public CommandExecutorTests()
    {
        var clock = new ClusterTime(TimeProvider.System);
        _queue = new CommandQueue(new RaftLimits(), _store.LogTail, clock, TimeProvider.System, _output);
        _executor = new CommandExecutor(_store.LogTail, _queue, clock, _output, NullLogger.Instance);
    }

    public void Dispose() => _store.Dispose();

    [Fact]
    public async Task A_command_within_the_step_budget_runs_inline()
    {
        await _executor.SubmitAsync(new PendingCommand([], arrivedAt: 1)
        {
            Execute = txn => txn.Steps += CommandExecutor.MaxSharedThreadSteps,
        });

        Assert.Empty(_output.Workers);
        Assert.Equal(1, _queue.QueuedCount);
    }

    [Fact]
    public async Task A_command_over_the_step_budget_moves_to_the_thread_pool_and_then_to_a_dedicated_thread()
    {
        var command = new PendingCommand([], arrivedAt: 1)
        {
            Execute = txn => txn.Steps += CommandExecutor.MaxSharedThreadSteps + 1,
        };

        await _executor.SubmitAsync(command);

        Assert.Equal([ExecutionThread.ThreadPool, ExecutionThread.Dedicated], _output.Workers);
        Assert.True(command.IsLongRunning);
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

        Assert.Equal(isDeferred, command.Outcome is null);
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

        Assert.Equal(ExecutionOutcome.Completed, command.Outcome);
    }

    [Theory]
    [InlineData(2, true)]
    [InlineData(20, false)]
    public async Task Reexecution_on_the_loop_has_a_larger_but_limited_budget(int budgets, bool completes)
    {
        var steps = 0;
        var command = new PendingCommand([], arrivedAt: 1) { Execute = txn => txn.Steps += steps };
        await _executor.SubmitAsync(command);

        steps = budgets * CommandExecutor.MaxSharedThreadSteps;
        var outcome = _executor.Execute(command, ExecutionThread.Loop);

        Assert.Equal(completes ? ExecutionOutcome.Completed : ExecutionOutcome.NeedsOffload, outcome);
    }

    /// <summary>Runs work synchronously, and records the kind of worker thread that was requested.</summary>
    private sealed class RecordingOutput : IReplicaOutput
    {
        public List<ExecutionThread> Workers { get; } = [];

        public Task RunOnWorkerAsync(Action work, bool isLongRunning)
        {
            Workers.Add(isLongRunning ? ExecutionThread.Dedicated : ExecutionThread.ThreadPool);
            work();
            return Task.CompletedTask;
        }

        public void Wake()
        {
        }

        public void Send(string to, Message message) => throw new NotSupportedException();

        public void Flush() => throw new NotSupportedException();

        public string? GetHandshakeError(string peer) => throw new NotSupportedException();

        public void DispatchCompletions(CompletionBatch completions) => throw new NotSupportedException();
    }
}
