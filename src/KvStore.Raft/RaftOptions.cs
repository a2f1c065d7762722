namespace KvStore.Raft;

/// <summary>The options with which a node is started.</summary>
public record RaftOptions
{
    /// <summary>This node's ID.</summary>
    public required string NodeId { get; init; }

    /// <summary>
    /// The IDs of the initial members, of which the first bootstraps the cluster; empty for a node that joins an
    /// existing cluster. They are ignored once the log has a configuration.
    /// </summary>
    public required IReadOnlyList<string> Nodes { get; init; }

    /// <summary>The address at which peers reach this node; null if it is unknown.</summary>
    public string? Url { get; init; }

    /// <inheritdoc cref="Member.Zone"/>
    public string? Zone { get; init; }

    /// <summary>
    /// The preferred leader of a cluster that this node bootstraps: null for this node, and empty for none.
    /// </summary>
    public string? PreferredLeader { get; init; }

    /// <summary>The write quorum in <see cref="Settings"/>; null for the default, which follows the voters.</summary>
    public int? WriteQuorum { get; init; }

    /// <summary>The minimum simulated lag in <see cref="Settings"/>.</summary>
    public int MinDelayMs { get; init; }

    /// <summary>The maximum simulated lag in <see cref="Settings"/>.</summary>
    public int MaxDelayMs { get; init; } = 1000;

    /// <summary>
    /// The startup settings, with this node as the preferred leader. They take effect when this node bootstraps the
    /// cluster, or when it is elected as the preferred leader and they have changed since it last led.
    /// </summary>
    public ClusterSettings Settings =>
        new(WriteQuorum ?? 0, MinDelayMs, MaxDelayMs, NodeId) { IsWriteQuorumDefault = WriteQuorum is null };

    /// <summary>The latest format that this node can read.</summary>
    public int Format { get; init; } = FormatVersions.Latest;

    /// <summary>The state of the store that the node starts with.</summary>
    public StoreState StoreState { get; init; }

    /// <summary>Whether the node accepts the leader's permission to rebuild a damaged store.</summary>
    public bool CanRebuild { get; init; } = true;

    /// <summary>How soon a silent leader is replaced.</summary>
    public RaftTimeouts Timeouts { get; init; } = RaftTimeouts.Default;

    /// <summary>The resource limits. Operators cannot change them; tests lower them.</summary>
    public RaftLimits Limits { get; init; } = new();
}
