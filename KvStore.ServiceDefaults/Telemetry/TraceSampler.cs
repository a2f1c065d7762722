using KvStore.ServiceDefaults.Configuration;
using OpenTelemetry.Trace;

namespace KvStore.ServiceDefaults.Telemetry;

/// <summary>
/// Starts at most so many traces a second. Aspire sets <c>OTEL_TRACES_SAMPLER=always_on</c> for every service, and to
/// trace every write would halve the speed. It stands under a <see cref="ParentBasedSampler"/>: the decision on a write
/// travels with it.
/// </summary>
/// <remarks>
/// The sampler is not told the path of a request, and a probe must not take the place of a request that somebody wants
/// to see. So a request passes here, and <see cref="ShouldSampleCurrentRequest"/> decides on it a moment later, before
/// anything has been recorded.
/// </remarks>
internal sealed class TraceSampler : Sampler
{
    private const string IncomingRequest = "Microsoft.AspNetCore.Hosting.HttpRequestIn";
    private const string OutgoingRequest = "System.Net.Http.HttpRequestOut";

    // Whoever polls or watches. So is the nodes' own stream, /replicate: the context of each write is inside its entry.
    private static readonly string[] UntracedPaths =
        ["/health", "/alive", "/metrics", "/login", "/watch", "/replication", "/replication/writes"];

    private readonly TimeProvider _time;
    private readonly long _ticksPerTrace;
    private readonly long _ticksOfBurst;
    private long _fullAt = long.MinValue;

    /// <param name="tracesPerSecond">
    /// More than 0; 0.1 is one trace in ten seconds. A tenth of a second's may come at once.
    /// </param>
    /// <param name="time">The clock.</param>
    public TraceSampler(double tracesPerSecond, TimeProvider time)
    {
        _time = time;
        _ticksPerTrace = Math.Max(1, (long)(time.TimestampFrequency / tracesPerSecond));
        _ticksOfBurst = (long)(Math.Max(1, tracesPerSecond / 10) - 1) * _ticksPerTrace;
    }

    /// <summary>
    /// The sampler for OTEL_TRACES_SAMPLER unset or <c>always_on</c>, with the rate in OTEL_TRACES_SAMPLER_ARG.
    /// </summary>
    /// <returns>Null for every other sampler: the SDK makes those itself.</returns>
    public static TraceSampler? FromEnvironment(SettingsReader variables) =>
        variables.GetString("OTEL_TRACES_SAMPLER") is null or "always_on" or "parentbased_always_on"
            ? new(
                variables.GetNumber("OTEL_TRACES_SAMPLER_ARG", 0.001, 1_000_000, defaultValue: 50, "traces per second"),
                TimeProvider.System)
            : null;

    /// <summary>Whether requests to a path may have a span.</summary>
    public static bool IsTraceablePath(string? path) =>
        path?.StartsWith("/replicate", StringComparison.Ordinal) != true && !UntracedPaths.Contains(path);

    public override SamplingResult ShouldSample(in SamplingParameters samplingParameters) =>
        new(samplingParameters.Name switch
        {
            IncomingRequest => SamplingDecision.RecordAndSample,
            OutgoingRequest => SamplingDecision.Drop, // No operation led to it, so it is a background loop's.
            _ => TryTake() ? SamplingDecision.RecordAndSample : SamplingDecision.Drop,
        });

    /// <summary>Whether the request that begins now stays sampled.</summary>
    public bool ShouldSampleCurrentRequest() => Activity.Current is { ParentId: not null } || TryTake();

    // The bucket is one number, the time at which it will be full again (the generic cell rate algorithm of ITU-T
    // I.371): no lock, no allocation, and no write when nothing is left. Who loses a race for it begins no trace.
    private bool TryTake()
    {
        var now = _time.GetTimestamp();
        var fullAt = Volatile.Read(ref _fullAt);
        return fullAt <= now + _ticksOfBurst
            && Interlocked.CompareExchange(ref _fullAt, Math.Max(fullAt, now) + _ticksPerTrace, fullAt) == fullAt;
    }
}
