using System.Runtime.InteropServices;

namespace KvStore.Tests.Simulation;

/// <summary>Counts events by name, so that tests can check that a simulation has covered them.</summary>
internal sealed class SimulationCounts
{
    private readonly Dictionary<string, long> _counts = [];

    /// <summary>Returns how often an event has occurred.</summary>
    public long Get(string name) => _counts.GetValueOrDefault(name);

    public void Increment(string name, long amount = 1) =>
        CollectionsMarshal.GetValueRefOrAddDefault(_counts, name, out _) += amount;

    public void Add(SimulationCounts other)
    {
        foreach (var (name, count) in other._counts)
        {
            Increment(name, count);
        }
    }

    /// <inheritdoc />
    public override string ToString() =>
        string.Join(", ", _counts.Keys.Order(StringComparer.Ordinal).Select(name => $"{name} {_counts[name]}"));
}
