using System.Buffers.Binary;
using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Telemetry;

/// <summary>
/// Receives OTLP over gRPC in the test's own process, on a free port. Keeps everything until it is disposed.
/// </summary>
public sealed class OtlpReceiver : IAsyncDisposable
{
    private readonly WebApplication _app;
    private readonly Lock _lock = new();
    private readonly List<ReceivedSpan> _spans = [];
    private readonly List<ReceivedMetric> _metrics = [];
    private readonly List<ReceivedLog> _logs = [];
    private TaskCompletionSource _arrival = NewArrival();

    private OtlpReceiver()
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(
            kestrel => kestrel.Listen(IPAddress.Loopback, 0, listen => listen.Protocols = HttpProtocols.Http2));
        _app = builder.Build();
        Map("trace.v1.TraceService", body => _spans.AddRange(OtlpDecoder.Spans(body)));
        Map("metrics.v1.MetricsService", body => _metrics.AddRange(OtlpDecoder.Metrics(body)));
        Map("logs.v1.LogsService", body => _logs.AddRange(OtlpDecoder.Logs(body)));
    }

    /// <summary>What OTEL_EXPORTER_OTLP_ENDPOINT is to be.</summary>
    public string GrpcEndpoint => _app.Urls.First();

    /// <summary>The spans so far, in the order of their arrival.</summary>
    public IReadOnlyList<ReceivedSpan> Spans => Snapshot(_spans);

    /// <summary>The metrics so far; one that was exported twice is there twice.</summary>
    public IReadOnlyList<ReceivedMetric> Metrics => Snapshot(_metrics);

    /// <summary>The log records so far.</summary>
    public IReadOnlyList<ReceivedLog> Logs => Snapshot(_logs);

    /// <summary>Starts a receiver, which listens when the task completes.</summary>
    public static async Task<OtlpReceiver> StartAsync()
    {
        var receiver = new OtlpReceiver();
        await receiver._app.StartAsync();
        return receiver;
    }

    /// <summary>
    /// Waits for a trace whose spans so far, sorted by their start, satisfy <paramref name="predicate"/>.
    /// </summary>
    /// <returns>Those spans.</returns>
    /// <exception cref="TimeoutException">
    /// There was none within <paramref name="deadline"/>; the message lists what there was.
    /// </exception>
    public async Task<IReadOnlyList<ReceivedSpan>> WaitForTraceAsync(
        Func<IReadOnlyList<ReceivedSpan>, bool> predicate, TimeSpan deadline)
    {
        IReadOnlyList<ReceivedSpan>? found = null;
        await WaitForAsync(
            () =>
            {
                found = Spans.GroupBy(s => s.TraceId)
                    .Select(g => g.OrderBy(s => s.Start).ToList())
                    .FirstOrDefault(predicate);
                return found is not null;
            },
            deadline);
        return found!;
    }

    /// <summary>Waits until <paramref name="condition"/>, looked at after every arrival, holds.</summary>
    /// <exception cref="TimeoutException">
    /// It did not within <paramref name="deadline"/>; the message lists what there was.
    /// </exception>
    public async Task WaitForAsync(Func<bool> condition, TimeSpan deadline)
    {
        using var timeout = new CancellationTokenSource(deadline);
        while (true)
        {
            Task next;
            lock (_lock)
            {
                next = _arrival.Task;
            }

            if (condition())
            {
                return;
            }

            try
            {
                await next.WaitAsync(timeout.Token);
            }
            catch (OperationCanceledException)
            {
                var spans = Spans.Select(s =>
                    $"{s.TraceId} {s.SpanId} under {s.ParentSpanId ?? "nothing"}: {s.ServiceName} {s.Name}");
                throw new TimeoutException(
                    $"Not received within {deadline.TotalSeconds} s. There was:\n{string.Join('\n', spans)}");
            }
        }
    }

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => _app.DisposeAsync();

    private static TaskCompletionSource NewArrival() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    private void Map(string service, Action<byte[]> add) =>
        _app.MapPost($"/opentelemetry.proto.collector.{service}/Export", async (HttpContext context) =>
    {
        using var body = new MemoryStream();
        await context.Request.Body.CopyToAsync(body, context.RequestAborted);

        // A gRPC frame: one byte for compression, four for the length, the message.
        var frame = body.ToArray();
        Add(frame[5..(5 + BinaryPrimitives.ReadInt32BigEndian(frame.AsSpan(1)))], add);
        context.Response.ContentType = "application/grpc";
        await context.Response.Body.WriteAsync(new byte[5]); // An empty message.
        context.Response.AppendTrailer("grpc-status", "0");
    });

    private void Add(byte[] body, Action<byte[]> add)
    {
        TaskCompletionSource arrival;
        lock (_lock)
        {
            add(body);
            arrival = _arrival;
            _arrival = NewArrival();
        }

        arrival.SetResult();
    }

    private List<T> Snapshot<T>(List<T> list)
    {
        lock (_lock)
        {
            return [.. list];
        }
    }
}
