using KvStore.Node.Replication;
using KvStore.Storage;
using Microsoft.OpenApi;

namespace KvStore.Node.Http;

/// <summary>
/// <c>GET /watch</c>: the committed changes, in the order of the log, as server-sent events. The framework's own writer
/// of these knows no comments and no id without an event, and waits for clients that do not read.
/// </summary>
internal sealed class WatchEndpoint(ReplicationLoop loop, IHostApplicationLifetime lifetime)
{
    private const string LastEventIdHeader = "Last-Event-ID";

    private const int WatchersMax = 100;

    private const int FlushBytes = 32 << 10;

    // Proxies give up a connection on which nothing comes, as a rule after a minute.
    private static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(15);

    private readonly Lock _gate = new();
    private (long From, Task<List<Change>?>? Changes) _newest;
    private int _watchers;

    public static void Map(IEndpointRouteBuilder app) => app
        .MapGet("/watch", (HttpContext context, string? prefix, string? from, WatchEndpoint watch) =>
            watch.BeginAsync(context, prefix, from))
        .DisableHttpMetrics() // It lasts as long as its client, and would be an outlier in every figure.
        .WithParameter(
            LastEventIdHeader, ParameterLocation.Header, "The newest `id` that came: the changes after it follow.")
        .Produces<KeyInfo>(contentType: "text/event-stream");

    private async Task BeginAsync(HttpContext context, string? prefix, string? from)
    {
        _ = Caller.Authenticate(context); // Who is nobody is told so at once.
        long? next = from is null ? null : ApiException.ParseInteger("from", from);
        // Whoever comes back sends it, with the URL as it was.
        if ((string?)context.Request.Headers[LastEventIdHeader] is { } id)
        {
            var last = LogPosition.Parse(id) ?? throw new ApiException(ApiProblem.Unprocessable(
                $"{LastEventIdHeader} is '{ApiProblem.Truncate(id)}': give the id of an event, such as 3-17."));
            SessionToken.ThrowIfReadFailed(
                (await loop.ReadAfterAsync(last, static _ => true)).Outcome, last, context, loop);
            next = last.Index + 1;
        }

        var (seen, first) = await loop.QueryAsync(replica =>
        {
            var index = Math.Max(0, (next - 1) ?? replica.Raft.ApplicableIndex);
            return (new LogPosition(replica.Raft.Terms.TermAt(index), index), replica.Raft.FirstIndex);
        });
        ApiException.ThrowIf(seen.Index + 1 < first, Lost(seen));
        try
        {
            ApiException.ThrowIf(
                Interlocked.Increment(ref _watchers) > WatchersMax,
                ApiProblem.Unavailable($"{WatchersMax} clients watch this node already: ask another one."));
            await WatchAsync(context, Encoding.UTF8.GetBytes(prefix ?? ""), seen);
        }
        catch (ApiException e) when (context.Response.HasStarted)
        {
            Write(
                context.Response.BodyWriter,
                $"event: lost\ndata: {Encoding.UTF8.GetString(ApiJson.Serialize(e.Problem))}\n\n");
        }
        finally
        {
            Interlocked.Decrement(ref _watchers);
        }
    }

    private async Task WatchAsync(HttpContext context, byte[] prefix, LogPosition seen)
    {
        var body = context.Response.BodyWriter;
        var headers = context.Response.Headers;
        headers.ContentType = "text/event-stream";
        headers.CacheControl = "no-store";
        headers["X-Accel-Buffering"] = "no"; // It tells nginx to pass on what comes.
        while (true)
        {
            if (body.UnflushedBytes == 0)
            {
                // A comment, and where to go on, though there was nothing to tell of.
                Write(body, $": changes from version {seen.Index + 1} on\nid: {seen}\n\n");
            }

            await StateStreamer.FlushAsync(context);
            var sentAt = loop.Timestamp;
            do
            {
                var changes = await ReadAsync(seen.Index + 1).WaitAsync(context.RequestAborted);
                ApiException.ThrowIf(changes is null, Lost(seen));
                if (lifetime.ApplicationStopping.IsCancellationRequested)
                {
                    return;
                }

                var caller = Caller.Authenticate(context); // Whose rights may be others by now.
                foreach (var (at, events) in changes!)
                {
                    await WriteAsync(context, at, events.FindAll(
                        change => change.Key.Span.StartsWith(prefix) && caller.CanRead(change.Key.Memory)));
                    seen = at;
                }
            }
            while (body.UnflushedBytes == 0 && loop.ElapsedSince(sentAt) < SilenceMax);
        }
    }

    // The last event alone has the id: who comes back after a part of an entry gets all of it.
    private static async Task WriteAsync(
        HttpContext context, LogPosition at, List<(ByteString Key, byte[] Event)> events)
    {
        var body = context.Response.BodyWriter;
        for (var i = 0; i < events.Count; i++)
        {
            body.Write(events[i].Event);
            Write(body, i < events.Count - 1 ? "\n" : $"id: {at}\n\n");
            if (body.UnflushedBytes > FlushBytes)
            {
                await StateStreamer.FlushAsync(context);
            }
        }
    }

    // Most watchers wait for the same change: it is read and put into words once, for all of them.
    private Task<List<Change>?> ReadAsync(long from)
    {
        lock (_gate)
        {
            var isOver = _newest.Changes
                is { IsCompleted: true } and not { IsCompletedSuccessfully: true, Result: not { Count: 0 } };
            if (_newest.From != from || isOver)
            {
                _newest = (from, ReadOnceAsync(from));
            }

            return _newest.Changes!;
        }
    }

    private async Task<List<Change>?> ReadOnceAsync(long from)
    {
        var read = await loop.ReadWhenAsync(
            raft => raft.ApplicableIndex >= from || lifetime.ApplicationStopping.IsCancellationRequested,
            SilenceMax, replica => replica.CreateChangeReader(from));
        await Task.Yield(); // It may read the disk; see SocketThreads.
        return read()?.Select(entry => new Change(
            new LogPosition(entry.Term, entry.Index), [.. ElementRow.GetTopLevelWrites(entry).Select(Describe)]))
            .ToList();
    }

    private static (ByteString Key, byte[] Event) Describe(Entry write) => (write.Key, [
        .. write.IsDelete ? "event: delete\ndata: "u8 : "event: put\ndata: "u8,
        .. ApiJson.Serialize(KeyInfo.Create(write.Key.Span, ReadResult.FromWrite(write))),
        (byte)'\n']);

    private static void Write(IBufferWriter<byte> body, string text) => Encoding.UTF8.GetBytes(text, body);

    private static ApiProblem Lost(LogPosition seen) => new(
        StatusCodes.Status410Gone, $"The log no longer reaches back to version {seen.Index + 1}. "
            + "Watch without 'from', then read what you need, and skip changes with a version that you have read.");

    private sealed record Change(LogPosition At, List<(ByteString Key, byte[] Event)> Events);
}
