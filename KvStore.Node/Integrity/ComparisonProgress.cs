using System.Text.Json.Serialization;

namespace KvStore.Node.Integrity;

/// <summary>
/// How far the comparison of state hashes has come. Every node stores it, and any two values merge into one that is at
/// least as far as both, so the schedule and the alarm survive restarts and failovers without log entries.
/// </summary>
/// <remarks>
/// A pass is identified by the cluster time at which it started, in milliseconds; 0 stands for none. The JSON
/// names of the properties are part of the disk and wire formats.
/// </remarks>
internal sealed record ComparisonProgress
{
    /// <summary>When a leader first scheduled a pass. The first pass is due one interval later.</summary>
    public long ScheduledAtMs { get; init; }

    /// <summary>The latest pass.</summary>
    public long StartedPassMs { get; init; }

    /// <summary>The key at which the latest pass continues; null if it has compared nothing yet.</summary>
    public byte[]? NextKey { get; init; }

    /// <summary>The latest pass that is complete.</summary>
    public long CompletedPassMs { get; init; }

    /// <summary>The latest pass in which hashes differed and none outvoted the others.</summary>
    public long DisputedPassMs { get; init; }

    /// <summary>Whether a pass is in progress.</summary>
    [JsonIgnore]
    public bool IsRunning => StartedPassMs > CompletedPassMs;

    /// <summary>Whether there was a dispute that no later pass has resolved.</summary>
    [JsonIgnore]
    public bool IsDisputed => DisputedPassMs > 0 && DisputedPassMs >= CompletedPassMs;

    /// <summary>The time from which the next pass and the age of the last one are counted; 0 if unknown.</summary>
    [JsonIgnore]
    public long IntervalStartMs => CompletedPassMs > 0 ? CompletedPassMs : ScheduledAtMs;

    /// <summary>Combines the knowledge of two nodes.</summary>
    public ComparisonProgress Merge(ComparisonProgress other)
    {
        var isOtherAhead = other.StartedPassMs == StartedPassMs
            ? other.NextKey.AsSpan().SequenceCompareTo(NextKey) > 0
            : other.StartedPassMs > StartedPassMs;
        var isOtherOlder = ScheduledAtMs == 0 || (other.ScheduledAtMs > 0 && other.ScheduledAtMs < ScheduledAtMs);
        return (isOtherAhead ? other : this) with
        {
            ScheduledAtMs = isOtherOlder ? other.ScheduledAtMs : ScheduledAtMs,
            CompletedPassMs = Math.Max(CompletedPassMs, other.CompletedPassMs),
            DisputedPassMs = Math.Max(DisputedPassMs, other.DisputedPassMs),
        };
    }
}
