using KvStore.Storage;
using static KvStore.Node.Execution.ExecutionMode;

namespace KvStore.Node.Execution;

/// <summary>
/// Decides where a command runs, and how often. The README of this folder shows the same rules as a table.
/// </summary>
internal static class ExecutionPolicy
{
    /// <summary>
    /// The budget, in <see cref="ExecutionBudget.Steps"/>, of a command on a shared thread: a few milliseconds of work.
    /// </summary>
    public const int MaxSharedThreadSteps = 5_000;

    /// <summary>The number of conflicts after which a long-running write executes exclusively.</summary>
    public const int ConflictsBeforeExclusive = 2;

    /// <summary>
    /// The number of conflicts after which a long-running write is rejected. An exclusive run can have one only if it
    /// times out, or if a read has meanwhile reported an expiry that it would have prevented.
    /// </summary>
    public const int MaxConflicts = 4;

    // A second run can need more steps than the first, and sending it away would invite another conflict.
    private const int MaxLoopSteps = 10 * MaxSharedThreadSteps;

    /// <summary>How long a run in the mode <see cref="Loop"/> may take, including its waits for the disk.</summary>
    public static readonly TimeSpan MaxLoopTime = TimeSpan.FromMilliseconds(100);

    extension(ExecutionMode mode)
    {
        public bool IsOnLoop => mode is LoopCached or Loop;

        public bool IsOnDedicatedThread => mode is Dedicated or Exclusive or PinnedDedicated;

        public bool IsPinned => mode is PinnedThreadPool or PinnedDedicated;

        /// <summary>Whether the handler must not wait for the disk.</summary>
        public bool IsCacheOnly => mode is Inline or LoopCached;

        /// <summary>The handler's budget, in <see cref="ExecutionBudget.Steps"/>.</summary>
        public long MaxSteps => mode switch
        {
            Dedicated or Exclusive or PinnedDedicated => long.MaxValue,
            Loop => MaxLoopSteps,
            _ => MaxSharedThreadSteps,
        };
    }

    /// <summary>Returns the mode of a command's next run.</summary>
    /// <param name="mode">The mode of the run that has no result.</param>
    /// <param name="conflictCount">The command's conflicts so far, including the current one.</param>
    /// <returns>Null if the command is rejected, which never happens to a read.</returns>
    public static ExecutionMode? GetNextMode(
        bool isReadOnly, ExecutionMode mode, Interruption reason, int conflictCount) =>
        isReadOnly ? GetNextReadMode(mode, reason) : GetNextWriteMode(mode, reason, conflictCount);

    /// <summary>Returns the mode of a read's next run.</summary>
    /// <remarks>No write can interrupt a run on the loop or on a pinned state, so none can starve a read.</remarks>
    public static ExecutionMode GetNextReadMode(ExecutionMode mode, Interruption reason) => reason switch
    {
        Interruption.OverBudget => PinnedDedicated,
        Interruption.NeedsDisk => mode == Inline ? ExecutionMode.ThreadPool : PinnedThreadPool,
        _ when mode.IsPinned => mode,
        _ => LoopCached,
    };

    private static ExecutionMode? GetNextWriteMode(ExecutionMode mode, Interruption reason, int conflictCount) =>
        reason switch
        {
            Interruption.NeedsDisk => ExecutionMode.ThreadPool,
            Interruption.Conflict when !mode.IsOnDedicatedThread => Loop,
            Interruption.Conflict when conflictCount >= MaxConflicts => null,
            _ => conflictCount is >= ConflictsBeforeExclusive and < MaxConflicts ? Exclusive : Dedicated,
        };
}
