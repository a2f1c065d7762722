using System.Text.Json.Serialization;

namespace KvStore.Raft;

/// <summary>The protocol state that must be persisted together with the log.</summary>
/// <remarks>The JSON names of the properties are part of the disk format and must not change.</remarks>
/// <param name="Term">The current term.</param>
/// <param name="VotedFor">The node that this node voted for in the current term; empty for none.</param>
/// <param name="ClusterId">The ID of the node's cluster; empty for none.</param>
/// <param name="BootstrapIndex">
/// The index of the bootstrap configuration. The node belongs to its cluster once the log extends beyond it.
/// </param>
/// <param name="CommitIndex">The commit index when this state was saved.</param>
/// <param name="ClusterTimeMs">The cluster time when this state was saved; 0 if it was unknown.</param>
/// <param name="StartupSettings">
/// This node's startup settings when it was last elected as the preferred leader; null if it never was. The next
/// election compares against them to detect that the operator has changed the settings.
/// </param>
/// <param name="Format">The format of the store. A release that cannot read it must not open the store.</param>
public sealed record HardState(
    long Term = 0,
    string VotedFor = "",
    string ClusterId = "",
    [property: JsonPropertyName("FoundingIndex")] long BootstrapIndex = 0,
    long CommitIndex = 0,
    [property: JsonPropertyName("ClockMs")] long ClusterTimeMs = 0,
    [property: JsonPropertyName("StartSettings")] ClusterSettings? StartupSettings = null,
    int Format = 0)
{
    /// <summary>The start of each term in the log.</summary>
    public IReadOnlyList<TermStart> Terms { get; init; } = [];

    /// <summary>The last configuration before the log's first entry, and every configuration change since.</summary>
    public IReadOnlyList<ConfigEntry> Configs { get; init; } = [];

    /// <summary>A committed position at which this node is not a member; null if it knows of none (Rule 22).</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public LogPosition? RemovedAt { get; init; }

    /// <summary>
    /// Whether the operator is known to have chosen the write quorum in <see cref="StartupSettings"/>. A store of
    /// format 5 records the default like a chosen value, and lacks this property.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsStartupWriteQuorumChosen { get; init; }

    /// <summary>
    /// Whether this node, while its log was empty, has learned that its cluster has committed an entry. It must then
    /// not bootstrap another (Rule 11).
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool HasLearnedOfCommit { get; init; }
}
