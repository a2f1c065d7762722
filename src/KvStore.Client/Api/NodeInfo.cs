using System.Text.Json.Serialization;

namespace KvStore.Client;

/// <summary>The response to <c>GET /</c>: a node's role and log position. It is cheap enough to poll.</summary>
/// <param name="Role"><c>leader</c> or <c>follower</c>. A candidate counts as a follower.</param>
/// <param name="Id">The node's ID.</param>
/// <param name="Pid">The ID of the node's process.</param>
/// <param name="Followers">The URLs of the other voting members; null on a follower.</param>
/// <param name="WriteQuorum">The number of followers that must acknowledge a write; null on a follower.</param>
/// <param name="Leader">The leader's URL; null on the leader itself and while there is no leader.</param>
/// <param name="ClusterId">Null until the node has joined a cluster.</param>
/// <param name="StoreId">Identifies the node's copy of the data. An empty data directory gets a new ID.</param>
/// <param name="Term">The node's current term.</param>
/// <param name="LastIndex">The index of the last entry in the node's log.</param>
/// <param name="CommitIndex">Entries up to this index survive any failover.</param>
/// <param name="AppliedIndex">Entries up to this index are committed and visible.</param>
/// <param name="Problem">Why the node cannot serve requests normally; null when it can.</param>
/// <param name="Members">The members of the latest configuration in this node's log.</param>
public sealed record NodeInfo(
    string Role,
    string Id,
    int Pid,
    IReadOnlyList<string>? Followers,
    int? WriteQuorum,
    string? Leader,
    string? ClusterId,
    string StoreId,
    long Term,
    long LastIndex,
    long CommitIndex,
    long AppliedIndex,
    string? Problem,
    IReadOnlyList<MemberInfo> Members)
{
    /// <summary>The response header that has <see cref="WriteTimeout"/>, in milliseconds.</summary>
    public const string WriteTimeoutHeaderName = "KvStore-Write-Timeout";

    /// <summary>The header that has <see cref="Version"/>. A request with the current one waits for news.</summary>
    public const string VersionHeaderName = "KvStore-Status-Version";

    /// <summary>The response header that is present if <see cref="IsUnplannedLeader"/>.</summary>
    public const string UnplannedHeaderName = "KvStore-Unplanned-Leader";

    /// <summary>The response header that is present if <see cref="LacksPassword"/>.</summary>
    public const string NoPasswordHeaderName = "KvStore-No-Password";

    /// <summary>The response header that has <see cref="ReadableFollowers"/>: <c>[a,b]</c>, or <c>?</c>.</summary>
    public const string ReadersHeaderName = "KvStore-Readers";

    /// <summary>How long a request waits for news at most. The response then shows that the node still works.</summary>
    public static readonly TimeSpan MaxHoldTime = TimeSpan.FromSeconds(2);

    /// <summary>The clusters that this one has been recovered from, oldest first; null for none.</summary>
    public IReadOnlyList<string>? FormerClusterIds { get; init; }

    /// <summary>Changes with the node's leadership and the members; null if the response lacks the header.</summary>
    [JsonIgnore]
    public string? Version { get; internal set; }

    /// <summary>The IDs of the followers that keep up; null unless the node leads, and knows them.</summary>
    [JsonIgnore]
    public IReadOnlyList<string>? ReadableFollowers { get; internal set; }

    /// <summary>Whether the node says that it has no <c>REDIS_PASSWORD</c>.</summary>
    [JsonIgnore]
    public bool LacksPassword { get; internal set; }

    /// <summary>Whether the node leads although its predecessor has not handed over.</summary>
    [JsonIgnore]
    public bool IsUnplannedLeader { get; internal set; }

    /// <summary>How long the node lets a request wait for its quorum; null if the response lacks the header.</summary>
    [JsonIgnore]
    public TimeSpan? WriteTimeout { get; internal set; }

    /// <summary>The node's Redis listener, from a response header; null if it has none.</summary>
    [JsonIgnore]
    public RedisListenerInfo? RedisListener { get; internal set; }
}
