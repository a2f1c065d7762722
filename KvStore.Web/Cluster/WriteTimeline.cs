namespace KvStore.Web.Cluster;

/// <summary>
/// How a write went, on one axis: when each follower had it on disk, how long its lag hid it then, and when the client
/// had its answer.
/// </summary>
public sealed class WriteTimeline
{
    private readonly List<WriteFollowerInfo> _confirmed;

    /// <summary>Lays out a write that the leader tells of.</summary>
    public WriteTimeline(WriteStatusInfo write)
    {
        var followers = write.Followers!;
        var quorum = write.WriteQuorum;
        _confirmed =
        [
            .. followers.Where(part => part.ConfirmedAfterSeconds is not null)
                .OrderBy(part => part.ConfirmedAfterSeconds)
        ];
        Last = _confirmed.ElementAtOrDefault(quorum - 1);
        Axis = new(
            followers.Max(part => part.ConfirmedAfterSeconds ?? part.LagSeconds + (part.StoredAfterSeconds ?? 0)));
        Summary = Last is null
            ? $"{_confirmed.Count} of {followers.Count} followers have confirmed it; success takes {quorum}. It goes on to the others."
            : $"{quorum} of {followers.Count} followers had confirmed it after {DisplayFormat.Duration(Last.ConfirmedAfterSeconds!.Value)}. "
              + $"The last of these was {Last.Follower}: it had it on disk after {DisplayFormat.Duration(Last.StoredAfterSeconds ?? 0)}, "
              + $"and then came its simulated lag of {DisplayFormat.Duration(Last.LagSeconds)}.";
    }

    /// <summary>The follower whose confirmation completed the quorum; null before.</summary>
    public WriteFollowerInfo? Last { get; }

    /// <summary>The time axis.</summary>
    public Axis Axis { get; }

    /// <summary>The same in words.</summary>
    public string Summary { get; }

    /// <summary>A follower's place among those that have confirmed it, the first being 1; 0 before it has.</summary>
    public int PlaceOf(WriteFollowerInfo follower) => _confirmed.IndexOf(follower) + 1;
}

/// <summary>An axis in seconds that begins at 0 and has three to six marks at round numbers.</summary>
public sealed class Axis
{
    private readonly double _end;

    /// <param name="longest">What must have its place on it.</param>
    public Axis(double longest)
    {
        _end = Math.Max(longest, 0.001) * 1.02;
        var power = Math.Pow(10, Math.Floor(Math.Log10(_end / 5)));
        var step = power * (_end / 5 / power) switch { <= 1 => 1, <= 2 => 2, <= 5 => 5, _ => 10 };
        Marks = [.. Enumerable.Range(0, (int)(_end / step) + 1).Select(i => i * step)];
    }

    /// <summary>Where it has marks.</summary>
    public IReadOnlyList<double> Marks { get; }

    /// <summary>A place on it, as CSS wants it.</summary>
    public string At(double? seconds) => $"{DisplayFormat.Css(Math.Clamp(100 * (seconds ?? 0) / _end, 0, 100))}%";
}
