using System.Text.Json.Serialization;

namespace KvStore.Client;

/// <summary>The response to <c>GET /replication</c>: a node's Raft state and its view of the cluster.</summary>
/// <param name="Role"><c>leader</c>, <c>follower</c> or <c>candidate</c>.</param>
/// <param name="Id">The node's ID.</param>
/// <param name="Leader">The leader's ID, or null if this node knows of no leader.</param>
/// <param name="LeaderSince">Since when this node has known that leader, in UTC.</param>
/// <param name="Term">The node's current term.</param>
/// <param name="ClusterId">Null until the node has joined a cluster.</param>
/// <param name="StoreId">Identifies the node's copy of the data. An empty data directory gets a new ID.</param>
/// <param name="LastIndex">The index of the last entry in the node's log.</param>
/// <param name="CommitIndex">Entries up to this index survive any failover.</param>
/// <param name="AppliedIndex">Entries up to this index are committed and visible.</param>
/// <param name="FirstIndex">The index of the first entry that has not been compacted.</param>
/// <param name="WriteQuorum">How many followers must acknowledge a write; null without a cluster.</param>
/// <param name="PreferredLeader">The ID of the node that leads whenever it is available.</param>
/// <param name="Problem">What is wrong with the node and how to fix it, or null if the node is healthy.</param>
/// <param name="Followers">The progress of each follower. Only the leader reports this.</param>
/// <param name="Nodes">The state of the connection to each peer. Only followers and candidates report this.</param>
/// <param name="Alarms">The alarms that this node has raised.</param>
/// <param name="Disk">The node's use of its disk.</param>
/// <param name="Backup">How recent the backups are. Only the leader of a cluster with backups reports this.</param>
/// <param name="Members">The members that this node knows.</param>
public sealed record ReplicationInfo(
    string Role,
    string Id,
    string? Leader,
    DateTime? LeaderSince,
    long Term,
    string? ClusterId,
    string StoreId,
    long LastIndex,
    long CommitIndex,
    long AppliedIndex,
    long FirstIndex,
    int? WriteQuorum,
    string? PreferredLeader,
    string? Problem,
    IReadOnlyList<FollowerInfo>? Followers,
    IReadOnlyList<OtherNodeInfo>? Nodes,
    IReadOnlyList<AlarmInfo> Alarms,
    DiskInfo Disk,
    BackupAgeInfo? Backup,
    IReadOnlyList<MemberInfo> Members)
{
    /// <summary>Why the leader has been elected; null if there is none.</summary>
    public LeaderChangeInfo? LeaderChange { get; init; }

    /// <inheritdoc cref="NodeInfo.FormerClusterIds"/>
    public IReadOnlyList<string>? FormerClusterIds { get; init; }

    /// <summary>The last failover to this node since it has started; null if there has been none.</summary>
    public FailoverInfo? LastFailover { get; init; }

    /// <summary>True while <c>kvstore member wait-to-stop</c> runs for this node; otherwise null.</summary>
    public bool? IsWaitingToStop { get; init; }

    /// <summary>The range of the simulated lag; null if it is off.</summary>
    public LagInfo? SimulatedLag { get; init; }

    /// <inheritdoc cref="MembersInfo.WriteQuorumIsDefault"/>
    public bool? WriteQuorumIsDefault { get; init; }

    /// <summary>How many reads the node has served since it started.</summary>
    public long ClientReads { get; init; }
}

/// <summary>The reason for a change of leader.</summary>
/// <param name="Reason">One of the reasons listed in docs/failover.md, such as <c>slow_disk</c>.</param>
/// <param name="Description">
/// A clause that can follow "because", such as "follower2 syncs in 2 ms, leader in 200".
/// </param>
public sealed record LeaderChangeInfo(string Reason, string Description);

/// <summary>A follower's replication progress, as seen by the leader.</summary>
/// <param name="Id">The follower's ID.</param>
/// <param name="Role">Always <c>follower</c>.</param>
/// <param name="Term">The term of the leader that it follows, or null while the follower is unreachable.</param>
/// <param name="Address">The URL that the follower advertises to clients.</param>
/// <param name="State">One of the states listed in docs/reference/telemetry.md, such as <c>healthy</c>.</param>
/// <param name="Cause">The reason for a state other than <c>healthy</c>.</param>
/// <param name="Paused">Whether an operator has paused the replication to it.</param>
/// <param name="StoreId">Identifies the follower's copy of the data; null until it has connected.</param>
/// <param name="MatchIndex">The follower has persisted the log up to this index.</param>
/// <param name="VisibleIndex">Entries up to this index are visible to the follower's readers.</param>
/// <param name="LagEntries">How many of the leader's entries are not yet visible on the follower.</param>
/// <param name="LagSeconds">The age of the oldest entry that is not yet visible on the follower.</param>
/// <param name="SecondsSinceContact">The time since its last message; null if there has been none.</param>
public sealed record FollowerInfo(
    string Id,
    string Role,
    long? Term,
    string Address,
    string State,
    string? Cause,
    bool Paused,
    string? StoreId,
    long MatchIndex,
    [property: JsonPropertyName("shown_index")] long VisibleIndex,
    long LagEntries,
    double LagSeconds,
    double? SecondsSinceContact)
{
    /// <summary>The snapshot that the follower is receiving, or will resume; null if there is none.</summary>
    public SnapshotProgressInfo? Snapshot { get; init; }

    /// <summary>For how long it is still passed over as a leader, after repeated failures; null if it is not.</summary>
    public double? CooldownSeconds { get; init; }
}

/// <summary>How far the transfer of a snapshot has come.</summary>
/// <param name="ReceivedBytes">The size of what the follower has confirmed.</param>
/// <param name="EstimatedBytes">The size of the data when the transfer began, or else of what is confirmed.</param>
public sealed record SnapshotProgressInfo(long ReceivedBytes, long EstimatedBytes)
{
    /// <summary>Returns a text such as <c>120 of about 1,024 MiB</c>.</summary>
    public override string ToString() => string.Create(
        CultureInfo.InvariantCulture, $"{ReceivedBytes >> 20:N0} of about {Math.Max(1, EstimatedBytes >> 20):N0} MiB");
}

/// <summary>The state of the connection to a peer, as seen by a node that is not the leader.</summary>
/// <param name="Id">The peer's ID.</param>
/// <param name="Address">The URL that the peer advertises to clients.</param>
/// <param name="Connected">Whether the two nodes have a connection.</param>
/// <param name="Cause">Why they have none.</param>
public sealed record OtherNodeInfo(string Id, string Address, bool Connected, string? Cause);
