using KvStore.Node.Execution;
using KvStore.Node.Runtime;

namespace KvStore.Tests.Replication;

/// <summary>Tests how much of an iteration of the loop goes to connections that have had their turn.</summary>
public sealed class PipelineTurnsTests
{
    private readonly ManualTimestamps _time = new();
    private readonly ClusterTime _clock;
    private readonly PipelineTurns _turns;
    private readonly PendingCommand _command = new(key: default, arrivedAt: 1) { Pipeline = new CommandPipeline() };

    public PipelineTurnsTests()
    {
        _clock = new ClusterTime(_time);
        _turns = new PipelineTurns(_clock);
    }

    [Theory]
    [InlineData(0.1, 5)]
    [InlineData(10, 40)]
    public void A_load_gets_longer_iterations_on_a_slower_disk(double syncMs, int expectedTurns)
    {
        _turns.BeginIteration(_clock.Elapsed, syncMs);
        var turnCount = 0;
        do
        {
            RunAndYield(PipelineTurns.Turn);
            turnCount++;
        }
        while (_turns.Dequeue() is not null);

        Assert.Equal(expectedTurns, turnCount);
    }

    [Fact]
    public void A_load_gets_one_turn_in_an_iteration_that_other_commands_fill()
    {
        _turns.BeginIteration(_clock.Elapsed, syncMs: 1);
        RunAndYield(TimeSpan.FromSeconds(1));
        Assert.Null(_turns.Dequeue());
        _turns.EndIteration();

        _turns.BeginIteration(_clock.Elapsed, syncMs: 1);
        _time.Advance(TimeSpan.FromSeconds(1));

        Assert.Same(_command, _turns.Dequeue());
        RunAndYield(PipelineTurns.Turn);
        Assert.Null(_turns.Dequeue());
    }

    [Fact]
    public void The_work_of_earlier_iterations_does_not_count()
    {
        _turns.BeginIteration(_clock.Elapsed, syncMs: 1);
        _turns.Charge(_command, TimeSpan.FromSeconds(1));
        _turns.EndIteration();

        _turns.BeginIteration(_clock.Elapsed, syncMs: 1);

        Assert.False(_turns.TryYield(_command));
    }

    private void RunAndYield(TimeSpan duration)
    {
        Assert.False(_turns.TryYield(_command));
        _time.Advance(duration);
        _turns.Charge(_command, duration);
        Assert.True(_turns.TryYield(_command));
    }
}
