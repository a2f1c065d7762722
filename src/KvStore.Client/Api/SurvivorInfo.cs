using System.Text.Json.Serialization;

namespace KvStore.Client;

/// <summary>The response to <c>GET /admin/recovery</c>: what a node has of a cluster that may be lost.</summary>
/// <param name="Id">The node's ID.</param>
/// <param name="ClusterId">Null until the node has joined a cluster.</param>
/// <param name="FormerClusterIds">The clusters that this one has been recovered from.</param>
/// <param name="IsVoter">Whether the node's vote counts. That of a voter with a new, empty store does not.</param>
/// <param name="HasLeader">Whether it is, or is in contact with, a leader that reaches a majority.</param>
/// <param name="Connected">The IDs of the members from which it has just heard.</param>
/// <param name="Terms">The terms of its log, in order.</param>
/// <param name="LastIndex">The index of the last entry in its log.</param>
/// <param name="CommitIndex">The index up to which it knows its log to be committed.</param>
/// <param name="LastEntryTime">When the last entry was written, in UTC; null if that is unknown.</param>
/// <param name="WriteQuorum">Null until the node has joined a cluster.</param>
/// <param name="Problem">Why its store cannot be used; null if it can.</param>
/// <param name="Members">The members of the latest configuration in its log.</param>
public sealed record SurvivorInfo(
    string Id,
    string? ClusterId,
    IReadOnlyList<string> FormerClusterIds,
    bool IsVoter,
    bool HasLeader,
    IReadOnlyList<string> Connected,
    IReadOnlyList<TermInfo> Terms,
    long LastIndex,
    long CommitIndex,
    DateTime? LastEntryTime,
    int? WriteQuorum,
    string? Problem,
    IReadOnlyList<MemberInfo> Members)
{
    /// <summary>Whether it was the leader when the majority was lost, and still is.</summary>
    public bool IsLeader { get; init; }

    /// <summary>The node's shard; null without shards.</summary>
    public string? Shard { get; init; }

    /// <summary>Why the last request to recover has left the node in its old cluster; null if none has.</summary>
    public string? RecoveryFailure { get; init; }

    /// <summary>The term and index of the last entry. The higher pair belongs to the more recent log.</summary>
    [JsonIgnore]
    public (long Term, long Index) LastPosition => (GetTerm(LastIndex), LastIndex);

    /// <summary>Returns whether this log has every entry that another node knows to be committed.</summary>
    public bool HasCommittedEntriesOf(SurvivorInfo other) =>
        other.CommitIndex <= LastIndex && GetTerm(other.CommitIndex) == other.GetTerm(other.CommitIndex);

    /// <summary>Returns whether the backups have entries that this log lacks.</summary>
    public bool IsBehind(ArchiveInfo archive) =>
        archive.LastIndex > LastIndex || (archive.LastIndex > 0 && GetTerm(archive.LastIndex) != archive.LastTerm);

    private long GetTerm(long index) => Terms.LastOrDefault(term => term.FirstIndex <= index)?.Term ?? 0;
}

/// <summary>The response to <c>GET /admin/recovery/archive</c>: how far the backups continue a node's log.</summary>
/// <param name="Location">The node's <c>BACKUP_URL</c>; null if it has none.</param>
/// <param name="LastTerm">The term of the last entry that the node can get from there.</param>
/// <param name="LastIndex">The index of that entry; 0 if there is none after the node's commit index.</param>
/// <param name="LastEntryTime">When that entry was written, in UTC.</param>
public sealed record ArchiveInfo(
    string? Location, long LastTerm = 0, long LastIndex = 0, DateTime? LastEntryTime = null);

/// <summary>A term of a log, and the index of its first entry.</summary>
public sealed record TermInfo(long Term, long FirstIndex);

/// <summary>The request body of <c>POST /admin/recovery</c>. Every survivor gets the same, the source first.</summary>
/// <param name="ClusterId">The cluster that has lost its majority.</param>
/// <param name="NewClusterId">A random UUID for the new cluster.</param>
/// <param name="Source">The ID of the survivor whose log the new cluster keeps.</param>
/// <param name="Others">The other members of the new cluster, as voters and read replicas; null for none.</param>
public sealed record RecoveryBody(
    string ClusterId, string NewClusterId, string Source, IReadOnlyList<MemberInfo>? Others)
{
    /// <summary>Whether the source goes on without the entries that only the backups have.</summary>
    public bool? IgnoresBackups { get; init; }
}
