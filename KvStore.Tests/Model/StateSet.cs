using System.Runtime.InteropServices;

namespace KvStore.Tests.Model;

/// <summary>A set of states. States that differ only in the names of their nodes count as one.</summary>
/// <remarks>Most steps lead to a known state, so a key is built in buffers and copied only if it is new.</remarks>
internal sealed class StateSet(int nodeCount)
{
    private readonly HashSet<string> _keys = new(StringComparer.Ordinal);
    private readonly List<Entry> _entries = [];
    private readonly List<byte> _key = [];
    private readonly List<byte>[] _nodes = [.. Enumerable.Range(0, nodeCount).Select(_ => new List<byte>())];

    public int Count => _keys.Count;

    /// <returns>Whether the state is new.</returns>
    public bool Add(State state)
    {
        _entries.Clear();
        state.AddEntriesTo(_entries);
        _key.Clear();
        _key.Add((byte)state.Remaining.Changes);
        _key.Add((byte)state.Remaining.Writes);
        _key.Add((byte)_entries.Count);
        foreach (var entry in _entries)
        {
            _key.Add((byte)entry.Term);
            _key.Add((byte)entry.ConfigIndex);

            // A term and an index identify the previous entry.
            _key.Add((byte)(entry.Previous?.Term ?? 0));
            _key.Add((byte)entry.Index);
        }

        foreach (var leader in state.Leaders)
        {
            _key.Add((byte)(leader.Committed?.Index ?? 0));
        }

        // No node's description mentions another node, so sorting the descriptions removes the names.
        for (var node = 0; node < _nodes.Length; node++)
        {
            Describe(state, node, _nodes[node]);
        }

        Array.Sort(_nodes, (x, y) => CollectionsMarshal.AsSpan(x).SequenceCompareTo(CollectionsMarshal.AsSpan(y)));
        foreach (var description in _nodes)
        {
            _key.AddRange(description);
        }

        _key.Add(0); // A character holds two bytes, and the cast drops an odd one.
        ReadOnlySpan<byte> bytes = CollectionsMarshal.AsSpan(_key);
        return _keys.GetAlternateLookup<ReadOnlySpan<char>>().Add(MemoryMarshal.Cast<byte, char>(bytes));
    }

    private void Describe(State state, int node, List<byte> bytes)
    {
        bytes.Clear();
        bytes.Add((byte)state.Stores[node].Length);
        foreach (var store in state.Stores[node])
        {
            bytes.Add((byte)((store.Term * 2) + (store.MayVote ? 1 : 0)));
            bytes.Add((byte)(store.Last?.Index ?? -1));
        }

        foreach (var leader in state.Leaders)
        {
            bytes.Add((byte)(leader.Node == node ? leader.Store : Member.NoStore));
        }

        foreach (var entry in _entries)
        {
            var member = entry.Config.Members[node];
            bytes.Add((byte)((member.Store * 8) + (int)member.Role));
        }
    }
}
