using System.Text.Json.Serialization;

namespace KvStore.Raft;

/// <summary>
/// An immutable message between nodes. This base type is the header, which <see cref="RaftNode"/> fills in for every
/// message that it emits. The rules in docs/replication.md say when messages are sent.
/// </summary>
/// <remarks>The JSON names of all message properties are part of the wire format and must not change.</remarks>
public abstract record Message
{
    /// <summary>The sender's cluster; empty if the sender has not joined one.</summary>
    public string ClusterId { get; init; } = "";

    /// <summary>The sender's current term.</summary>
    public long Term { get; init; }

    /// <summary>The ID of the sender's store.</summary>
    public string StoreId { get; init; } = "";

    /// <summary>The sender's commit index.</summary>
    public long CommitIndex { get; init; }

    /// <summary>
    /// The serialized entries or snapshot chunk; null if the message carries neither. Opaque to the protocol: the
    /// sender's driver supplies it (see <see cref="SendRequest"/>), and the receiver's driver stores it.
    /// </summary>
    [JsonIgnore]
    public object? Payload { get; init; }
}

/// <summary>
/// Asks whether the receiver would vote for the sender, without changing any term (section 9.6 of Ongaro's thesis).
/// </summary>
/// <param name="LastPosition">The last entry in the sender's log.</param>
/// <param name="RequestId">
/// The send time in milliseconds, counted from a random per-process base, so that stale responses can be detected.
/// </param>
public sealed record PreVote(
    [property: JsonPropertyName("End")] LogPosition LastPosition,
    [property: JsonPropertyName("Number")] long RequestId) : Message;

/// <summary>The response to <see cref="PreVote"/>.</summary>
/// <param name="IsGranted">The responder has no active leader, and the requester's log is up-to-date.</param>
/// <param name="HasNewerLog">
/// The responder refuses only because its own log is more up-to-date. The requester can fetch the difference.
/// </param>
/// <param name="LastPosition">The last entry in the responder's log.</param>
/// <param name="BelongsToCluster">
/// The responder's log is not empty, so the requester must not bootstrap a new cluster. A store that replaces a
/// damaged one counts too, however empty it is, and so does a node that was started to join an existing cluster.
/// </param>
/// <param name="RequestId">The ID of the request.</param>
/// <param name="Clock">The responder's estimate of the current time.</param>
public sealed record PreVoteResponse(
    bool IsGranted,
    bool HasNewerLog,
    [property: JsonPropertyName("End")] LogPosition LastPosition,
    bool BelongsToCluster,
    [property: JsonPropertyName("Number")] long RequestId,
    ClockReading Clock) : Message;

/// <summary>A candidate's request for a vote.</summary>
/// <param name="LastPosition">The last entry in the candidate's log.</param>
/// <param name="BootstrapConfig">The bootstrap configuration, if the candidate's log has no entry after it.</param>
public sealed record RequestVote(
    [property: JsonPropertyName("End")] LogPosition LastPosition,
    [property: JsonPropertyName("Founding")] ClusterConfig? BootstrapConfig) : Message;

/// <summary>The response to <see cref="RequestVote"/>.</summary>
/// <param name="IsLearner">
/// The responder's committed configuration does not list its store, so the vote must not be counted.
/// </param>
public sealed record VoteResponse(bool IsGranted, bool IsLearner) : Message
{
    /// <summary>How much longer the responder's latest grant of a lease lasts; 0 if it has expired (Rule 17).</summary>
    public long LeaseRemainingMs { get; init; }

    /// <summary>The node that holds that lease; null if the responder does not know.</summary>
    public string? LeaseHolderId { get; init; }

    /// <summary>The holder's cluster time at the end of that lease; 0 if it is unknown (Rule 15).</summary>
    public long LeaseEndTimeMs { get; init; }

    /// <summary>The latest cluster time that the responder knows a leader to have reached; 0 for none.</summary>
    public long LeaderTimeMs { get; init; }
}

/// <summary>
/// Tells the target of a leadership transfer to campaign immediately, without a pre-vote. A target that has not
/// received the cluster time in this term ignores it.
/// </summary>
public sealed record TimeoutNow : Message
{
    /// <summary>Why the leader transfers leadership.</summary>
    public LeaderChange? Change { get; init; }
}

/// <summary>The leader's request that a follower find and report the match index of their logs (Rule 8).</summary>
/// <param name="Terms">The term starts of the leader's log, from the follower's commit index on.</param>
/// <param name="LastIndex">The leader's last index.</param>
/// <param name="Number">Echoed in the response, so that responses to earlier probes can be ignored.</param>
/// <param name="HasMajority">See <see cref="AppendEntries.HasMajority"/>.</param>
/// <param name="Config">
/// The latest committed configuration, from which a node with an empty log learns whether it is a voter.
/// </param>
public sealed record Probe(
    IReadOnlyList<TermStart> Terms, long LastIndex, long Number, bool HasMajority, ClusterConfig? Config) : Message
{
    /// <summary>Why the sender has become the leader.</summary>
    public LeaderChange? Change { get; init; }
}

