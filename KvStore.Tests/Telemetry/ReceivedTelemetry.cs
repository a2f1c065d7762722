namespace KvStore.Tests.Telemetry;

/// <summary>A span received over OTLP. IDs are lowercase hexadecimal, and times have a resolution of 100 ns.</summary>
/// <param name="ParentSpanId">The parent's ID, or null for a root span.</param>
/// <param name="Attributes">Each value is a string, bool, long or double, or null for any other type.</param>
public sealed record ReceivedSpan(
    string TraceId,
    string SpanId,
    string? ParentSpanId,
    string Name,
    ActivityKind Kind,
    string ServiceName,
    DateTimeOffset Start,
    DateTimeOffset End,
    IReadOnlyDictionary<string, object?> Attributes,
    IReadOnlyList<ReceivedLink> Links,
    ActivityStatusCode Status,
    string StatusMessage);

/// <summary>The target of a span link.</summary>
public sealed record ReceivedLink(string TraceId, string SpanId);

/// <summary>A metric received over OTLP, without its data points.</summary>
public sealed record ReceivedMetric(string ServiceName, string Name);

/// <summary>A log record received over OTLP. The trace ID is empty if it was logged outside any span.</summary>
public sealed record ReceivedLog(string ServiceName, string Category, string Body, string TraceId);
