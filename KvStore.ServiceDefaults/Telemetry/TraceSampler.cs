using OpenTelemetry.Trace;

namespace KvStore.ServiceDefaults;

/// <summary>A sampler that limits how many traces start per second.</summary>
/// <remarks>
/// <para>
/// Aspire sets <c>OTEL_TRACES_SAMPLER=always_on</c> for every service, and tracing every write would halve throughput.
/// This is the root sampler of a <see cref="ParentBasedSampler"/>, so followers inherit the decision made for a write.
/// </para>
/// <para>
/// A sampler cannot see a request's path, and health probes must not use up the rate limit. <see cref="ShouldSample"/>
/// therefore accepts every incoming request, and the ASP.NET Core instrumentation's filter applies the limit through
/// <see cref="ShouldSampleCurrentRequest"/> before anything has been recorded.
/// </para>
/// </remarks>
/// <param name="tracesPerSecond">
/// The rate limit, greater than 0. A rate of 0.1 allows one trace in 10 s. The burst size is a tenth of the rate, and
/// at least one trace.
/// </param>
/// <param name="time">The clock.</param>
internal sealed class TraceSampler(double tracesPerSecond, TimeProvider time) : Sampler
{
    private const string IncomingRequest = "Microsoft.AspNetCore.Hosting.HttpRequestIn";
    private const string OutgoingRequest = "System.Net.Http.HttpRequestOut";
    private const string Failover = "failover";

    // The stream between nodes is not traced as a request: each log entry carries the trace context of its write.
    private const string ReplicationStreamPath = "/replicate";

    // Paths that are polled or long-lived, and the cluster page's login link.
    private static readonly string[] UntracedPaths =
        ["/health", "/alive", "/ready", "/metrics", "/login", "/watch", "/replication", "/replication/writes"];

    private readonly long _ticksPerTrace = Math.Max(1, (long)(time.TimestampFrequency / tracesPerSecond));
    private readonly long _burstSize = (long)Math.Max(1, tracesPerSecond / 10);
    private long _bucketFullAt = long.MinValue;

    /// <summary>Returns whether requests to <paramref name="path"/> are eligible for tracing.</summary>
    public static bool IsTraceablePath(string? path) =>
        path?.StartsWith(ReplicationStreamPath, StringComparison.Ordinal) != true && !UntracedPaths.Contains(path);

    public override SamplingResult ShouldSample(in SamplingParameters samplingParameters)
    {
        var isSampled = samplingParameters.Name switch
        {
            IncomingRequest => true,
            Failover => true, // It is rare, and most interesting under a load that uses up the limit.
            OutgoingRequest => false, // An outgoing request without a parent comes from a background loop.
            _ => TryAcquireToken(),
        };
        return new SamplingResult(isSampled ? SamplingDecision.RecordAndSample : SamplingDecision.Drop);
    }

    /// <summary>
    /// Applies the rate limit to the incoming request that has just started. A request with a parent span is exempt.
    /// </summary>
    public bool ShouldSampleCurrentRequest() => Activity.Current is { ParentId: not null } || TryAcquireToken();

    // A token bucket stored as one number, the time at which it will be full again (the generic cell rate algorithm of
    // ITU-T I.371). It needs no lock or allocation, and writes nothing while the bucket is empty. A thread that loses
    // the compare-and-swap starts no trace.
    private bool TryAcquireToken()
    {
        var now = time.GetTimestamp();
        var fullAt = Volatile.Read(ref _bucketFullAt);
        return fullAt <= now + ((_burstSize - 1) * _ticksPerTrace)
            && Interlocked.CompareExchange(ref _bucketFullAt, Math.Max(fullAt, now) + _ticksPerTrace, fullAt) == fullAt;
    }
}
