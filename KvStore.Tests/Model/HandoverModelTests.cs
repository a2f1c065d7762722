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

    [Theory]
    [Trait(Speed.Trait, Speed.Medium)]
    [InlineData(1, 1, 1)]
    [InlineData(2, 0, 1)]
    [InlineData(1, 0, 2)]
    public void A_slot_keeps_one_owner_and_its_last_copy_through_disasters(int moves, int writes, int disasters)
    {
        var (stateCount, counterexample) = new HandoverModel(2, moves, writes, HandoverBug.None, disasters).Check();

        output.WriteLine($"{stateCount} states");
        Assert.True(counterexample is null, counterexample);
    }

    [Theory]
    [InlineData(HandoverBug.KeepsGeneration, "Keys revert")]
    [InlineData(HandoverBug.IgnoresGeneration, "A replaced shard serves")]
    [InlineData(HandoverBug.IgnoresIncarnation, "A replaced shard serves")]
    [InlineData(HandoverBug.EmptyShardClaimsAll, "Two owners")]
    [InlineData(HandoverBug.SuccessorAnswersPull, "The only copy is deleted")]
    [InlineData(HandoverBug.ServesEmptySlot, "An empty slot is served")]
    public void Injected_bug_has_a_counterexample_with_a_disaster(HandoverBug bug, string violation) =>
        Assert.StartsWith(
            violation, new HandoverModel(2, maxMoves: 1, maxWrites: 0, bug, maxDisasters: 2).Check().Counterexample);
}
