namespace KvStore.Client;

/// <summary>The range of the simulated lag: the request and response body of <c>/config/lag</c>.</summary>
/// <param name="MinDelayMs">The shortest time for which a follower delays a write.</param>
/// <param name="MaxDelayMs">The longest such time. It must be below the write timeout.</param>
public sealed record LagInfo(int MinDelayMs, int MaxDelayMs);
