using KvStore.Node.Execution;
using KvStore.Storage;
using static KvStore.Node.Execution.ExecutionMode;
using static KvStore.Storage.Interruption;

namespace KvStore.Tests.Replication;

/// <summary>The table in KvStore.Node/Execution/README.md, which says where a command runs and how often.</summary>
public sealed class ExecutionPolicyTests
{
    [Theory]
    [InlineData(Inline, NeedsDisk, 0, ExecutionMode.ThreadPool)]
    [InlineData(Inline, OverBudget, 0, Dedicated)]
    [InlineData(Inline, Conflict, 1, Loop)]
    [InlineData(LoopCached, NeedsDisk, 0, ExecutionMode.ThreadPool)]
    [InlineData(LoopCached, OverBudget, 0, Dedicated)]
    [InlineData(ExecutionMode.ThreadPool, OverBudget, 0, Dedicated)]
    [InlineData(ExecutionMode.ThreadPool, Conflict, 1, Loop)]
    [InlineData(Loop, OverBudget, 1, Dedicated)]
    [InlineData(Dedicated, Conflict, 1, Dedicated)]
    [InlineData(Dedicated, Conflict, 2, Exclusive)]
    [InlineData(Dedicated, Conflict, 3, Exclusive)]
    [InlineData(Dedicated, Conflict, 4, null)]
    [InlineData(Exclusive, Conflict, 4, null)]
    internal void A_write_moves_on(ExecutionMode mode, Interruption reason, int conflictCount, ExecutionMode? next) =>
        Assert.Equal(next, ExecutionPolicy.GetNextMode(isReadOnly: false, mode, reason, conflictCount));

    [Theory]
    [InlineData(Inline, NeedsDisk, ExecutionMode.ThreadPool)]
    [InlineData(Inline, OverBudget, PinnedDedicated)]
    [InlineData(Inline, Conflict, LoopCached)]
    [InlineData(ExecutionMode.ThreadPool, OverBudget, PinnedDedicated)]
    [InlineData(ExecutionMode.ThreadPool, Conflict, LoopCached)]
    [InlineData(LoopCached, NeedsDisk, PinnedThreadPool)]
    [InlineData(LoopCached, OverBudget, PinnedDedicated)]
    [InlineData(PinnedThreadPool, OverBudget, PinnedDedicated)]
    [InlineData(PinnedDedicated, Conflict, PinnedDedicated)] // Only a change of the term does that.
    internal void A_read_moves_on_however_often_it_has_conflicted(
        ExecutionMode mode, Interruption reason, ExecutionMode next) =>
        Assert.Equal(next, ExecutionPolicy.GetNextMode(isReadOnly: true, mode, reason, conflictCount: 100));
}
