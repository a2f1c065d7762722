using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Replication;

/// <summary>
/// The timestamps of one write's stages on the leader and on each follower, for statistics and
/// <c>GET /writes/{version}</c>. A timestamp is 0 until its stage is reached.
/// </summary>
/// <remarks>
/// A sampled write also gets spans, as children of its request: <c>wait for 3 of 5 followers</c>, <c>fsync</c> (the
/// leader's own), and one <c>replicate followerN</c> per follower, which is the parent of that follower's own spans.
/// Instances are used only on the replication loop, which reuses them for later writes.
/// </remarks>
internal sealed class WriteTimeline(TimeProvider time)
{
    private FollowerTimes[] _followerTimes = [];
    private byte[] _key = []; // A copy, which keeps no request alive.
    private int _keyLength;
    private ActivityContext _request;
    private Activity? _quorumSpan;
    private Activity? _fsyncSpan;

    /// <summary>The IDs of the followers when the write was logged.</summary>
    public string[] Followers { get; private set; } = [];

    /// <summary>The first key, or empty if it is too long to keep for thousands of writes.</summary>
    public ReadOnlyMemory<byte> Key => _key.AsMemory(0, _keyLength);

    public LogPosition Position { get; private set; }

    public int WriteQuorum { get; private set; }

    /// <summary>The ID of the write's trace; null if the write is not sampled.</summary>
    public string? TraceId => IsSampled ? _request.TraceId.ToHexString() : null;

    public long ArrivedAt { get; private set; }

    /// <summary>When the leader's fsync completed.</summary>
    public long PersistedAt { get; private set; }

    /// <summary>When the write's result was determined.</summary>
    public long CompletedAt { get; private set; }

    /// <summary>The time from the write's arrival to its completion.</summary>
    public TimeSpan Latency => GetElapsed(CompletedAt);

    private bool IsSampled => _request.TraceFlags.HasFlag(ActivityTraceFlags.Recorded);

    /// <summary>The timestamps of a follower, by its index in <see cref="Followers"/>.</summary>
    public ref readonly FollowerTimes this[int follower] => ref _followerTimes[follower];

    /// <summary>Returns the time from the write's arrival to a timestamp.</summary>
    public TimeSpan GetElapsed(long timestamp) => time.GetElapsedTime(ArrivedAt, timestamp);

    /// <summary>Resets this instance for a write that was just appended to the log.</summary>
    public void Begin(LoggedWrite write, string[] followers)
    {
        foreach (var times in _followerTimes)
        {
            // A span of the previous write is exported only if it is stopped.
            if (times.Span is { IsStopped: false } span)
            {
                span.SetError("timeout", "The follower did not acknowledge the write in time.");
                span.Dispose();
            }
        }

        Array.Clear(_followerTimes);
        Array.Resize(ref _followerTimes, followers.Length);
        Followers = followers;
        SetKey(write.Command.Key.Length <= Limits.MaxTextKeyBytes ? write.Command.Key.Span : default);
        Position = write.Position;
        WriteQuorum = write.WriteQuorum;
        ArrivedAt = write.Command.ArrivedAt;
        PersistedAt = 0;
        CompletedAt = 0;
        _request = write.Command.Trace;
        _quorumSpan = null;
        _fsyncSpan = null;
        if (IsSampled)
        {
            _quorumSpan = NodeTracing.Start(
                $"wait for {WriteQuorum} of {followers.Length} followers", ActivityKind.Internal, _request);
            _fsyncSpan = NodeTracing.Start("fsync", ActivityKind.Internal, _request);
            _fsyncSpan?.SetTag("kvstore.version", Position.Index);
        }
    }

    /// <summary>Returns the followers that acknowledged the write before it completed, fastest first.</summary>
    public IEnumerable<int> GetAcknowledgingFollowers() => Enumerable.Range(0, Followers.Length)
        .Where(follower => this[follower].AcknowledgedAt > 0 && this[follower].AcknowledgedAt <= CompletedAt)
        .OrderBy(follower => this[follower].AcknowledgedAt);

    /// <summary>Records that the write is being sent, or sent again, to a follower.</summary>
    /// <returns>The parent for the follower's spans; <c>default</c> if the write is not sampled.</returns>
    public ActivityContext OnSent(int follower, int lagMs, long now)
    {
        ref var times = ref _followerTimes[follower];
        times.SentAt = now;
        times.Lag = TimeSpan.FromMilliseconds(lagMs);
        if (IsSampled)
        {
            times.Span ??= NodeTracing.Start($"replicate {Followers[follower]}", ActivityKind.Client, _request)
                ?.SetTag("kvstore.follower", Followers[follower])
                .SetTag("kvstore.lag_ms", times.Lag.TotalMilliseconds);
        }

        return times.Span?.Context ?? default;
    }

    /// <summary>Records that the write is on the leader's disk.</summary>
    public void OnPersisted(long now)
    {
        PersistedAt = now;
        _fsyncSpan?.Dispose();
    }

    /// <summary>Records that a follower has persisted the write, or acknowledged it as visible.</summary>
    public void OnProgress(int follower, bool isVisible, long now)
    {
        ref var times = ref _followerTimes[follower];
        if (!isVisible)
        {
            times.PersistedAt = now;
        }
        else if (times.AcknowledgedAt == 0)
        {
            times.AcknowledgedAt = now;
            times.Span?.Dispose();
        }
    }

    /// <summary>Records that the write's result is determined.</summary>
    /// <param name="unknownReason">Why the outcome is unknown; null for success.</param>
    public void OnCompleted(string? unknownReason, long now)
    {
        CompletedAt = now;
        if (unknownReason is not null)
        {
            _quorumSpan?.SetError("unknown", unknownReason);
        }

        _quorumSpan?.Dispose();
    }

    /// <summary>
    /// Returns the simulated lag that the write had to wait for: the W-th smallest of its followers' lags. Returns zero
    /// if the write was sent to fewer than W followers.
    /// </summary>
    public TimeSpan GetQuorumLag()
    {
        Span<TimeSpan> lags = stackalloc TimeSpan[_followerTimes.Length];
        for (var i = 0; i < _followerTimes.Length; i++)
        {
            lags[i] = _followerTimes[i].SentAt > 0 ? _followerTimes[i].Lag : TimeSpan.MaxValue;
        }

        lags.Sort();
        return WriteQuorum > 0 && lags[WriteQuorum - 1] < TimeSpan.MaxValue ? lags[WriteQuorum - 1] : TimeSpan.Zero;
    }

    private void SetKey(ReadOnlySpan<byte> key)
    {
        if (_key.Length < key.Length)
        {
            _key = new byte[key.Length];
        }

        key.CopyTo(_key);
        _keyLength = key.Length;
    }

    /// <summary>A write's stages on one follower, as the leader observed them.</summary>
    internal struct FollowerTimes
    {
        public long SentAt;
        public TimeSpan Lag;
        public long PersistedAt;
        public long AcknowledgedAt;
        public Activity? Span;
    }
}
