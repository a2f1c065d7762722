using System.Text.Json.Serialization;

namespace KvStore.ServiceDefaults.Cluster;

/// <summary>The response to <c>GET /replication</c>: a node's Raft state and its view of the cluster.</summary>
/// <param name="Role"><c>leader</c>, <c>follower</c> or <c>candidate</c>.</param>
/// <param name="Leader">The leader's ID, or null if this node knows of no leader.</param>
/// <param name="CommitIndex">Entries up to this index survive any failover.</param>
/// <param name="AppliedIndex">Entries up to this index are committed and visible.</param>
/// <param name="Problem">What is wrong with the node and how to fix it, or null if the node is healthy.</param>
/// <param name="Followers">The progress of each follower. Only the leader reports this.</param>
/// <param name="Nodes">The state of the connection to each peer. Only followers and candidates report this.</param>
/// <param name="Alarms">The alarms that this node has raised; null from a release without alarms.</param>
/// <param name="Disk">The node's use of its disk; null from a release that does not report it.</param>
/// <param name="Backup">How recent the backups are. Only the leader of a cluster with backups reports this.</param>
/// <param name="Members">The members that this node knows; null from a release with a fixed membership.</param>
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
    IReadOnlyList<AlarmInfo>? Alarms = null,
    DiskInfo? Disk = null,
    BackupAgeInfo? Backup = null,
    IReadOnlyList<MemberInfo>? Members = null);

/// <summary>A follower's replication progress, as seen by the leader.</summary>
/// <param name="Term">The term of the leader that it follows, or null while the follower is unreachable.</param>
/// <param name="State">One of the states listed in docs/operations.md, such as <c>healthy</c>.</param>
/// <param name="Cause">The reason for a state other than <c>healthy</c>.</param>
/// <param name="MatchIndex">The follower has persisted the log up to this index.</param>
/// <param name="VisibleIndex">Entries up to this index are visible to the follower's readers.</param>
/// <param name="LagSeconds">The age of the oldest entry that is not yet visible on the follower.</param>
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
    double? SecondsSinceContact);

/// <summary>The state of the connection to a peer, as seen by a node that is not the leader.</summary>
public sealed record OtherNodeInfo(string Id, string Address, bool Connected, string? Cause);
