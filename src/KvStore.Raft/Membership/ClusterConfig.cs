using System.Text.Json.Serialization;

namespace KvStore.Raft;

/// <summary>The content of a configuration entry.</summary>
/// <remarks>The property names, including those of nested types, are part of the JSON disk and wire formats.</remarks>
/// <param name="Members">Every node of the cluster, in the order in which they were added.</param>
/// <param name="Format">The data format version that later entries may use. Every node can read it (Rule 16).</param>
public sealed record ClusterConfig(
    string ClusterId,
    ClusterSettings Settings,
    [property: JsonPropertyName("Voters")] IReadOnlyList<Member> Members,
    int Format = 0)
{
    /// <summary>The largest number of members, including learners and read replicas.</summary>
    public const int MaxMembers = 9;

    /// <summary>
    /// The clusters that this one has been recovered from, oldest first and separated by commas; null for none.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public string? FormerClusterIds { get; init; }

    /// <summary>Returns the member with a node ID, or null if there is none.</summary>
    public Member? Find(string nodeId)
    {
        for (var i = 0; i < Members.Count; i++)
        {
            if (Members[i].NodeId == nodeId)
            {
                return Members[i];
            }
        }

        return null;
    }

    /// <summary>Returns the ID of the store that is listed for a node, or an empty string if there is none.</summary>
    public string GetStoreId(string nodeId) => Find(nodeId)?.StoreId ?? "";

    /// <summary>Returns a copy in which <paramref name="member"/> replaces the member with its node ID.</summary>
    internal ClusterConfig With(Member member) =>
        this with { Members = [.. Members.Select(other => other.NodeId == member.NodeId ? member : other)] };

    /// <summary>Returns a copy without a member.</summary>
    internal ClusterConfig Without(string nodeId) =>
        this with { Members = [.. Members.Where(member => member.NodeId != nodeId)] };

    /// <summary>
    /// Returns a copy whose settings suit the voters that remain after the current change: W is their default, or
    /// else between 1 and their number of followers, and 0 for a single node. The preferred leader is one of them or
    /// none.
    /// </summary>
    internal ClusterConfig WithFittedSettings()
    {
        var followers = Members.Count(member => member.Role.IsInNewConfig) - 1;
        var isPreferredStaying = Find(Settings.PreferredLeader) is { Role.IsInNewConfig: true };
        return this with
        {
            Settings = Settings with
            {
                WriteQuorum = Settings.IsWriteQuorumDefault
                    ? Quorums.GetDefaultWriteQuorum(followers + 1)
                    : Math.Clamp(Settings.WriteQuorum, Math.Min(1, followers), followers),
                PreferredLeader = isPreferredStaying ? Settings.PreferredLeader : "",
            },
        };
    }
}

/// <summary>A configuration and its index in the log.</summary>
public sealed record ConfigEntry(long Index, ClusterConfig Config);