/// <summary>A message that carries consecutive log entries in its <see cref="Message.Payload"/>.</summary>
/// <param name="FirstIndex">The index of the first entry.</param>
/// <param name="Count">The number of entries.</param>
/// <param name="Terms">The terms that start within these entries; null or empty if there are none.</param>
/// <param name="Configs">The configuration changes among these entries; null if there are none.</param>
public abstract record EntriesMessage(
    [property: JsonPropertyName("First")] long FirstIndex,
    int Count,
    IReadOnlyList<TermStart>? Terms,
    IReadOnlyList<ConfigEntry>? Configs) : Message
{
    /// <summary>The index of the last entry; <c>FirstIndex - 1</c> if there are no entries.</summary>
    [JsonIgnore]
    public long LastIndex => FirstIndex + Count - 1;

    /// <summary>The size of the entries in the log. The receiver derives it from the payload.</summary>
    [JsonIgnore]
    public int PayloadBytes { get; init; }
}

/// <summary>
/// Entries from the leader. Without entries it is a heartbeat, and <c>FirstIndex</c> is the follower's next index.
/// </summary>
/// <param name="LagMs">The simulated lag of each entry; null if no entry has one.</param>
public sealed record AppendEntries(
    long FirstIndex,
    int Count,
    IReadOnlyList<TermStart>? Terms,
    IReadOnlyList<ConfigEntry>? Configs,
    IReadOnlyList<int>? LagMs) : EntriesMessage(FirstIndex, Count, Terms, Configs)
{
    /// <summary>The leader's latest read-index round. See <see cref="RaftNode.ReadIndex"/>.</summary>
    public long Round { get; init; }

    /// <summary>Whether the leader reaches a majority. If not, its followers try to elect another (Rule 4).</summary>
    public bool HasMajority { get; init; }

    /// <summary>The cluster time in milliseconds.</summary>
    [JsonPropertyName("ClockMs")]
    public long ClusterTimeMs { get; init; }

    /// <summary>The visible index of every follower. A former leader uses it to complete its pending writes.</summary>
    [JsonPropertyName("Visible")]
    public IReadOnlyList<long> VisibleIndexes { get; init; } = [];

    /// <summary>Asks for a lease from this time on the leader's monotonic clock; 0 for no request (Rule 17).</summary>
    public long LeaseRequestMs { get; init; }

    /// <summary>The length of that lease.</summary>
    public int LeaseDurationMs { get; init; }

    /// <summary>The leader's <see cref="RaftNode.Health"/>.</summary>
    [JsonIgnore]
    public NodeHealth Health { get; init; }

    /// <summary>The part of <see cref="Health"/> that JSON has. The rest travels only in protobuf.</summary>
    public long ArchivedIndex
    {
        get => Health.ArchivedIndex;
        init => Health = Health with { ArchivedIndex = value };
    }
}

/// <summary>
/// A follower's progress. Sent in response to <see cref="Probe"/> and <see cref="AppendEntries"/>, and when a
/// simulated lag has elapsed.
/// </summary>
/// <param name="MatchIndex">The highest index up to which the follower has persisted the leader's log.</param>
/// <param name="VisibleIndex">The highest index up to which all entries are visible on the follower.</param>
/// <param name="VisibleAbove">
/// The entries above <paramref name="VisibleIndex"/> that have just become visible; in a probe response, all of them.
/// </param>
public sealed record AppendResponse(long MatchIndex, long VisibleIndex, IReadOnlyList<long>? VisibleAbove) : Message
{
    /// <summary>The number of the probe that this message responds to; 0 for none.</summary>
    public long ProbeNumber { get; init; }

    /// <summary>In the response to a probe, the snapshot that the follower has received in part, if any.</summary>
    public PartialSnapshot? Snapshot { get; init; }

    /// <summary>Whether the follower needs a probe before it can accept entries.</summary>
    public bool NeedsProbe { get; init; }

    /// <summary>Whether entries were lost, so that the leader must resend from <c>MatchIndex + 1</c>.</summary>
    public bool HasGap { get; init; }

    /// <summary>The highest read-index round that the follower has received in this term.</summary>
    public long Round { get; init; }

    /// <summary>The follower's wall clock in Unix milliseconds.</summary>
    [JsonPropertyName("WallMs")]
    public long WallClockMs { get; init; }

    /// <summary>Whether the follower is the preferred leader and reaches a majority, so that it could lead.</summary>
    [JsonPropertyName("HearsMajority")]
    public bool HasActiveMajority { get; init; }

    /// <summary>The latest <see cref="AppendEntries.LeaseRequestMs"/> that the follower has granted.</summary>
    public long LeaseRequestMs { get; init; }

    /// <summary>The length in that request.</summary>
    public int LeaseDurationMs { get; init; }

    /// <summary>The cluster time at which the follower's process last stopped leading; 0 if it has not led.</summary>
    public long LedUntilMs { get; init; }

