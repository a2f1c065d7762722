using System.Text.Json.Serialization;

namespace KvStore.Raft;

/// <summary>What a node takes the time to be.</summary>
/// <param name="TimeMs">Milliseconds since 1970.</param>
/// <param name="IsClusterTime">
/// Whether it is the cluster's, heard from a leader since this process began; else it is the machine's own.
/// </param>
public readonly record struct ClockReading(
    [property: JsonPropertyName("Ms")] long TimeMs, [property: JsonPropertyName("IsKnown")] bool IsClusterTime);

/// <summary>
/// The cluster's time, by which values end. It runs by elapsed time, so a step of anybody's wall clock changes nothing.
/// The leader tells it; the next leader goes on with it; and when nobody knows it any more, it begins anew where most
/// clocks are.
/// </summary>
/// <param name="floorMs">What the log says: time never goes back behind it.</param>
internal sealed class ClusterClock(long floorMs)
{
    // No lifetime may be off by more than a hundredth.
    private const double DriftMax = 0.01;

    // What a new leader says may have been on its way for a while; if it differs by more, it is another time than what
    // was heard before.
    private static readonly TimeSpan OtherTime = RaftState.ResponseTimeout;

    private TimeSpan _changedAt;
    private bool _isOfThisTerm;

    /// <summary>Whether a leader has told the time since this process began.</summary>
    public bool IsSynchronized { get; private set; }

    /// <summary>The time since 1970, less the elapsed time.</summary>
    public TimeSpan Offset { get; private set; }

    public long GetTimeMs(TimeSpan now) => (long)(now + Offset).TotalMilliseconds;

    /// <summary>Until a leader is heard, the machine's own clock is the best guess.</summary>
    public void ObserveWallClock(long wallMs, TimeSpan now)
    {
        if (!IsSynchronized || BugInjection.IsActive(InjectedBug.WallClockIsClusterTime))
        {
            Set(Math.Max(wallMs, floorMs), now);
        }
    }

    public void OnNewTerm() => _isOfThisTerm = false;

    /// <summary>
    /// The leader has said what time it is. That was true when it left, so the latest of what was said is nearest.
    /// </summary>
    public void ObserveLeaderTime(long leaderMs, TimeSpan now)
    {
        var heard = TimeSpan.FromMilliseconds(leaderMs) - now;
        var own = Offset - DriftUntil(now);
        var isOther = !IsSynchronized || (!_isOfThisTerm && (heard - own).Duration() > OtherTime);
        Offset = isOther || heard > own ? heard : own;
        _changedAt = now;
        IsSynchronized = true;
        _isOfThisTerm = true;
    }

    /// <summary>This node leads now.</summary>
    /// <param name="readings">What the nodes that answered take the time to be, and itself.</param>
    /// <returns>Whether one of them knew it.</returns>
    public bool InitializeAsLeader(IEnumerable<ClockReading> readings, TimeSpan now)
    {
        var all = readings.ToList();
        var known = all.FindAll(reading => reading.IsClusterTime);
        Set(Math.Max(Median((known.Count > 0 ? known : all).Select(reading => reading.TimeMs)), floorMs), now);
        IsSynchronized = true;
        _isOfThisTerm = true;
        return known.Count > 0;
    }

    /// <summary>Of the leader: goes slowly to where most machines' clocks are.</summary>
    public void SlewTowards(IEnumerable<long> wallsMs, TimeSpan now)
    {
        var away = TimeSpan.FromMilliseconds(Median(wallsMs)) - now - Offset;
        var drift = DriftUntil(now);
        Offset = Offset + (away > drift ? drift : away < -drift ? -drift : away);
        _changedAt = now;
    }

    private static long Median(IEnumerable<long> values) =>
        values.Order().ToList() is var sorted ? sorted[sorted.Count / 2] : 0;

    private TimeSpan DriftUntil(TimeSpan now) => (now - _changedAt) * DriftMax;

    private void Set(long ms, TimeSpan now)
    {
        Offset = TimeSpan.FromMilliseconds(ms) - now;
        _changedAt = now;
    }
}
