using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>The result of one read made by a <see cref="WriteReadProbe"/>.</summary>
/// <param name="Found">The key's value and version, or null if the key was not found or the read failed.</param>
/// <param name="Latency">How long the read took, including any redirect.</param>
/// <param name="Error">Why the read failed, or null if it succeeded.</param>
/// <param name="RedirectedTo">The leader's name if the node redirected the read, otherwise null.</param>
/// <param name="TraceId">The ID of the read's trace, or null if it was not traced.</param>
internal sealed record ProbeRead(
    TextValue? Found, TimeSpan Latency, string? Error, string? RedirectedTo, ActivityTraceId? TraceId);
