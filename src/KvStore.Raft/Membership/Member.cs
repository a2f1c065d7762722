using System.Text.Json.Serialization;

namespace KvStore.Raft;

/// <summary>A node in a configuration.</summary>
/// <param name="StoreId">
/// The store with which the node votes and commits (Rule 11); empty until a new member has caught up. With any other
/// store the node counts towards no quorum, whatever its role.
/// </param>
/// <param name="Url">The address at which its peers reach it; null until the member has announced it.</param>
/// <param name="Role">The quorums that it belongs to (Rule 22).</param>
/// <param name="WasAdded">
/// Whether an operator added it at run time, which fixes its address. An initial member's address follows its setting.
/// </param>
public sealed record Member(
    string NodeId,
    string StoreId,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] string? Url = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] MemberRole Role = MemberRole.Voter,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool WasAdded = false)
{
    /// <summary>The place that the node can fail with, as it last announced it; null for none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public string? Zone { get; init; }
}