    /// <summary>Whether the follower's store is damaged. This asks for a <see cref="RebuildGrant"/>.</summary>
    public bool IsDamaged { get; init; }

    /// <summary>Whether the follower is shutting down, and so must not become leader.</summary>
    public bool IsStopping { get; init; }

    /// <summary>Whether the follower has so many entries left to apply that it wants no more (Rule 12).</summary>
    public bool IsApplyBehind { get; init; }

    /// <summary>The follower's <see cref="RaftNode.Health"/>.</summary>
    public NodeHealth Health { get; init; }
}

/// <summary>The leader's permission for a follower to replace its damaged store with an empty one (Rule 20).</summary>
/// <remarks>A follower that knows of no damage any more keeps its data, and renews the store's ID instead.</remarks>
/// <param name="DamagedStoreId">The store that the permission applies to.</param>
public sealed record RebuildGrant(string DamagedStoreId) : Message;

/// <summary>Tells a connected node that the sender's configurations do not list it (Rule 22).</summary>
/// <param name="Position">The sender's last committed entry, at which the receiver is not a member.</param>
public sealed record NotMember(LogPosition Position) : Message;

/// <summary>Asks a peer with a more up-to-date log for the entries that the sender lacks (Rule 5).</summary>
/// <param name="Terms">The term starts of the sender's log, from its commit index on.</param>
/// <param name="LastIndex">The sender's last index.</param>
public sealed record FetchRequest(IReadOnlyList<TermStart> Terms, long LastIndex) : Message
{
    /// <summary>The snapshot that the sender has received in part, if any.</summary>
    public PartialSnapshot? Snapshot { get; init; }
}

/// <summary>The response to <see cref="FetchRequest"/>: the entries after the match index of the two logs.</summary>
/// <param name="RequesterPosition">
/// The requester's last entry at the time of the request. The response is stale if that has changed.
/// </param>
/// <param name="LastPosition">The responder's last entry, up to which the requester keeps fetching.</param>
public sealed record FetchResponse(
    long FirstIndex,
    int Count,
    IReadOnlyList<TermStart>? Terms,
    IReadOnlyList<ConfigEntry>? Configs,
    [property: JsonPropertyName("Asked")] LogPosition RequesterPosition,
    [property: JsonPropertyName("End")] LogPosition LastPosition) : EntriesMessage(FirstIndex, Count, Terms, Configs);

/// <summary>One chunk of a snapshot of the sender's state machine.</summary>
/// <param name="Index">The last log index that the snapshot includes.</param>
/// <param name="ChunkNumber">The zero-based number of the chunk.</param>
/// <param name="Terms">In the first chunk, the term starts up to <paramref name="Index"/>; otherwise null.</param>
/// <param name="Config">In the first chunk, the configuration at <paramref name="Index"/>; otherwise null.</param>
public sealed record InstallSnapshot(
    long Index,
    [property: JsonPropertyName("Number")] int ChunkNumber,
    IReadOnlyList<TermStart>? Terms,
    ClusterConfig? Config) : Message
{
    /// <summary>
    /// Identifies the transfer. Two snapshots at the same index may be split at different keys, so their chunks must
    /// not be mixed.
    /// </summary>
    [JsonPropertyName("Id")]
    public long SnapshotId { get; init; }

    /// <summary>Whether this is the final chunk.</summary>
    public bool IsLast { get; init; }

    /// <summary>
    /// Null if the leader is replicating to a follower. If the snapshot responds to a <see cref="FetchRequest"/>, the
    /// first chunk has the requester's last entry at the time of the request; in later chunks the value is arbitrary.
    /// </summary>
    [JsonPropertyName("Asked")]
    public LogPosition? RequesterPosition { get; init; }

    /// <summary>In the first chunk of a fetched snapshot, the match index of the two logs.</summary>
    public long MatchIndex { get; init; }
}

/// <summary>Says where the transfer of a snapshot can resume.</summary>
/// <param name="Id">See <see cref="InstallSnapshot.SnapshotId"/>.</param>
/// <param name="ChunkCount">The number of chunks that have been stored, and so the number of the next one.</param>
public sealed record PartialSnapshot(long Id, int ChunkCount);

/// <summary>Acknowledges snapshot chunks by naming the one that the receiver expects next.</summary>
/// <param name="Index">The last log index that the snapshot includes.</param>
public sealed record SnapshotResponse(
    long Index,
    [property: JsonPropertyName("NextNumber")] int NextChunkNumber) : Message;

/// <summary>Refuses a message because of its term, its cluster ID, or the state of its sender's store.</summary>
/// <param name="Reason">An explanation for the operator.</param>
/// <param name="IsStaleStore">
/// The receiver's store lacks entries that it acknowledged earlier, so it must rejoin as a learner under a new ID.
/// </param>
/// <param name="StaleStoreId">
/// The ID of the stale store, which the receiver may have replaced in the meantime.
/// </param>
public sealed record Rejected(
    string Reason,
    [property: JsonPropertyName("IsOldCopy")] bool IsStaleStore = false,
    string? StaleStoreId = null) : Message;
