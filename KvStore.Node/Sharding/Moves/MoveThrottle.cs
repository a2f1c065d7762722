namespace KvStore.Node.Sharding;

/// <summary>Leaves most of a shard's time to its clients, if it has any, while keys are copied or deleted.</summary>
/// <remarks>A client's write waits for the step before it in the log, so steps are small too. Thread-safe.</remarks>
internal sealed class MoveThrottle(TimeProvider time)
{
    /// <summary>How many times smaller a throttled step is.</summary>
    public const int SizeDivisor = 4;

    private const int RestFactor = 2;

    // A step that takes longer has mostly waited, as for a distant follower.
    private static readonly TimeSpan MaxRest = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan IdleTime = TimeSpan.FromSeconds(1);

    private long _requestedAt;

    /// <summary>Whether a client has just used a key.</summary>
    public bool HasClients => Volatile.Read(ref _requestedAt) is not 0 and var at && time.GetElapsedTime(at) < IdleTime;

    /// <summary>Notes that a client uses a key.</summary>
    public void OnRequest() => Volatile.Write(ref _requestedAt, time.GetTimestamp());

    /// <summary>Waits in proportion to the duration of a step.</summary>
    public Task RestAsync(TimeSpan stepDuration, CancellationToken cancellationToken)
    {
        var rest = RestFactor * stepDuration;
        return Task.Delay(rest < MaxRest ? rest : MaxRest, time, cancellationToken);
    }
}
