namespace KvStore.ServiceDefaults.Cluster;

/// <summary>
/// <c>GET /writes/{version}</c>: what became of a write. The last two members are there for the newest thousands.
/// </summary>
/// <param name="StoredAfterSeconds">From the write's arrival until the leader had it on disk.</param>
public sealed record WriteStatusInfo(
    long Version, long Term, string Key, int ReplicatedTo, int WriteQuorum, bool Committed, double? StoredAfterSeconds,
    IReadOnlyList<WriteFollowerInfo>? Followers);

/// <summary>
/// When a follower had a write on disk, and when it showed it, since the write's arrival; absent when it has not yet.
/// </summary>
/// <param name="LagSeconds">The simulated lag drawn for it.</param>
public sealed record WriteFollowerInfo(
    string Follower, double LagSeconds, double? StoredAfterSeconds, double? ConfirmedAfterSeconds);

/// <summary><c>GET /replication</c>.</summary>
/// <param name="Role"><c>leader</c>, <c>follower</c> or <c>candidate</c>.</param>
/// <param name="Leader">Who leads; absent while nobody does.</param>
/// <param name="CommitIndex">Up to here everything survives a failover.</param>
/// <param name="AppliedIndex">Up to here everything is committed and shown.</param>
/// <param name="Problem">What is wrong, and what to do about it; absent when nothing is.</param>
/// <param name="Nodes">Elsewhere: whether there is a connection to each other node.</param>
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
    IReadOnlyList<OtherNodeInfo>? Nodes);

/// <summary>A follower, as the leader sees it.</summary>
/// <param name="Term">That of the leader whom it follows; absent while it cannot be reached.</param>
/// <param name="State">One of those in docs/operations.md, such as <c>healthy</c>; the cause says why.</param>
/// <param name="MatchIndex">Up to here it has the log on disk.</param>
/// <param name="ShownIndex">Up to here its readers see everything.</param>
/// <param name="LagSeconds">The age of the oldest entry that it does not show yet.</param>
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
    long ShownIndex,
    long LagEntries,
    double LagSeconds,
    double? SecondsSinceContact);

/// <summary>Another node, as a follower sees it.</summary>
public sealed record OtherNodeInfo(string Id, string Address, bool Connected, string? Cause);

/// <summary>
/// <c>GET /replication/writes</c>: the writes that this node has led. Two readings tell of the time between them.
/// </summary>
/// <param name="Writes">
/// Answered with success or <c>unknown</c>; repetitions under an idempotency key count once.
/// </param>
/// <param name="Last">The newest that had its quorum; absent before the first.</param>
/// <param name="Slowest">The slowest of the newest thousands, slowest first; traced or not.</param>
public sealed record WriteStatisticsInfo(
    long Writes,
    int MinDelayMs,
    int MaxDelayMs,
    int WriteQuorum,
    LastWriteInfo? Last,
    IReadOnlyList<QuorumLatencyInfo> Latency,
    IReadOnlyList<SlowWriteInfo> Slowest);

/// <summary>The newest write that had its quorum.</summary>
/// <param name="ConfirmedBy">Who had confirmed it when it was answered, in the order of the confirmations.</param>
public sealed record LastWriteInfo(
    long Version, int WriteQuorum, double LatencySeconds, IReadOnlyList<ConfirmationInfo> ConfirmedBy);

/// <summary>A confirmation, in seconds since the write's arrival.</summary>
public sealed record ConfirmationInfo(string Follower, double Seconds);

/// <summary>The successful writes with one W.</summary>
/// <param name="LagSumSeconds">The sum of the W-th smallest simulated lag drawn for each.</param>
public sealed record QuorumLatencyInfo(int WriteQuorum, long Count, double SumSeconds, double LagSumSeconds);

/// <summary>A slow write; <c>GET /writes/{version}</c> tells its story.</summary>
/// <param name="TraceId">Absent when it was not sampled.</param>
public sealed record SlowWriteInfo(long Version, string Key, double LatencySeconds, string? TraceId);

/// <summary><c>GET /replication/digest</c>: equal digests at one index mean equal stores.</summary>
public sealed record DigestInfo(long Index, long Count, string Digest);
