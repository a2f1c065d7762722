namespace KvStore.Node.Runtime;

/// <summary>
/// Decides how long background work rests after a step, so that it runs at full speed on an idle node and leaves a
/// loaded one to its clients. Thread-safe.
/// </summary>
/// <remarks>
/// For example, a backup has worked for 100 ms. It then rests for 3.2 s under full load, for 320 ms at a tenth of that,
/// and not at all without clients. If a scrub is resting too, the two share the budget, and each rests twice as long.
/// </remarks>
internal sealed class BackgroundPacer(TimeProvider time)
{
    // The unit of load is a read. Full load is 10,000 reads or 1,000 small writes per second.
    private const int FullLoadPerSecond = 10_000;
    private const int ReadsPerWrite = 10;
    private const int WrittenBytesPerRead = 400;

    private static readonly TimeSpan SampleInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan HalfLife = TimeSpan.FromSeconds(0.5); // Bridges the gaps between bursts.

    private readonly long[] _restsUntil = new long[Enum.GetValues<BackgroundWork>().Length];
    private long _sampledAt = time.GetTimestamp();
    private long _count; // Since the last sample. A race can lose an increment or a reset, for one sample.

    /// <summary>How much the clients ask of this node, from 0 to 1.</summary>
    public double Load { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>Whether work that can only be throttled or not should be.</summary>
    public bool IsBusy => Load >= 0.1;

    /// <summary>Counts a client's read.</summary>
    public void OnRead() => Add(1);

    /// <summary>Counts clients' writes, or on a follower, the entries that it has received.</summary>
    public void OnWrites(long count, long bytes) => Add((count * ReadsPerWrite) + (bytes / WrittenBytesPerRead));

    /// <summary>Updates the <see cref="Load"/> if that is due. The loop calls it several times a second.</summary>
    public void Sample()
    {
        var elapsed = time.GetElapsedTime(_sampledAt);
        if (elapsed >= SampleInterval)
        {
            // The count stops at a second of full load, so it says nothing about the rest of a longer stall.
            var latest = Interlocked.Exchange(ref _count, 0) / Math.Min(elapsed.TotalSeconds, 1) / FullLoadPerSecond;
            Load = Math.Min(1, Math.Max(latest, Load * Math.Pow(0.5, elapsed / HalfLife)));
            _sampledAt = time.GetTimestamp();
        }
    }

    /// <summary>Returns for how long the caller has to rest now.</summary>
    /// <param name="step">How long it has worked.</param>
    /// <param name="load">The load to use in place of this node's.</param>
    public TimeSpan TakeRest(BackgroundWork work, TimeSpan step, double? load = null)
    {
        lock (_restsUntil)
        {
            var now = time.GetTimestamp();
            _restsUntil[(int)work] = now;
            var sharers = 1 + _restsUntil.Count(until => until > now);
            var rest = step * GetRestFactor(work) * (load ?? Load) * sharers;
            _restsUntil[(int)work] += (long)(rest.TotalSeconds * time.TimestampFrequency);
            return rest;
        }
    }

    // The rest under full load, as a multiple of the step. Work for which an operator waits gets more of the time.
    private static int GetRestFactor(BackgroundWork work) => work switch
    {
        BackgroundWork.Move => 2,
        BackgroundWork.Scrub => 3, // On top of its own rate limit.
        BackgroundWork.Download => 4,
        _ => 32,
    };

    // At five times the full load the count stops, so its cache line is no longer passed between the processors.
    private void Add(long count)
    {
        if (_count < FullLoadPerSecond)
        {
            _count += count;
        }
    }
}
