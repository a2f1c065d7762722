namespace KvStore.Tests.Simulation;

/// <summary>One entry in the fault schedule of a <see cref="SimulationPlan"/>.</summary>
/// <param name="Number">Identifies the fault within its seed, also after others have been removed.</param>
/// <param name="At">The time since the start of the simulation.</param>
/// <param name="Seed">Determines the victim, the duration and all other choices of this fault.</param>
internal sealed record PlannedFault(int Number, TimeSpan At, Fault Kind, int Seed);
