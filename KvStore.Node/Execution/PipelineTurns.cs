using KvStore.Node.Runtime;

namespace KvStore.Node.Execution;

/// <summary>
/// Lets connections take turns on the replication loop, by the cost of their commands. Used only on the loop.
/// </summary>
/// <remarks>
/// Suppose that one client has pipelined a hundred <c>ZADD</c>s of 20 ms each, and another sends a <c>SET</c>. In the
/// order of arrival, the <c>SET</c> would wait for two seconds. But the first <c>ZADD</c> uses up its connection's
/// turn, so the second one <i>yields</i>: it waits here until no other command does. Connections that have yielded get
/// further turns in rotation, until the iteration is long enough to be worth its fsync.
/// </remarks>
internal sealed class PipelineTurns(ClusterTime clock)
{
    /// <summary>The work after which a connection yields. It fits about a hundred short writes.</summary>
    public static readonly TimeSpan Turn = TimeSpan.FromMilliseconds(1);

    // Other clients wait for an iteration twice: to be logged, and for their acknowledgements to be read. A load,
    // however, loses one fsync in each. With this factor, that is at most a fifth of its time.
    private const int SyncsPerIteration = 4;
    private const double MinIterationMs = 5;

    private readonly Queue<PendingCommand> _yielded = new();
    private long _iteration;
    private TimeSpan _endsAt;

    /// <summary>Whether a command waits for a turn.</summary>
    public bool HasYielded => _yielded.Count > 0;

    /// <summary>Whether a turn goes before all other commands, so that no flood of those can starve a load.</summary>
    public bool IsOverdue { get; private set; }

    /// <summary>Whether <see cref="Dequeue"/> would return a command.</summary>
    public bool CanContinue => IsOverdue || (HasYielded && clock.Elapsed < _endsAt);

    /// <summary>Gives a new turn to every connection that has not yielded.</summary>
    /// <param name="syncMs">How long an fsync takes.</param>
    public void BeginIteration(TimeSpan now, double syncMs)
    {
        _iteration++;
        _endsAt = now + TimeSpan.FromMilliseconds(Math.Max(SyncsPerIteration * syncMs, MinIterationMs));
    }

    /// <summary>Leaves the commands that have yielded to the next iteration.</summary>
    public void EndIteration() => IsOverdue = HasYielded;

    /// <summary>Counts a command toward its connection's turn.</summary>
    /// <param name="loopTime">
    /// What it has taken on the loop. Its steps count instead if they are more, as when it has run on another thread:
    /// every node has yet to store what it has written.
    /// </param>
    public void Charge(PendingCommand command, TimeSpan loopTime)
    {
        if (command.Pipeline is { } pipeline)
        {
            var work = TimeSpan.FromTicks(Math.Max(loopTime.Ticks, command.Steps * TimeSpan.TicksPerMicrosecond));
            pipeline.Turn = (_iteration, GetWork(pipeline) + work);
        }
    }

    /// <summary>Keeps a command if its connection's turn is over.</summary>
    public bool TryYield(PendingCommand command)
    {
        if (command.Pipeline is not { } pipeline || GetWork(pipeline) < Turn)
        {
            return false;
        }

        _yielded.Enqueue(command);
        return true;
    }

    /// <summary>Starts the next turn, and returns its first command; null unless <see cref="CanContinue"/>.</summary>
    public PendingCommand? Dequeue()
    {
        if (!CanContinue)
        {
            return null;
        }

        var command = _yielded.Dequeue();
        command.Pipeline!.Turn = default;
        IsOverdue = false;
        return command;
    }

    private TimeSpan GetWork(CommandPipeline pipeline) =>
        pipeline.Turn.Iteration == _iteration ? pipeline.Turn.Work : TimeSpan.Zero;
}
