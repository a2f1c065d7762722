namespace KvStore.Tests.Simulation;

public sealed class ShardSimulationTests
{
    /// <summary>The bugs of moves, each with a pattern for what the oracle reports.</summary>
    internal static readonly Dictionary<InjectedBug, string> Violations = new()
    {
        [InjectedBug.TargetOwnsEarly] = "^Single Owner: both",
        [InjectedBug.HandoverLosesTail] = "^Single Owner: .* instead of",
        [InjectedBug.SourceDeletesEarly] = "^Single Owner: .* before another shard owns it",
        [InjectedBug.IdempotencyKeysStay] = "^(Exactly Once|Linearizability): Counter",
        [InjectedBug.WrongTimeShift] = "^Expiration Accuracy: times are shifted",
    };

    public static TheoryData<InjectedBug> Bugs => [.. Violations.Keys];

    [Fact]
    public void Slots_move_under_faults_and_a_seed_repeats_exactly()
    {
        var results = Enumerable.Range(1, 6)
            .Select(seed => Simulation.Run(SimulationPlan.CreateSharded(seed)))
            .ToList();

        Assert.All(results, result => Assert.Null(result.Failure));
        Assert.InRange(results.Sum(result => result.Counts.Get("slot moved")), 10, int.MaxValue);
        Assert.Contains(results, result => result.Counts.Get("Lease read under an index") > 0);
        Assert.Equal($"{results[0].Counts}", $"{Simulation.Run(SimulationPlan.CreateSharded(1)).Counts}");
    }

    // A target with up to 1 s of lag copies over 800 pages, and does so twice because of a flush.
    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public void A_long_copy_to_a_lagging_shard_ends() =>
        Assert.Null(Simulation.Run(SimulationPlan.CreateSharded(99_951_538)).Failure);

    [Theory]
    [Trait(Speed.Trait, Speed.Medium)]
    [MemberData(nameof(Bugs))]
    public async Task The_oracle_detects_the_bug(InjectedBug bug) =>
        Assert.Matches(Violations[bug], await MutantBuild.InvokeAsync<string?>(FindFailure, bug));

    private static string? FindFailure(InjectedBug bug) => Enumerable.Range(1, 50)
        .Select(seed => Simulation.Run(SimulationPlan.CreateSharded(seed), bug).Failure)
        .FirstOrDefault(failure => failure is not null);
}
