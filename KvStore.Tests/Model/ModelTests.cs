namespace KvStore.Tests.Model;

public sealed class ModelTests
{
    [Theory]
    [InlineData(2, 1, 3, 2, 0, 1, 2)]
    [InlineData(3, 3, 2, 2, 0, 1, 3)]
    [InlineData(3, 2, 2, 1, 1, 1, 3)]
    [InlineData(3, 3, 3, 0, 1, 3, 3)]
    [InlineData(4, 3, 2, 2, 0, 1, 4)]
    [InlineData(4, 4, 3, 1, 0, 3, 4)]
    [InlineData(6, 5, 2, 1, 0, 4, 6)]
    public void Protocol_violates_no_guarantee(
        int nodes, int voters, int terms, int changes, int wipes, int fewestVoters, int mostVoters)
    {
        var result = ModelChecker.Check(new Bounds(nodes, voters, terms, changes, wipes));

        Assert.True(result.Counterexample is null, result.Counterexample);

        // A model in which no change completes would be safe too.
        Assert.Equal(Enumerable.Range(fewestVoters, mostVoters - fewestVoters + 1), result.CommittedSizes);
    }

    [Theory]
    [InlineData(ModelBug.SkipsJointConfiguration, Guarantee.LeaderCompleteness, 3, 3, 2, 1, 0)]
    [InlineData(ModelBug.SkipsJointConfiguration, Guarantee.LeaderCompleteness, 6, 5, 2, 1, 0)]
    [InlineData(ModelBug.LeavesJointBeforeCommit, Guarantee.LeaderCompleteness, 3, 3, 2, 1, 0)]
    [InlineData(ModelBug.CommitsInOldHalfOnly, Guarantee.LeaderCompleteness, 4, 4, 3, 1, 0)]
    [InlineData(ModelBug.CommitsInNewHalfOnly, Guarantee.LeaderCompleteness, 3, 3, 2, 1, 0)]
    [InlineData(ModelBug.ElectsInOldHalfOnly, Guarantee.LeaderCompleteness, 3, 3, 2, 1, 0)]
    [InlineData(ModelBug.ElectsInNewHalfOnly, Guarantee.LeaderCompleteness, 4, 4, 3, 1, 0)]
    [InlineData(ModelBug.ReadsInNewHalfOnly, Guarantee.LinearizableReads, 3, 3, 2, 1, 0)]
    [InlineData(ModelBug.OutgoingLeaderCountsItself, Guarantee.LeaderCompleteness, 4, 4, 3, 1, 0)]
    [InlineData(ModelBug.WipedStoreVotes, Guarantee.ElectionSafety, 3, 3, 2, 0, 1)]
    [InlineData(ModelBug.StoreVotesBeforeCommit, Guarantee.LeaderCompleteness, 3, 3, 3, 0, 1)]
    [InlineData(ModelBug.StoreCountsBeforeCommit, Guarantee.LeaderCompleteness, 3, 3, 2, 0, 1)]
    public void Injected_bug_has_a_counterexample(
        ModelBug bug, Guarantee guarantee, int nodes, int voters, int terms, int changes, int wipes)
    {
        var result = ModelChecker.Check(new Bounds(nodes, voters, terms, changes, wipes), bug, guarantee);

        Assert.Contains($"{guarantee} is violated", result.Counterexample, StringComparison.Ordinal);
    }
}
