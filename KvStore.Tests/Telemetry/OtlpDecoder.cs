using Google.Protobuf;
using Resource = KvStore.Tests.Telemetry.Resource;

namespace KvStore.Tests.Telemetry;

/// <summary>Flattens OTLP export requests into records that each carry their service name.</summary>
internal static class OtlpDecoder
{
    public static IEnumerable<ReceivedSpan> DecodeSpans(byte[] message) =>
        from resource in TraceRequest.Parser.ParseFrom(message).ResourceSpans
        from scope in resource.ScopeSpans
        from span in scope.Spans
        select new ReceivedSpan(
            ToHex(span.TraceId),
            ToHex(span.SpanId),
            span.ParentSpanId.IsEmpty ? null : ToHex(span.ParentSpanId),
            span.Name,
            (ActivityKind)(span.Kind - 1), // OTLP lists the kinds in the same order, after 0 for unspecified.
            GetServiceName(resource.Resource),
            ToDateTime(span.StartTimeUnixNano),
            ToDateTime(span.EndTimeUnixNano),
            span.Attributes.ToDictionary(attribute => attribute.Key, attribute => ToObject(attribute.Value)),
            [.. span.Links.Select(link => new ReceivedLink(ToHex(link.TraceId), ToHex(link.SpanId)))],
            (ActivityStatusCode)(span.Status?.Code ?? 0),
            span.Status?.Message ?? "");

    public static IEnumerable<ReceivedMetric> DecodeMetrics(byte[] message) =>
        from resource in MetricsRequest.Parser.ParseFrom(message).ResourceMetrics
        from scope in resource.ScopeMetrics
        from metric in scope.Metrics
        select new ReceivedMetric(GetServiceName(resource.Resource), metric.Name);

    public static IEnumerable<ReceivedLog> DecodeLogs(byte[] message) =>
        from resource in LogsRequest.Parser.ParseFrom(message).ResourceLogs
        from scope in resource.ScopeLogs
        from log in scope.LogRecords
        select new ReceivedLog(
            GetServiceName(resource.Resource),
            scope.Scope?.Name ?? "",
            log.Body?.StringValue ?? "",
            ToHex(log.TraceId));

    private static string GetServiceName(Resource? resource) =>
        resource?.Attributes.FirstOrDefault(attribute => attribute.Key == "service.name")?.Value.StringValue ?? "";

    private static object? ToObject(AnyValue value) => value.ValueCase switch
    {
        AnyValue.ValueOneofCase.StringValue => value.StringValue,
        AnyValue.ValueOneofCase.BoolValue => value.BoolValue,
        AnyValue.ValueOneofCase.IntValue => value.IntValue,
        AnyValue.ValueOneofCase.DoubleValue => value.DoubleValue,
        _ => null,
    };

    private static string ToHex(ByteString bytes) => Convert.ToHexStringLower(bytes.Span);

    private static DateTimeOffset ToDateTime(ulong unixNanoseconds) =>
        DateTimeOffset.UnixEpoch.AddTicks((long)(unixNanoseconds / 100));
}
