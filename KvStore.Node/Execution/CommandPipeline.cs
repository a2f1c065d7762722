using KvStore.Node.Runtime;

namespace KvStore.Node.Execution;

/// <summary>
/// Identifies the commands of one connection, which must take effect in the order in which they were queued. Its state
/// is used only on the replication loop.
/// </summary>
internal sealed class CommandPipeline
{
    /// <summary>The command that has left the queue but is not sequenced yet; null if there is none.</summary>
    public PendingCommand? Current { get; set; }

    /// <summary>For <see cref="PipelineTurns"/>: the iteration of the latest turn, and the work in it so far.</summary>
    public (long Iteration, TimeSpan Work) Turn { get; set; }

    /// <summary>The monotonic time until which the connection counts as a part of a bulk load.</summary>
    public TimeSpan LoadsUntil { get; set; }

    /// <summary>The latest wait for space that has timed out, with the monotonic time of that.</summary>
    public (WaitReason Reason, TimeSpan At) LastTimeout { get; set; }

    /// <summary>The key hashes of the last command to leave for the disk, and of those that have run ahead.</summary>
    public HashSet<int> KeysAhead => field ??= [];

    /// <summary>The later commands that have left the queue and wait for <see cref="Current"/>, oldest first.</summary>
    public Queue<PendingCommand> Waiting { get; } = new();
}
