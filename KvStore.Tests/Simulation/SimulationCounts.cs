using System.Runtime.InteropServices;

namespace KvStore.Tests.Simulation;

/// <summary>Counts events by name, so that tests can check that a simulation has covered them.</summary>
internal sealed class SimulationCounts
{
    private readonly Dictionary<string, long> _counts = [];

    /// <summary>The events that have occurred, in alphabetical order.</summary>
    public IEnumerable<string> Names => _counts.Keys.Where(name => Get(name) > 0).Order(StringComparer.Ordinal);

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
    public override string ToString() => string.Join(", ", Names.Select(name => $"{name} {Get(name)}"));
}
