using System.Collections.Immutable;
using System.Runtime.InteropServices;
using System.Text;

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
    public List<Entry> AllEntries()
    {
        List<Entry> entries = [Bootstrap];
        foreach (var leader in Leaders)
        {
            for (var entry = leader.Last; entry.Term == leader.Term; entry = entry.Previous!)
            {
                entries.Add(entry);
            }
        }

        return entries;
    }

    public State WithStore(int node, int store, Store value) =>
        this with { Stores = Stores.SetItem(node, Stores[node].SetItem(store, value)) };

    public State WithLeader(Leader leader) => this with { Leaders = Leaders.SetItem(leader.Term - 1, leader) };

    /// <summary>Encodes the state. States that differ only in the names of their nodes get the same key.</summary>
    public string ToKey()
    {
        var entries = AllEntries();
        List<byte> key = [(byte)Remaining.Changes, (byte)Remaining.Writes, (byte)entries.Count];
        foreach (var entry in entries)
        {
            key.Add((byte)entry.Term);
            key.Add((byte)entry.ConfigIndex);
            key.Add((byte)entries.IndexOf(entry.Previous!));
        }

        foreach (var leader in Leaders)
        {
            key.Add((byte)(leader.Committed?.Index ?? 0));
        }

        // No node's description mentions another node, so sorting the descriptions removes the names.
        var nodes = new List<byte>[Stores.Length];
        for (var node = 0; node < nodes.Length; node++)
        {
            nodes[node] = Describe(node, entries);
        }

        Array.Sort(nodes, (x, y) => CollectionsMarshal.AsSpan(x).SequenceCompareTo(CollectionsMarshal.AsSpan(y)));
        foreach (var node in nodes)
        {
            key.AddRange(node);
        }

        return Encoding.Latin1.GetString(CollectionsMarshal.AsSpan(key));
    }

    private List<byte> Describe(int node, List<Entry> entries)
    {
        var bytes = new List<byte>(capacity: 32) { (byte)Stores[node].Length };
        foreach (var store in Stores[node])
        {
            bytes.Add((byte)((store.Term * 2) + (store.MayVote ? 1 : 0)));
            bytes.Add((byte)(store.Last?.Index ?? -1));
        }

        foreach (var leader in Leaders)
        {
            bytes.Add((byte)(leader.Node == node ? leader.Store : Member.NoStore));
        }

        foreach (var entry in entries)
        {
            var member = entry.Config.Members[node];
            bytes.Add((byte)((member.Store * 8) + (int)member.Role));
        }

        return bytes;
    }
}
