using KvStore.Node.Telemetry;

namespace KvStore.Node.Replication;

/// <summary>
/// When a write came, was on disk, answered, and seen by each follower, for statistics and for
/// <c>GET /writes/{version}</c>: timestamps, 0 for not yet. Of the loop alone, which uses it again for a later write.
/// </summary>
/// <remarks>
/// A sampled write has spans as well, all under its request: <c>wait for 3 of 5 followers</c>, <c>commit</c>, and for
/// each follower <c>replicate followerN</c>, under which that follower's own spans hang.
/// </remarks>
internal sealed class WriteTimeline(string[] followers)
{
    private readonly FollowerTimes[] _parts = new FollowerTimes[followers.Length];
    private ActivityContext _request;
    private Activity? _wait;
    private Activity? _commit;

    public byte[] Key { get; private set; } = [];

    public LogPosition Position { get; private set; }

    public int WriteQuorum { get; private set; }

    /// <summary>Null when it is not sampled.</summary>
    public string? TraceId => IsSampled ? _request.TraceId.ToHexString() : null;

    public long ArrivedAt { get; private set; }

    /// <summary>When the leader had it on disk.</summary>
    public long PersistedAt { get; private set; }

    public long CompletedAt { get; private set; }

    private bool IsSampled => _request.TraceFlags.HasFlag(ActivityTraceFlags.Recorded);

    /// <summary>A follower's part, by its place among the other nodes.</summary>
    public ref readonly FollowerTimes this[int follower] => ref _parts[follower];

    /// <summary>Begins the story of a write that has its place in the log, and ends the one before.</summary>
    public void Begin(LoggedWrite write)
    {
        foreach (var part in _parts)
        {
            if (part.Span is { IsStopped: false } span) // Else nobody would ever see it.
            {
                span.SetStatus(ActivityStatusCode.Error, "It was not confirmed as long as anybody looked.").Dispose();
            }
        }

        Array.Clear(_parts);
        ((Key, ArrivedAt), Position, WriteQuorum) =
            ((write.Command.Key, write.Command.ArrivedAt), write.Position, write.WriteQuorum);
        PersistedAt = 0;
        CompletedAt = 0;
        _request = write.Command.Trace;
        _wait = null;
        _commit = null;
        if (IsSampled)
        {
            _wait = NodeTracing.Start(
                $"wait for {WriteQuorum} of {followers.Length} followers", ActivityKind.Internal, _request);
            _commit = NodeTracing.Start("commit", ActivityKind.Internal, _request)
                ?.SetTag("kvstore.version", Position.Index);
        }
    }

    /// <summary>The followers that had acknowledged it when it was answered, in the order in which they did.</summary>
    public IEnumerable<int> GetAcknowledgingFollowers() => Enumerable.Range(0, followers.Length)
        .Where(follower => this[follower].AcknowledgedAt is > 0 and var at && at <= CompletedAt)
        .OrderBy(follower => this[follower].AcknowledgedAt);

    /// <summary>It is being sent to a follower, perhaps once more.</summary>
    /// <returns>For a sampled write, the span under which the follower's own spans are to hang; else default.</returns>
    public ActivityContext OnSent(int follower, int lagMs, long now)
    {
        ref var part = ref _parts[follower];
        (part.SentAt, part.Lag) = (now, TimeSpan.FromMilliseconds(lagMs));
        if (IsSampled)
        {
            part.Span ??= NodeTracing.Start($"replicate {followers[follower]}", ActivityKind.Client, _request)
                ?.SetTag("kvstore.follower", followers[follower]).SetTag("kvstore.lag_ms", part.Lag.TotalMilliseconds);
        }

        return part.Span?.Context ?? default;
    }

    public void OnPersisted(long now)
    {
        PersistedAt = now;
        _commit?.Dispose();
    }

    /// <summary>A follower has it on disk, or shows it.</summary>
    public void OnProgress(int follower, bool isVisible, long now)
    {
        ref var part = ref _parts[follower];
        if (!isVisible)
        {
            part.PersistedAt = now;
        }
        else if (part.AcknowledgedAt == 0)
        {
            part.AcknowledgedAt = now;
            part.Span?.Dispose();
        }
    }

    /// <summary>It is decided what its client is told.</summary>
    /// <param name="unknownBecause">Null for success.</param>
    public void OnCompleted(string? unknownBecause, long now)
    {
        CompletedAt = now;
        _ = unknownBecause is null ? _wait : _wait?.SetStatus(ActivityStatusCode.Error, unknownBecause);
        _wait?.Dispose();
    }

    /// <summary>The W-th smallest simulated lag drawn for it; zero when it was sent to fewer followers.</summary>
    public TimeSpan GetQuorumLag()
    {
        Span<TimeSpan> lags = stackalloc TimeSpan[_parts.Length];
        for (var i = 0; i < _parts.Length; i++)
        {
            lags[i] = _parts[i].SentAt > 0 ? _parts[i].Lag : TimeSpan.MaxValue;
        }

        lags.Sort();
        return WriteQuorum > 0 && lags[WriteQuorum - 1] < TimeSpan.MaxValue ? lags[WriteQuorum - 1] : TimeSpan.Zero;
    }

    /// <summary>What a follower had to do with it.</summary>
    internal struct FollowerTimes
    {
        public long SentAt;
        public TimeSpan Lag;
        public long PersistedAt;
        public long AcknowledgedAt;
        public Activity? Span;
    }
}
