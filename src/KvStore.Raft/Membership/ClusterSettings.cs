using System.Text.Json.Serialization;

namespace KvStore.Raft;

/// <summary>
/// The settings that the operator can change at run time. They are replicated in configuration entries, so they
/// survive restarts and failovers.
/// </summary>
/// <param name="WriteQuorum">W: the number of followers that must acknowledge a write; 0 for a single node.</param>
/// <param name="MinDelayMs">The minimum simulated lag of an entry on a follower.</param>
/// <param name="MaxDelayMs">The maximum simulated lag of an entry on a follower; 0 disables the simulated lag.</param>
/// <param name="PreferredLeader">The node to which leadership returns whenever it can lead; empty for none.</param>
public sealed record ClusterSettings(int WriteQuorum, int MinDelayMs, int MaxDelayMs, string PreferredLeader)
{
    /// <summary>
    /// Whether the operator has not chosen <see cref="WriteQuorum"/>, which therefore follows the number of voters.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsWriteQuorumDefault { get; init; }
}
