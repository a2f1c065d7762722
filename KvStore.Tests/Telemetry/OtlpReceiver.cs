using System.Buffers.Binary;
using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Telemetry;

/// <summary>An in-process OTLP/gRPC collector on a free port. It keeps all received telemetry in memory.</summary>
public sealed class OtlpReceiver : IAsyncDisposable
{
    // A gRPC message is prefixed with a one-byte compression flag and a four-byte big-endian length.
    private const int GrpcPrefixLength = 5;

    private readonly WebApplication _app;
    private readonly Lock _lock = new();
    private readonly List<ReceivedSpan> _spans = [];
    private readonly List<ReceivedMetric> _metrics = [];
    private readonly List<ReceivedLog> _logs = [];

    // Completed and replaced after each export request.
    private TaskCompletionSource _nextExport = CreateSignal();

    private OtlpReceiver()
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(
            kestrel => kestrel.Listen(IPAddress.Loopback, 0, listen => listen.Protocols = HttpProtocols.Http2));
        _app = builder.Build();
        MapExport("trace.v1.TraceService", message => _spans.AddRange(OtlpDecoder.DecodeSpans(message)));
        MapExport("metrics.v1.MetricsService", message => _metrics.AddRange(OtlpDecoder.DecodeMetrics(message)));
        MapExport("logs.v1.LogsService", message => _logs.AddRange(OtlpDecoder.DecodeLogs(message)));
    }

    /// <summary>The value to use for <c>OTEL_EXPORTER_OTLP_ENDPOINT</c>.</summary>
    public string GrpcEndpoint => _app.Urls.First();

    /// <summary>The spans received so far, in order of arrival.</summary>
    public IReadOnlyList<ReceivedSpan> Spans => Copy(_spans);

    /// <summary>The metrics received so far. A metric appears once for each time that it was exported.</summary>
    public IReadOnlyList<ReceivedMetric> Metrics => Copy(_metrics);

    /// <summary>The log records received so far.</summary>
    public IReadOnlyList<ReceivedLog> Logs => Copy(_logs);

    /// <summary>Starts a receiver and waits until it is listening.</summary>
    public static async Task<OtlpReceiver> StartAsync()
    {
        var receiver = new OtlpReceiver();
        await receiver._app.StartAsync();
        return receiver;
    }

    /// <summary>Waits for a trace whose spans, sorted by start time, satisfy <paramref name="predicate"/>.</summary>
    /// <returns>The spans of that trace.</returns>
    /// <exception cref="TimeoutException">No trace matched. The message lists the received spans.</exception>
    public async Task<IReadOnlyList<ReceivedSpan>> WaitForTraceAsync(
        Func<IReadOnlyList<ReceivedSpan>, bool> predicate, TimeSpan timeout)
    {
        IReadOnlyList<ReceivedSpan>? match = null;
        await WaitForAsync(TryFindTrace, timeout);
        return match!;

        bool TryFindTrace()
        {
            match = Spans
                .GroupBy(span => span.TraceId)
                .Select(trace => trace.OrderBy(span => span.Start).ToList())
                .FirstOrDefault(predicate);
            return match is not null;
        }
    }

    /// <summary>Waits until <paramref name="condition"/> is true, evaluating it after each export request.</summary>
    /// <exception cref="TimeoutException">The condition stayed false. The message lists the received spans.</exception>
    public async Task WaitForAsync(Func<bool> condition, TimeSpan timeout)
    {
        using var deadline = new CancellationTokenSource(timeout);
        while (true)
        {
            // Captured before evaluating the condition, so that an export in between is not missed.
            Task nextExport;
            lock (_lock)
            {
                nextExport = _nextExport.Task;
            }

            if (condition())
            {
                return;
            }

            try
            {
                await nextExport.WaitAsync(deadline.Token);
            }
            catch (OperationCanceledException)
            {
                var spans = string.Join('\n', Spans.Select(Describe));
                throw new TimeoutException($"Timed out after {timeout.TotalSeconds} s. Received spans:\n{spans}");
            }
        }
    }

    public ValueTask DisposeAsync() => _app.DisposeAsync();

    private static TaskCompletionSource CreateSignal() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    private static string Describe(ReceivedSpan span) =>
        $"{span.TraceId} {span.SpanId} (parent {span.ParentSpanId ?? "none"}): {span.ServiceName} {span.Name}";

    private void MapExport(string service, Action<byte[]> store) =>
        _app.MapPost($"/opentelemetry.proto.collector.{service}/Export", context => HandleExportAsync(context, store));

    private async Task HandleExportAsync(HttpContext context, Action<byte[]> store)
    {
        using var body = new MemoryStream();
        await context.Request.Body.CopyToAsync(body, context.RequestAborted);
        var frame = body.ToArray();
        var messageLength = BinaryPrimitives.ReadInt32BigEndian(frame.AsSpan(1));
        lock (_lock)
        {
            store(frame[GrpcPrefixLength..(GrpcPrefixLength + messageLength)]);
            _nextExport.SetResult();
            _nextExport = CreateSignal();
        }

        context.Response.ContentType = "application/grpc";
        await context.Response.Body.WriteAsync(new byte[GrpcPrefixLength]); // An empty message.
        context.Response.AppendTrailer("grpc-status", "0");
    }

    private List<T> Copy<T>(List<T> list)
    {
        lock (_lock)
        {
            return [.. list];
        }
    }
}
