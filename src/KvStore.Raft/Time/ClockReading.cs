using System.Text.Json.Serialization;

namespace KvStore.Raft;

/// <summary>A node's best estimate of the current time.</summary>
/// <param name="TimeMs">The time in milliseconds.</param>
/// <param name="IsClusterTime">
/// True if the node has learned the cluster time since its process started; false if the reading is its wall clock.
/// </param>
public readonly record struct ClockReading(
    [property: JsonPropertyName("Ms")] long TimeMs,
    [property: JsonPropertyName("IsKnown")] bool IsClusterTime);
