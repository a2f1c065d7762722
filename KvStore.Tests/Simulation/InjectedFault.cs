namespace KvStore.Tests.Simulation;

/// <summary>A planned fault that has had an effect.</summary>
/// <param name="Effect">What it did, such as "follower2 crashes, for 3.0 s".</param>
internal sealed record InjectedFault(PlannedFault Planned, string Effect)
{
    /// <summary>Precedes the name of a <see cref="Fault"/> in <see cref="SimulationCounts"/>.</summary>
    public const string CountPrefix = "fault ";

    /// <inheritdoc />
    public override string ToString() => $"{$"#{Planned.Number}",4} at {Planned.At.TotalSeconds,4:0.0} s: {Effect}";
}
