namespace KvStore.Tests.Telemetry;

/// <summary>A span as it arrived over OTLP. Ids are lower-case hexadecimal, times exact to 100 ns.</summary>
/// <param name="ParentSpanId">Null for a root.</param>
/// <param name="Attributes">Values are string, bool, long or double.</param>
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

/// <summary>A span that another span points to.</summary>
public sealed record ReceivedLink(string TraceId, string SpanId);

/// <summary>A metric.</summary>
public sealed record ReceivedMetric(string ServiceName, string Name);

/// <summary>A log record; the trace id is empty when it was written outside a span.</summary>
public sealed record ReceivedLog(string ServiceName, string Category, string Body, string TraceId);
