namespace KvStore.Tests.Simulation;

/// <summary>A planned fault that has had an effect.</summary>
/// <param name="Effect">What it did, such as "follower2 crashes, for 3.0 s".</param>
internal sealed record InjectedFault(PlannedFault Planned, string Effect)
{
    /// <summary>Returns the name under which <see cref="SimulationCounts"/> counts a kind of fault.</summary>
    public static string GetCountName(Fault kind) => $"fault {kind}";

    /// <inheritdoc />
    public override string ToString() => $"{$"#{Planned.Number}",4} at {Planned.At.TotalSeconds,4:0.0} s: {Effect}";
}
