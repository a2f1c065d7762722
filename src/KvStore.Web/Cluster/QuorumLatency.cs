namespace KvStore.Web.Cluster;

/// <summary>The measured and expected write latency for one write quorum.</summary>
/// <param name="Count">The number of writes measured. If it is 0, so are both measured means.</param>
/// <param name="MeanSeconds">The measured mean latency.</param>
/// <param name="MeanLagSeconds">The portion of <paramref name="MeanSeconds"/> that was simulated lag.</param>
/// <param name="ExpectedSeconds">The theoretical mean latency from the simulated lag alone.</param>
public sealed record QuorumLatency(
    int WriteQuorum, long Count, double MeanSeconds, double MeanLagSeconds, double ExpectedSeconds);
