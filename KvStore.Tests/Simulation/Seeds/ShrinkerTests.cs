namespace KvStore.Tests.Simulation;

/// <summary>Tests that random seeds find the bugs that need a particular kind of run, and explain them.</summary>
public sealed class ShrinkerTests(ITestOutputHelper output)
{
    private const int MaxSeeds = 5_000;

    [Theory]
    [InlineData(InjectedBug.StaleStoreKeepsId, "--seed 3078 --nodes 3 --with StaleDisk", Fault.StaleDisk)]
    [InlineData(InjectedBug.SilentPeerStaysActive, "--seed 2600 --nodes 3 --with Permanent", Fault.Permanent)]
    [Trait(Speed.Trait, Speed.Slow)]
    internal Task A_failing_seed_shrinks_to_a_few_faults_that_its_replay_command_reproduces(
        InjectedBug bug, string filter, Fault essential) =>
        MutantBuild.InvokeAsync<object?>(ShrinkAndReplay, bug, filter, essential, output);

    private static void ShrinkAndReplay(InjectedBug bug, string filter, Fault essential, ITestOutputHelper output)
    {
        var (plan, result) = FindFailure(bug, SimulateOptions.Parse(filter.Split(' ')));

        var (smallest, failure) = new Shrinker(plan, result, bug).Shrink();

        var arguments = SimulateOptions.Format(smallest, bug);
        output.WriteLine(string.Join(Environment.NewLine, [arguments, .. failure.Faults]));
        Assert.InRange(failure.Faults.Count, 1, 4);
        Assert.Contains(failure.Faults, fault => fault.Planned.Kind == essential);
        var replay = SimulateOptions.Parse(arguments.Split(' '));
        Assert.Equal(failure.Failure, Simulation.Run(replay.CreatePlan(replay.FirstSeed)!, replay.Bug).Failure);
    }

    private static (SimulationPlan Plan, SimulationResult Result) FindFailure(InjectedBug bug, SimulateOptions from) =>
        Enumerable.Range(from.FirstSeed, MaxSeeds)
            .Select(from.CreatePlan)
            .OfType<SimulationPlan>()
            .Where(plan => plan.Schedule.Count >= 10)
            .Select(plan => (Plan: plan, Result: Simulation.Run(plan, bug)))
            .First(run => run.Result.Failure is not null);
}
