namespace KvStore.Raft;

/// <summary>
/// What people set while the cluster runs. It stands in the log, so it outlives restarts and failovers.
/// </summary>
/// <param name="WriteQuorum">W: how many followers must acknowledge a write.</param>
/// <param name="MinDelayMs">The shortest simulated lag of an entry on a follower.</param>
/// <param name="MaxDelayMs">The longest.</param>
/// <param name="PreferredLeader">The node that leads whenever it can.</param>
public sealed record ClusterSettings(int WriteQuorum, int MinDelayMs, int MaxDelayMs, string PreferredLeader);

/// <summary>A node, and the disk that votes and commits for it.</summary>
public sealed record Voter(string NodeId, string StoreId);

/// <summary>A CONFIG: an entry of the log that says how the cluster is made.</summary>
/// <param name="Voters">Every node, in the order of NODES.</param>
/// <param name="Format">What the log may hold from here on, which every node can read (Rule 16).</param>
public sealed record ClusterConfig(
    string ClusterId, ClusterSettings Settings, IReadOnlyList<Voter> Voters, int Format = 0)
{
    /// <summary>The disk that votes for a node; empty for an unknown one.</summary>
    public string GetStoreId(string nodeId) => Voters.FirstOrDefault(voter => voter.NodeId == nodeId)?.StoreId ?? "";
}

/// <summary>A CONFIG, and where it stands in the log.</summary>
public sealed record ConfigEntry(long Index, ClusterConfig Config);

/// <summary>What a node is told at its start.</summary>
public record RaftOptions
{
    /// <summary>This node's name.</summary>
    public required string NodeId { get; init; }

    /// <summary>All nodes, the same on each; the first founds the cluster.</summary>
    public required IReadOnlyList<string> Nodes { get; init; }

    /// <summary>
    /// W, when this node founds the cluster, or when it leads and this was changed since it last did.
    /// </summary>
    public int WriteQuorum { get; init; } = 3;

    /// <summary>The shortest simulated lag, likewise.</summary>
    public int MinDelayMs { get; init; }

    /// <summary>The longest.</summary>
    public int MaxDelayMs { get; init; } = 1000;

    /// <summary>All of them, with this node as the preferred leader.</summary>
    public ClusterSettings Settings => new(WriteQuorum, MinDelayMs, MaxDelayMs, NodeId);

    /// <summary>The newest format that this node can read.</summary>
    public int Format { get; init; } = FormatVersions.Latest;

    /// <summary>What nobody tunes; tests make it small.</summary>
    public RaftLimits Limits { get; init; } = new();
}

/// <summary>What the log takes of memory, disk and network (BOUNDED).</summary>
public sealed record RaftLimits
{
    /// <summary>
    /// Entries that a follower is sent beyond the first that it does not show, and that a leader takes beyond its
    /// commit index. Higher: more memory when followers are slow; lower: writes are rejected sooner.
    /// </summary>
    public int MaxPendingEntries { get; init; } = 100_000;

    /// <summary>The same in bytes.</summary>
    public long MaxPendingBytes { get; init; } = 64 << 20;

    /// <summary>
    /// Bytes on the way to a follower that it has not said to have on disk. Higher: longer queues; lower: a distant
    /// follower idles.
    /// </summary>
    public int MaxInflightBytes { get; init; } = 4 << 20;

    /// <summary>About how much one message holds.</summary>
    public int MaxMessageBytes { get; init; } = 256 << 10;

    /// <summary>
    /// The log's bytes behind the state. Higher: a follower may be away longer before it needs a snapshot.
    /// </summary>
    public long RetainedLogBytes { get; init; } = 64 << 20;
}
