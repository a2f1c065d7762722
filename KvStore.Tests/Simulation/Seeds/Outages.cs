namespace KvStore.Tests.Simulation;

/// <summary>The longest outage of each liveness phase, without any allowance. This class is not thread-safe.</summary>
internal sealed class Outages
{
    private readonly SortedSet<(TimeSpan Length, int Seed)> _outages = [];

    public void Add(int seed, SimulationResult result)
    {
        if (result.LongestOutage is { } outage)
        {
            _outages.Add((outage, seed));
        }
    }

    /// <summary>Returns the seconds that a share of the outages do not exceed.</summary>
    public double GetPercentile(int percent) =>
        _outages.ElementAt((int)Math.Ceiling(_outages.Count * percent / 100.0) - 1).Length.TotalSeconds;

    /// <inheritdoc />
    public override string ToString() => _outages.Count == 0
        ? "No seed had a liveness phase."
        : $"The longest outage in each of {_outages.Count} liveness phases, without any allowance: "
            + $"median {GetPercentile(50):0.0} s, p90 {GetPercentile(90):0.0} s, p99 {GetPercentile(99):0.0} s, "
            + $"maximum {GetPercentile(100):0.0} s (seed {_outages.Max.Seed}).";
}
