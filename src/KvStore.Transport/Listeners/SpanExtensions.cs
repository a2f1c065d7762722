namespace KvStore.Transport;

/// <summary>What the spans of a node and of a proxy have in common.</summary>
public static class SpanExtensions
{
    /// <summary>Marks a span as failed, as OpenTelemetry's conventions ask.</summary>
    /// <param name="type">One of a few words, by which failures can be counted.</param>
    public static void SetError(this Activity span, string type, string? description) =>
        span.SetStatus(ActivityStatusCode.Error, description).SetTag("error.type", type);
}
