using KvStore.Storage;

namespace KvStore.Tests.Sharding;

/// <summary>What the shard a, whose replication group is A, concludes from the map of b.</summary>
public sealed class ShardIdentityTests
{
    private static readonly SlotMap Own =
        new SlotMap("map", "a", [new(0, 99, "a"), new(100, 16_383, "b")]) { ConfirmedBy = "A", Generations = ["1"] }
            .WithMembers(new ShardMember("a", ""), new ShardMember("b", ""));

    private static readonly SlotMap Other = Own with { Self = "b", ConfirmedBy = "B" };

    [Theory]
    [InlineData("1", ShardRelation.Current)]
    [InlineData("12", ShardRelation.SelfIsReplaced)]
    [InlineData("", ShardRelation.OtherIsReplaced)]
    [InlineData("23", ShardRelation.Diverged)]
    public void A_generation_replaces_only_those_that_it_was_restored_from(string restores, ShardRelation relation) =>
        Assert.Equal(relation, Own.GetRelation(Other with { Generations = [.. restores.Select(id => $"{id}")] }));

    [Theory]
    [InlineData("A2", ShardRelation.SelfIsReplaced)]
    [InlineData("", ShardRelation.SelfIsReplaced)]
    [InlineData("A", ShardRelation.Current)] // A follower has yet to learn that its shard was added again.
    public void A_later_incarnation_replaces_only_other_nodes(string clusterId, ShardRelation relation) =>
        Assert.Equal(relation, Own.GetRelation(Other.WithMembers(Own.Members[0].CreateSuccessor(clusterId, ""))));

    [Fact]
    public void Shards_that_each_take_the_other_for_replaced_have_diverged() =>
        Assert.Equal(ShardRelation.Diverged, Own.WithLost("b").GetRelation(Other.WithLost("a")));

    [Fact]
    public void A_shard_that_a_restore_before_format_7_has_left_behind_stops_and_changes_nothing()
    {
        var restored = Other with { Ranges = [new(0, 16_383, "b")], Members = [Other.Members[1]] };

        Assert.Equal(ShardRelation.Diverged, Own.GetRelation(restored));
        Assert.Equal(restored, restored.Learn(Own with { Ranges = [new(0, 16_383, "a", Epoch: 9)] }));
    }
}
