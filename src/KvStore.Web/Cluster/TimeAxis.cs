namespace KvStore.Web.Cluster;

/// <summary>A chart axis, in seconds, that starts at 0 and has three to six ticks at round values.</summary>
public sealed class TimeAxis
{
    private const int MaxIntervals = 5;

    private readonly double _lengthSeconds;

    /// <summary>Creates an axis that extends slightly beyond <paramref name="maxSeconds"/>.</summary>
    public TimeAxis(double maxSeconds)
    {
        _lengthSeconds = Math.Max(maxSeconds, 0.001) * 1.02;

        // Rounds the tick interval up to 1, 2 or 5 times a power of ten.
        var minInterval = _lengthSeconds / MaxIntervals;
        var magnitude = Math.Pow(10, Math.Floor(Math.Log10(minInterval)));
        var multiplier = (minInterval / magnitude) switch
        {
            <= 1 => 1,
            <= 2 => 2,
            <= 5 => 5,
            _ => 10,
        };
        var interval = magnitude * multiplier;
        Ticks = [.. Enumerable.Range(0, (int)(_lengthSeconds / interval) + 1).Select(i => i * interval)];
    }

    /// <summary>The tick values, in seconds.</summary>
    public IReadOnlyList<double> Ticks { get; }

    /// <summary>Converts a time to its position on the axis, as a CSS percentage. Null counts as 0.</summary>
    public string ToPercent(double? seconds) =>
        $"{DisplayFormat.CssNumber(Math.Clamp(100 * (seconds ?? 0) / _lengthSeconds, 0, 100))}%";
}
