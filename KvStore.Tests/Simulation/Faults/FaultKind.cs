namespace KvStore.Tests.Simulation;

/// <summary>How often a kind of fault occurs, and how it is injected.</summary>
/// <param name="Weight">The frequency relative to the other enabled kinds, or <see cref="Continuous"/>.</param>
/// <param name="Inject">
/// Injects one fault. Returns what it did, such as "follower2 crashes", or null if the fault is not possible now.
/// </param>
internal sealed record FaultKind(Fault Fault, int Weight, Func<FaultContext, string?> Inject)
{
    /// <summary>
    /// The weight of a fault that is injected once, before the nodes start, and lasts until
    /// <see cref="World.AreFaultsOver"/>.
    /// </summary>
    public const int Continuous = 0;
}
