using System.Text.RegularExpressions;

namespace KvStore.Tests.Simulation;

[Trait(Speed.Trait, Speed.Medium)]
public sealed class DisasterSimulationTests
{
    /// <summary>The bugs of recovery, each with what the oracle reports, and a seed that shows it.</summary>
    internal static readonly Dictionary<InjectedBug, (string Pattern, int Seed)> Violations = new()
    {
        [InjectedBug.RestoreKeepsGeneration] = ("^Durability: .* reverts slot", 178),
        [InjectedBug.IgnoresGeneration] = ("^Single Owner: .* knows its successor", 1),
        [InjectedBug.IgnoresIncarnation] = ("^Single Owner: .* knows its successor", 1),
        [InjectedBug.EmptyShardClaimsAll] = ("^(Single Owner: both|Durability: shard1.* empty)", 35),
        [InjectedBug.SuccessorAnswersPull] = ("^Durability: .* deletes the only copy", 9),
        [InjectedBug.ServesEmptySlots] = ("^Durability: .* without the operator's consent", 1),
    };

    public static TheoryData<InjectedBug> Bugs => [.. Violations.Keys];

    [Fact]
    public void Shards_recover_from_disasters_and_a_seed_repeats_exactly()
    {
        var results = Enumerable.Range(1, 24).Select(seed => Run(seed, InjectedBug.None)).ToList();

        Assert.All(results, result => Assert.Null(result.Failure));
        Assert.All(
            ["all shards restored", "shard restored", "shard replaced empty", "shard lost", "old shard returns"],
            name => Assert.Contains(results, result => result.Counts.Get(name) > 0));
        Assert.Equal($"{results[0].Counts}", $"{Run(seed: 1, InjectedBug.None).Counts}");
    }

    [Theory]
    [InlineData(8_002_011)] // Two empty shards have copied a restored map, which lacks the only shard that serves.
    [InlineData(8_003_715)] // Restored shards come from two histories, and none of them serves.
    [InlineData(9_001_109)] // A shard that was declared lost is restored, with old keys of slots that are lost again.
    [InlineData(10_006_325)] // Restored shards come from two histories that have no member in common.
    [InlineData(11_008_679)] // A shard is declared lost while a restored one does not know the only survivor.
    [InlineData(12_005_576)] // An abandoned shard is restored alone, with old keys of slots that are lost.
    public void Shards_recover_from_a_rare_sequence(int seed) => Assert.Null(Run(seed, InjectedBug.None).Failure);

    [Theory]
    [MemberData(nameof(Bugs))]
    public async Task The_oracle_detects_the_bug(InjectedBug bug) => Assert.True(
        await MutantBuild.InvokeAsync<bool>(IsDetected, bug),
        $"Seed {Violations[bug].Seed} no longer shows it. Find one with: simulate --disasters --seed 1 --bug {bug}");

    // A change of the code changes what a seed does, so the search goes on after it. It soon gives up, because a rare
    // bug would add hundreds of seeds to every run of the tests.
    private static bool IsDetected(InjectedBug bug) => Enumerable.Range(Violations[bug].Seed, 20)
        .Any(seed => Regex.IsMatch(Run(seed, bug).Failure ?? "", Violations[bug].Pattern));

    private static SimulationResult Run(int seed, InjectedBug bug) =>
        Simulation.Run(SimulationPlan.CreateDisasters(seed), bug);
}
