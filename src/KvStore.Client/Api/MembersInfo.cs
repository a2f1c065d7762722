using System.Text.Json.Serialization;

namespace KvStore.Client;

/// <summary>The response of <c>/admin/members</c>: the cluster's members, as the responding node knows them.</summary>
/// <param name="Members">The members of the latest configuration in the node's log.</param>
/// <param name="Leader">The leader's ID, or null if the node knows of no leader.</param>
/// <param name="WriteQuorum">Null until the node has joined a cluster.</param>
/// <param name="Changing">Whether a member is being promoted, demoted or removed, so that others have to wait.</param>
public sealed record MembersInfo(IReadOnlyList<MemberInfo> Members, string? Leader, int? WriteQuorum, bool Changing)
{
    /// <summary>
    /// Whether the write quorum is half of the voters, and follows their number. Null if the node has no cluster.
    /// </summary>
    public bool? WriteQuorumIsDefault { get; init; }
}

/// <summary>A member of the cluster.</summary>
/// <param name="Id">The member's <c>NODE_ID</c>.</param>
/// <param name="Url">
/// The address at which the other members reach it, which can be a service discovery name. It is null until the
/// cluster is bootstrapped.
/// </param>
/// <param name="Role">One of the constants of this type.</param>
public sealed record MemberInfo(string Id, string? Url, string Role)
{
    /// <summary>The member counts towards all quorums.</summary>
    public const string Voter = "voter";

    /// <summary>The member has been added, and is catching up.</summary>
    public const string Learner = "learner";

    /// <summary>The member has caught up, and is being promoted.</summary>
    public const string Joining = "joining";

    /// <summary>The member is being removed.</summary>
    public const string Leaving = "leaving";

    /// <summary>The member serves reads, but never votes, leads or counts towards a quorum.</summary>
    public const string ReadReplica = "read-replica";

    /// <summary>The member is becoming a read replica.</summary>
    public const string Demoting = "demoting";

    /// <summary>The member's <c>ZONE</c> when it was last connected; null for none.</summary>
    public string? Zone { get; init; }

    /// <summary>Whether the member counts towards quorums.</summary>
    [JsonIgnore]
    public bool IsVoting => Role is not (Learner or ReadReplica);

    /// <summary>Whether the member is a read replica, or is becoming one.</summary>
    [JsonIgnore]
    public bool IsReadReplica => Role is ReadReplica or Demoting;
}

/// <summary>The request body of <c>POST /admin/members</c> and <c>POST /admin/read-replicas</c>.</summary>
/// <param name="Id">The new node's <c>NODE_ID</c>.</param>
/// <param name="Url">The address at which the other members reach it.</param>
public sealed record MemberBody(string Id, string Url);
