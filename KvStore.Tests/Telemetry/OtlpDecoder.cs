using Google.Protobuf;
using KvStore.Tests.Telemetry.Wire;
using Resource = KvStore.Tests.Telemetry.Wire.Resource;

namespace KvStore.Tests.Telemetry;

/// <summary>Turns OTLP messages into flat records that each know their service.</summary>
internal static class OtlpDecoder
{
    public static IEnumerable<ReceivedSpan> Spans(byte[] body) =>
        from resource in TraceRequest.Parser.ParseFrom(body).ResourceSpans
        from scope in resource.ScopeSpans
        from span in scope.Spans
        select new ReceivedSpan(
            Hex(span.TraceId),
            Hex(span.SpanId),
            span.ParentSpanId.IsEmpty ? null : Hex(span.ParentSpanId),
            span.Name,
            (ActivityKind)(span.Kind - 1), // OTLP counts from 1, with 0 for unspecified, in the same order.
            ServiceName(resource.Resource),
            Time(span.StartTimeUnixNano),
            Time(span.EndTimeUnixNano),
            span.Attributes.ToDictionary(attribute => attribute.Key, attribute => Value(attribute.Value)),
            [.. span.Links.Select(link => new ReceivedLink(Hex(link.TraceId), Hex(link.SpanId)))],
            (ActivityStatusCode)(span.Status?.Code ?? 0),
            span.Status?.Message ?? "");

    public static IEnumerable<ReceivedMetric> Metrics(byte[] body) =>
        from resource in MetricsRequest.Parser.ParseFrom(body).ResourceMetrics
        from scope in resource.ScopeMetrics
        from metric in scope.Metrics
        select new ReceivedMetric(ServiceName(resource.Resource), metric.Name);

    public static IEnumerable<ReceivedLog> Logs(byte[] body) =>
        from resource in LogsRequest.Parser.ParseFrom(body).ResourceLogs
        from scope in resource.ScopeLogs
        from log in scope.LogRecords
        select new ReceivedLog(
            ServiceName(resource.Resource), scope.Scope?.Name ?? "", log.Body?.StringValue ?? "", Hex(log.TraceId));

    private static string ServiceName(Resource? resource) =>
        resource?.Attributes.FirstOrDefault(attribute => attribute.Key == "service.name")?.Value.StringValue ?? "";

    private static object? Value(AnyValue value) => value.ValueCase switch
    {
        AnyValue.ValueOneofCase.StringValue => value.StringValue,
        AnyValue.ValueOneofCase.BoolValue => value.BoolValue,
        AnyValue.ValueOneofCase.IntValue => value.IntValue,
        AnyValue.ValueOneofCase.DoubleValue => value.DoubleValue,
        _ => null,
    };

    private static string Hex(ByteString bytes) => Convert.ToHexStringLower(bytes.Span);

    private static DateTimeOffset Time(ulong unixNanoseconds) =>
        DateTimeOffset.UnixEpoch.AddTicks((long)(unixNanoseconds / 100));
}
