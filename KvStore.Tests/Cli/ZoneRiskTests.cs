using KvStore.Client;

namespace KvStore.Tests.Cli;

/// <summary>What the loss of a zone means. Each letter is a member in that zone; capitals are read replicas.</summary>
public sealed class ZoneRiskTests
{
    [Theory]
    [InlineData("abc", 1, "", "")]
    [InlineData("abc", 2, "abc", "")]
    [InlineData("aab", 1, "a", "a")]
    [InlineData("aabbc", 2, "", "")]
    [InlineData("aaabbb", 3, "ab", "")]
    [InlineData("aaabbb", 1, "ab", "ab")]
    [InlineData("aaaB", 1, "a", "a")]
    [InlineData("abcAAA", 1, "", "")]
    public void The_loss_of_a_zone_follows_from_its_voters(string layout, int writeQuorum, string stops, string loses)
    {
        var members = layout.Select((zone, i) =>
            new MemberInfo($"{i}", Url: null, char.IsUpper(zone) ? MemberInfo.ReadReplica : MemberInfo.Voter)
            {
                Zone = $"{char.ToLowerInvariant(zone)}",
            });

        var zones = ZoneRisk.Assess([.. members], writeQuorum);

        Assert.Equal(stops, string.Concat(zones.Where(zone => zone.LossStopsWrites).Select(zone => zone.Name)));
        Assert.Equal(loses, string.Concat(zones.Where(zone => zone.LossLosesWrites).Select(zone => zone.Name)));
    }

    [Fact]
    public void Voters_without_a_zone_are_not_called_safe()
    {
        MemberInfo[] members =
            [new("db1", Url: null, MemberInfo.Voter), new("far", Url: null, MemberInfo.ReadReplica) { Zone = "west" }];

        var sentence = Assert.Single(ZoneRisk.Describe(ZoneRisk.Assess(members, writeQuorum: 0), members));

        Assert.StartsWith("Set ZONE on db1", sentence, StringComparison.Ordinal);
    }
}
