using KvStore.Client;

namespace KvStore.Tests.Sharding;

public sealed class PlannedMoveTests
{
    [Theory]
    [InlineData("a b", "")]
    [InlineData("a b c", "a c 5462-8191, b c 13653-16383")]
    [InlineData("a b c d", "a c 4096-8191, b d 12288-16383")]
    [InlineData("b", "a b 0-8191")]
    [InlineData("a c", "b c 8192-16383")]
    public void A_plan_moves_as_few_slots_as_possible(string remaining, string moves)
    {
        var plan = PlannedMove.Plan([Create("a"), Create("b")], remaining.Split(' '));

        Assert.Equal(moves, string.Join(", ", plan.Select(move => $"{move.Source} {move.Target} {move.Slots}")));
    }

    [Fact]
    public void The_rest_of_a_plan_stays_the_same_after_a_move()
    {
        string[] names = ["a", "b", "c"];
        SlotRangeInfo[] slots = [new(0, 5_461, "a", 1), new(5_462, 8_191, "c", 2), new(8_192, 16_383, "b", 1)];

        var rest = PlannedMove.Plan([.. names.Select(name => Create(name) with { Slots = slots })], names);

        Assert.Equal(PlannedMove.Plan([Create("a"), Create("b")], names)[1..], rest);
    }

    private static ShardInfo Create(string name)
    {
        SlotRangeInfo[] slots = [new(0, 8_191, "a", 1), new(8_192, 16_383, "b", 1)];
        return new(
            name, name, "map", slots, new Dictionary<string, string?>(), "leader", new("http://h"), 0, 0, null, []);
    }
}
