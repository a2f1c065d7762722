using Xunit.Abstractions;

namespace KvStore.Tests.Model;

public sealed class HandoverModelTests(ITestOutputHelper output)
{
    [Theory]
    [InlineData(2, 3, 1)]
    [InlineData(3, 2, 1)]
    [InlineData(2, 1, 3)]
    public void A_slot_has_at_most_one_owner_with_every_write(int shards, int moves, int writes)
    {
        var (stateCount, counterexample) = new HandoverModel(shards, moves, writes, HandoverBug.None).Check();

        output.WriteLine($"{stateCount} states");
        Assert.Null(counterexample);
    }

    [Theory]
    [InlineData(HandoverBug.OwnsBeforeHandover, "Two owners")]
    [InlineData(HandoverBug.OwnsWithoutTail, "The owner lacks a write")]
    [InlineData(HandoverBug.CancelsAfterHandover, "Two owners")]
    [InlineData(HandoverBug.DeletesAtHandover, "No shard keeps the data")]
    [InlineData(HandoverBug.AcceptsOldOffer, "The owner lacks a write")]
    [InlineData(HandoverBug.IgnoresAttempt, "The owner lacks a write")]
    [InlineData(HandoverBug.TargetGivesUp, "Rows are left behind")]
    [InlineData(HandoverBug.NeverHandsOver, "A move is stuck")]
    public void Injected_bug_has_a_counterexample(HandoverBug bug, string violation) => Assert.StartsWith(
        violation, new HandoverModel(shardCount: 2, maxMoves: 1, maxWrites: 1, bug).Check().Counterexample);
}
