namespace KvStore.Raft;

/// <summary>The content of a configuration entry.</summary>
/// <remarks>The property names, including those of nested types, are part of the JSON disk and wire formats.</remarks>
/// <param name="Voters">Every node, with the ID of the store (data directory) with which it is a voter.</param>
/// <param name="Format">The data format version that later entries may use. Every node can read it (Rule 16).</param>
public sealed record ClusterConfig(
    string ClusterId, ClusterSettings Settings, IReadOnlyList<Voter> Voters, int Format = 0)
{
    /// <summary>Returns the store ID with which a node votes, or an empty string if the node is unknown.</summary>
    public string GetStoreId(string nodeId)
    {
        for (var i = 0; i < Voters.Count; i++)
        {
            if (Voters[i].NodeId == nodeId)
            {
                return Voters[i].StoreId;
            }
        }

        return "";
    }
}

/// <summary>A node and the store with which it votes and commits. With any other store the node is a learner.</summary>
public sealed record Voter(string NodeId, string StoreId);

/// <summary>A configuration and its index in the log.</summary>
public sealed record ConfigEntry(long Index, ClusterConfig Config);
