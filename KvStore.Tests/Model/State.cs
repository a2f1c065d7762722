using System.Collections.Immutable;

namespace KvStore.Tests.Model;

/// <summary>What a data directory must remember.</summary>
/// <param name="Last">The newest entry that it has helped to commit or knows to be committed; null for none.</param>
/// <param name="MayVote">Whether it knows of a committed configuration that lists it.</param>
internal readonly record struct Store(int Term, Entry? Last, bool MayVote);

/// <summary>The leader of one term.</summary>
/// <param name="Last">The end of its log.</param>
/// <param name="Committed">The last entry that it has committed itself; null for none.</param>
internal sealed record Leader(int Node, int Store, Entry Last, Entry? Committed = null)
{
    public int Term => Last.Term;
}

/// <summary>A state of the whole cluster.</summary>
/// <param name="Stores">Each node's stores, the oldest first.</param>
/// <param name="Leaders">The leader of each term, from term 1 on.</param>
/// <param name="Committed">The last committed entry.</param>
/// <param name="Remaining">What remains of the bounds.</param>
internal sealed record State(
    ImmutableArray<ImmutableArray<Store>> Stores,
    ImmutableArray<Leader> Leaders,
    Entry Bootstrap,
    Entry Committed,
    Bounds Remaining)
{
    public static State Initial(Bounds bounds)
    {
        var nodes = Enumerable.Range(0, bounds.Nodes);
        var members = nodes.Select(node => node < bounds.Voters ? new Member(Role.Voter, 0) : new Member(Role.Absent));
        var bootstrap = new Entry(previous: null, term: 0, new Configuration([.. members]));
        var stores = nodes.Select(
            node => ImmutableArray.Create(node < bounds.Voters ? new Store(0, bootstrap, MayVote: true) : default));
        return new State([.. stores], Leaders: [], bootstrap, Committed: bootstrap, bounds);
    }

    /// <summary>Lists every entry that a leader has ever appended, and the bootstrap configuration.</summary>
    public void AddEntriesTo(List<Entry> entries)
    {
        entries.Add(Bootstrap);
        foreach (var leader in Leaders)
        {
            for (var entry = leader.Last; entry.Term == leader.Term; entry = entry.Previous!)
            {
                entries.Add(entry);
            }
        }
    }

    public State WithStore(int node, int store, Store value) =>
        this with { Stores = Stores.SetItem(node, Stores[node].SetItem(store, value)) };

    public State WithLeader(Leader leader) => this with { Leaders = Leaders.SetItem(leader.Term - 1, leader) };
}
