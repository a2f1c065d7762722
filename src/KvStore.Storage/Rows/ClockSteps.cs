namespace KvStore.Storage;

/// <summary>A step that the wall clocks of a majority have made.</summary>
/// <param name="AtMs">The cluster time at which the leader logged it.</param>
/// <param name="OffsetMs">The Unix time minus the cluster time from then on.</param>
public readonly record struct ClockStep(long AtMs, long OffsetMs);

/// <summary>
/// Converts between Unix time, in which clients name absolute times, and cluster time, in which every time is stored
/// (Rule 15). The two are equal until the wall clocks make a step. Immutable.
/// </summary>
/// <param name="steps">Oldest first.</param>
public sealed class ClockSteps(IReadOnlyList<ClockStep> steps)
{
    /// <summary>The clock of a cluster whose wall clocks have never made a step.</summary>
    public static readonly ClockSteps None = new([]);

    /// <summary>The steps, oldest first.</summary>
    public IReadOnlyList<ClockStep> Steps => steps;

    /// <summary>The Unix time minus the cluster time, after the last step.</summary>
    public long OffsetMs { get; } = steps is [.., var last] ? last.OffsetMs : 0;

    /// <summary>Adds an offset to a time, which then stays between 1 and the maximum value.</summary>
    /// <param name="timeMs">In milliseconds. Zero, which stands for no time, and negative values are kept.</param>
    public static long Shift(long timeMs, long offsetMs) =>
        timeMs <= 0 || offsetMs == 0 ? timeMs : (long)Int128.Clamp((Int128)timeMs + offsetMs, 1, long.MaxValue);

    /// <summary>Converts a cluster time to what the wall clocks now call it. Zero is kept.</summary>
    public long ToUnixMs(long clusterMs) => Shift(clusterMs, OffsetMs);

    /// <summary>Converts a client's Unix time to cluster time. Zero is kept.</summary>
    public long ToClusterMs(long unixMs) => Shift(unixMs, -OffsetMs);

    /// <summary>Converts a cluster time to what the wall clocks showed at that time.</summary>
    /// <remarks>
    /// The result never decreases, so it orders a log. If the clocks are set back from 14:00 to 12:00, then 13:00 is
    /// an hour after that step, and all that they have stamped 12:00 to 14:00 before it counts as 12:00.
    /// </remarks>
    public long ToUnixAsOfThenMs(long clusterMs)
    {
        var offsetMs = 0L;
        var maxUnixMs = DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();
        foreach (var step in steps)
        {
            if (step.AtMs <= clusterMs)
            {
                offsetMs = step.OffsetMs;
            }
            else
            {
                maxUnixMs = Math.Min(maxUnixMs, Shift(step.AtMs, step.OffsetMs));
            }
        }

        return Math.Min(Shift(clusterMs, offsetMs), maxUnixMs);
    }

    /// <inheritdoc cref="ToUnixAsOfThenMs"/>
    public DateTimeOffset ToDateAsOfThen(long clusterMs) =>
        DateTimeOffset.FromUnixTimeMilliseconds(ToUnixAsOfThenMs(clusterMs));
}
