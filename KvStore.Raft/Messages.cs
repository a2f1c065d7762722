using System.Text.Json.Serialization;

namespace KvStore.Raft;

/// <summary>
/// What one node tells another; docs/replication.md explains when. The sender's core fills in the first four members.
/// </summary>
public abstract record Message
{
    /// <summary>Empty while the sender belongs to no cluster.</summary>
    public string ClusterId { get; set; } = "";

    /// <summary>The newest term that the sender has seen.</summary>
    public long Term { get; set; }

    /// <summary>The sender's disk.</summary>
    public string StoreId { get; set; } = "";

    /// <summary>Up to here the sender knows the log to be committed.</summary>
    public long CommitIndex { get; set; }

    /// <summary>What the log or the state holds. The core passes it on, and never looks.</summary>
    [JsonIgnore]
    public object? Payload { get; set; }
}

/// <summary>Would you vote for me? Changes nothing (section 9.6 of Ongaro's thesis).</summary>
/// <param name="LastPosition">Where the sender's log ends.</param>
/// <param name="RequestId">
/// When it was asked, in milliseconds that each start of the process counts from elsewhere: so no late answer is taken
/// for a new one.
/// </param>
public sealed record PreVote(
    [property: JsonPropertyName("End")] LogPosition LastPosition,
    [property: JsonPropertyName("Number")] long RequestId) : Message;

/// <summary>The answer to <see cref="PreVote"/>.</summary>
/// <param name="IsGranted">I hear no leader whom a majority follows, and your log is not older than mine.</param>
/// <param name="HasNewerLog">I hear none either, but my log, which ends there, is newer: fetch it.</param>
/// <param name="BelongsToCluster">
/// It holds more than a founding CONFIG, so no other cluster can be founded with it.
/// </param>
/// <param name="Clock">What time the node takes it to be.</param>
public sealed record PreVoteResponse(
    bool IsGranted,
    bool HasNewerLog,
    [property: JsonPropertyName("End")] LogPosition LastPosition,
    bool BelongsToCluster,
    [property: JsonPropertyName("Number")] long RequestId,
    ClockReading Clock) : Message;

/// <summary>Vote for me.</summary>
/// <param name="BootstrapConfig">The founding CONFIG, while the candidate's log holds nothing beyond it.</param>
public sealed record RequestVote(
    [property: JsonPropertyName("End")] LogPosition LastPosition,
    [property: JsonPropertyName("Founding")] ClusterConfig? BootstrapConfig) : Message;

/// <summary>The answer to <see cref="RequestVote"/>.</summary>
/// <param name="IsLearner">
/// No CONFIG that the voter knows to be committed names its disk: its vote counts for nothing.
/// </param>
public sealed record VoteResponse(bool IsGranted, bool IsLearner) : Message;

/// <summary>Stand for election now, without asking: the leader transfers its leadership.</summary>
public sealed record TimeoutNow : Message;

/// <summary>I lead. Here is where each term of my log began.</summary>
/// <param name="Number">Comes back in the answer: one to an earlier probe is out of date.</param>
/// <param name="HasMajority">As in <see cref="AppendEntries"/>.</param>
/// <param name="Config">
/// The newest committed CONFIG: by it a node that has nothing yet knows whether it is a voter.
/// </param>
public sealed record Probe(
    IReadOnlyList<TermStart> Terms, long LastIndex, long Number, bool HasMajority, ClusterConfig? Config) : Message;

/// <summary>Entries that follow one another, as the core sees them: places, never values.</summary>
/// <param name="FirstIndex">The index of the first.</param>
/// <param name="Terms">The terms that begin among them; before the first of these the term before goes on.</param>
/// <param name="Configs">The CONFIGs among them.</param>
public abstract record EntriesMessage(
    [property: JsonPropertyName("First")] long FirstIndex,
    int Count,
    IReadOnlyList<TermStart>? Terms,
    IReadOnlyList<ConfigEntry>? Configs) : Message
{
    /// <summary>The index of the last; before the first when there is none.</summary>
    [JsonIgnore]
    public long LastIndex => FirstIndex + Count - 1;

    /// <summary>Their bytes in the log; set by who receives them.</summary>
    [JsonIgnore]
    public int PayloadBytes { get; set; }
}

/// <summary>Entries from the leader, or none: a heartbeat, whose <c>First</c> is what the leader sends next.</summary>
/// <param name="LagMs">The simulated lag of each entry; null: none has one.</param>
public sealed record AppendEntries(
    long FirstIndex,
    int Count,
    IReadOnlyList<TermStart>? Terms,
    IReadOnlyList<ConfigEntry>? Configs,
    IReadOnlyList<int>? LagMs)
    : EntriesMessage(FirstIndex, Count, Terms, Configs)
{
    /// <summary>Counts the times at which a *latest* read asked whether this term still is the newest.</summary>
    public long Round { get; init; }

    /// <summary>Whether a majority follows the leader. If not, its followers look for another (Rule 4).</summary>
    public bool HasMajority { get; init; }

    /// <summary>The cluster's time.</summary>
    [JsonPropertyName("ClockMs")]
    public long ClusterTimeMs { get; init; }

    /// <summary>Up to where each follower shows everything.</summary>
    [JsonPropertyName("Visible")]
    public IReadOnlyList<long> VisibleIndexes { get; init; } = [];
}

/// <summary>
/// How far a follower is: answers <see cref="Probe"/> and <see cref="AppendEntries"/>, and tells when a lag has ended.
/// </summary>
/// <param name="MatchIndex">Up to here its log is the leader's, on disk.</param>
/// <param name="VisibleIndex">Everything up to here is visible.</param>
/// <param name="VisibleAbove">Entries above that which have become visible; in answer to a probe, all that are.</param>
public sealed record AppendResponse(long MatchIndex, long VisibleIndex, IReadOnlyList<long>? VisibleAbove) : Message
{
    /// <summary>The probe that this answers; 0 for none.</summary>
    public long ProbeNumber { get; init; }

    /// <summary>This node was not probed in this term: probe it.</summary>
    public bool NeedsProbe { get; init; }

    /// <summary>Something before what came is missing: send from <c>MatchIndex</c> + 1 on.</summary>
    public bool HasGap { get; init; }

    /// <summary>The highest round that has come in this term, which was the newest here after that.</summary>
    public long Round { get; init; }

    /// <summary>The node's own wall clock, in milliseconds since 1970.</summary>
    [JsonPropertyName("WallMs")]
    public long WallClockMs { get; init; }

    /// <summary>Of the preferred leader: whether a majority answers it, so that it could lead.</summary>
    [JsonPropertyName("HearsMajority")]
    public bool HasActiveMajority { get; init; }

    /// <summary>Whether its disk is too slow for it to lead.</summary>
    [JsonPropertyName("IsSlow")]
    public bool IsDiskSlow { get; init; }
}

/// <summary>Your log is newer than mine, which ends in these terms: give me what I lack (Rule 5).</summary>
public sealed record FetchRequest(IReadOnlyList<TermStart> Terms, long LastIndex) : Message;

/// <summary>Entries from whoever has them.</summary>
/// <param name="RequesterPosition">Where the asker's log ended: if it does not any more, this is out of date.</param>
/// <param name="LastPosition">Where the sender's log ends: what is missing then is fetched next.</param>
public sealed record FetchResponse(
    long FirstIndex,
    int Count,
    IReadOnlyList<TermStart>? Terms,
    IReadOnlyList<ConfigEntry>? Configs,
    [property: JsonPropertyName("Asked")] LogPosition RequesterPosition,
    [property: JsonPropertyName("End")] LogPosition LastPosition)
    : EntriesMessage(FirstIndex, Count, Terms, Configs);

/// <summary>A part of the sender's state, which ends at an index.</summary>
/// <param name="ChunkNumber">Counts from 0.</param>
/// <param name="Terms">In the first part: where each term began, up to the index.</param>
/// <param name="Config">In the first part: the CONFIG that was committed there.</param>
public sealed record InstallSnapshot(
    long Index,
    [property: JsonPropertyName("Number")] int ChunkNumber,
    IReadOnlyList<TermStart>? Terms,
    ClusterConfig? Config) : Message
{
    /// <summary>
    /// The same in all parts of one snapshot. Those of another one at the same index may be cut at other keys.
    /// </summary>
    [JsonPropertyName("Id")]
    public long SnapshotId { get; init; }

    /// <summary>Set by who reads the state.</summary>
    public bool IsLast { get; set; }

    /// <summary>In answer to <see cref="FetchRequest"/>: up to where the logs match, and what was asked.</summary>
    [JsonPropertyName("Asked")]
    public LogPosition? RequesterPosition { get; init; }

    /// <summary>The same.</summary>
    public long MatchIndex { get; init; }
}

/// <summary>The part of a snapshot that is wanted next.</summary>
public sealed record SnapshotResponse(long Index, [property: JsonPropertyName("NextNumber")] int NextChunkNumber)
    : Message;

/// <summary>I take nothing from you.</summary>
/// <param name="Reason">Why, as a sentence that says what to do.</param>
/// <param name="IsStaleStore">
/// The receiver's disk lacks what it had said to have: it is an old copy, and must count as a new one.
/// </param>
public sealed record Rejected(string Reason, [property: JsonPropertyName("IsOldCopy")] bool IsStaleStore = false)
    : Message;
