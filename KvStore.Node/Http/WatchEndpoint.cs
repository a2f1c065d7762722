using KvStore.Node.Replication;
using KvStore.Storage;
using Microsoft.AspNetCore.Mvc;
using Microsoft.OpenApi;

namespace KvStore.Node.Http;

/// <summary>Serves <c>GET /watch</c>, which streams committed changes in log order as server-sent events.</summary>
/// <remarks>
/// The events are formatted here because the framework's SSE result cannot send comments or an ID without an event, and
/// waits indefinitely for a client that stops reading.
/// </remarks>
internal sealed class WatchEndpoint(ReplicationLoop loop, IHostApplicationLifetime lifetime, TimeProvider time)
    : IDisposable
{
    public const string EventStreamMediaType = "text/event-stream";

    private const string LastEventIdHeader = "Last-Event-ID";
    private const int MaxWatchers = 100;

    // Proxies typically close a connection that has been idle for a minute.
    private static readonly TimeSpan KeepAliveInterval = TimeSpan.FromSeconds(15);

    // Guards the most recently started log read and the index at which it starts.
    private readonly Lock _sharedReadLock = new();
    private Task<List<EntryEvents>?>? _sharedRead;
    private long _sharedReadIndex;

    // Watchers reach a large write at different times, and a copy for each of them would exhaust the memory.
    private readonly SemaphoreSlim _largeWriteGate = new(1);
    private readonly WeakReference<EntryEvents?> _largeWrite = new(null);

    private int _watcherCount;

    private bool IsStopping => lifetime.ApplicationStopping.IsCancellationRequested;

    public static void Map(IEndpointRouteBuilder app) => app
        .MapGet("/watch", HandleAsync)
        .WithSummary("Stream committed changes as server-sent events")
        .DisableHttpMetrics() // The request lasts as long as its client, which would distort the duration metrics.
        .WithDatabase()
        .WithParameter(
            LastEventIdHeader,
            ParameterLocation.Header,
            "The `id` of the last event received. The stream resumes with the change after it.")
        .Produces<KeyInfo>(contentType: EventStreamMediaType);

    public void Dispose() => _largeWriteGate.Dispose();

    private static Task HandleAsync(
        HttpContext context,
        string? prefix,
        [FromQuery(Name = "prefix_base64")] string? prefixBase64,
        string? from,
        WatchEndpoint endpoint) =>
        endpoint.WatchAsync(context, KeyEncoding.ParsePrefix(prefix, prefixBase64), from);

    private static EntryEvents CreateEvents(Entry entry) => new(
        new LogPosition(entry.Term, entry.Index),
        entry.GetReplacedDatabases(),
        ChunkRow.AssembleWrites(entry)
            .Where(write => !ElementRow.IsElementKey(write.Key.Span))
            .Select(CreateEvent)
            .ToList());

    private static WatchEvent CreateEvent(Entry write)
    {
        var header = write.IsDelete ? "event: delete\ndata: "u8 : "event: put\ndata: "u8;
        var result = ReadResult.FromRow(StateRow.FromWrite(write), new LogPosition(write.Term, write.Index));
        var key = StoredKey.Decode(write.Key.Memory);
        var info = KeyInfo.Create(key.Span, result);
        byte[] lines = [.. header, .. ApiJson.Serialize(info), (byte)'\n'];
        return new WatchEvent(StoredKey.GetSpace(write.Key.Span), key, lines, info.LargeValue);
    }

    private static void WriteText(IBufferWriter<byte> body, string text) => Encoding.UTF8.GetBytes(text, body);

    private static ApiProblem LogCompacted(long index) =>
        ChangesLost($"The log has been compacted and no longer contains version {index}.");

    private static ApiProblem DatabaseReplaced(int database, long index) =>
        ChangesLost($"Version {index} deleted all keys of database {database}, or swapped them for others.");

    private static ApiProblem ChangesLost(string reason) => new(
        StatusCodes.Status410Gone,
        $"{reason} Watch without 'from', read the keys you need, and skip changes up to the versions you read.");

    // A read that failed, or that timed out with no entries, has to be repeated. Any other result stays valid.
    private static bool IsReusable(Task<List<EntryEvents>?> read) =>
        !read.IsCompleted || read is { IsCompletedSuccessfully: true, Result: null or { Count: > 0 } };

    private async Task WatchAsync(HttpContext context, byte[] prefix, string? from)
    {
        var database = Caller.Authenticate(context).SelectDatabase();
        if (loop.HaltReason is { } reason)
        {
            throw new ApiException(ApiProblem.Unavailable(reason));
        }

        var position = await FindStartPositionAsync(context, from);
        var watcherCount = Interlocked.Increment(ref _watcherCount);
        try
        {
            if (watcherCount > MaxWatchers)
            {
                throw new ApiException(ApiProblem.Unavailable(
                    $"This node already has {MaxWatchers} watchers. Use another node."));
            }

            await StreamChangesAsync(context, database, prefix, position);
        }
        catch (ApiException e) when (context.Response.HasStarted)
        {
            // The status code has been sent, so the problem becomes the final event.
            var problem = Encoding.UTF8.GetString(ApiJson.Serialize(e.Problem));
            WriteText(context.Response.BodyWriter, $"event: lost\ndata: {problem}\n\n");
        }
        catch (StorageException) when (context.Response.HasStarted)
        {
            // An alarm reports the cause. The stream ends as it does at a shutdown, and can resume on another node.
        }
        finally
        {
            Interlocked.Decrement(ref _watcherCount);
        }
    }

    // Returns the log position after which the stream starts. By default, only future changes are streamed.
    private async Task<LogPosition> FindStartPositionAsync(HttpContext context, string? from)
    {
        long? afterIndex = from is null ? null : RequestParameter.ParseInteger("from", from) - 1;

        // A client that reconnects sends this header with its original URL, so the header overrides "from".
        string? lastEventId = context.Request.Headers[LastEventIdHeader];
        if (lastEventId is not null)
        {
            var lastEvent = LogPosition.Parse(lastEventId) ?? throw new ApiException(ApiProblem.Unprocessable(
                $"{LastEventIdHeader} must be the ID of an event, such as 3-17, "
                + $"but is '{ApiProblem.Truncate(lastEventId)}'."));

            // Like a session token, the ID must still be in the log, and this node must catch up with it first.
            var (outcome, _) = await loop.ReadAfterAsync(lastEvent, static _ => true);
            SessionToken.ThrowIfReadFailed(outcome, lastEvent, context, loop);
            afterIndex = lastEvent.Index;
        }

        var (position, firstIndex) = await loop.QueryAsync(replica =>
        {
            var index = Math.Max(0, afterIndex ?? replica.Raft.ApplicableIndex);
            return (new LogPosition(replica.Raft.Terms.TermAt(index), index), replica.Raft.FirstIndex);
        });
        if (position.Index + 1 < firstIndex)
        {
            throw new ApiException(LogCompacted(position.Index + 1));
        }

        return position;
    }

    // Returns the space that holds the database as of an index, or null if that index is not committed yet.
    private async Task<int?> FindSpaceAsync(int database, long index)
    {
        var catalog = await loop.QueryAsync(replica =>
            replica.Raft.ApplicableIndex < index ? null : replica.GetCatalogAt(replica.Raft.ApplicableIndex));

        // Earlier catalogs are not kept. The stream would end at that entry anyway, if not before.
        return catalog?.GetAssignedIndex(database) is { } assignedIndex && assignedIndex > index
            ? throw new ApiException(DatabaseReplaced(database, assignedIndex))
            : catalog?.GetSpace(database);
    }

    // Streams the changes after the position until the client disconnects or the node stops.
    private async Task StreamChangesAsync(HttpContext context, int database, byte[] prefix, LogPosition position)
    {
        var space = await FindSpaceAsync(database, position.Index);
        var body = context.Response.BodyWriter;
        var headers = context.Response.Headers;
        headers.ContentType = EventStreamMediaType;
        headers.CacheControl = "no-store";
        headers["X-Accel-Buffering"] = "no"; // Disables response buffering in nginx.
        while (true)
        {
            if (body.UnflushedBytes == 0)
            {
                // With no events to send, a comment keeps the connection alive and the ID advances the resume point.
                WriteText(body, $": changes from version {position.Index + 1} on\nid: {position}\n\n");
            }

            await StreamingResponse.FlushOrAbortAsync(context, time);
            var flushedAt = loop.Timestamp;
            do
            {
                var nextIndex = position.Index + 1;
                var entries = await GetSharedRead(nextIndex).WaitAsync(context.RequestAborted)
                    ?? throw new ApiException(LogCompacted(nextIndex));
                if (IsStopping)
                {
                    return;
                }

                var caller = Caller.Authenticate(context); // The user's permissions may have changed meanwhile.
                _ = caller.SelectDatabase();
                space ??= await FindSpaceAsync(database, position.Index);
                foreach (var entry in entries)
                {
                    // The log does not name the deleted keys, and clients ignore event types that they do not know.
                    if (entry.ReplacedDatabases.Contains(database))
                    {
                        throw new ApiException(DatabaseReplaced(database, entry.Position.Index));
                    }

                    var events = entry.Events.FindAll(candidate => candidate.Space == space
                        && candidate.Key.Span.StartsWith(prefix)
                        && caller.CanRead(candidate.Key));
                    await WriteEventsAsync(context, entry.Position, events);
                    position = entry.Position;
                }
            }
            while (body.UnflushedBytes == 0 && loop.ElapsedSince(flushedAt) < KeepAliveInterval);
        }
    }

    // Only the last event of a log entry carries the ID, so a client that reconnects in the middle of an entry
    // receives the whole entry again.
    private async Task WriteEventsAsync(HttpContext context, LogPosition position, List<WatchEvent> events)
    {
        var body = context.Response.BodyWriter;
        for (var i = 0; i < events.Count; i++)
        {
            var isLast = i == events.Count - 1;
            await LargeValueJson.WriteKeyInfoAsync(context, events[i].Lines, events[i].LargeValue, time);
            WriteText(body, isLast ? $"id: {position}\n\n" : "\n");
            if (body.UnflushedBytes > StreamingResponse.FlushThresholdBytes)
            {
                await StreamingResponse.FlushOrAbortAsync(context, time);
            }
        }
    }

    // Most watchers wait for the same index, so they share one log read and its serialized events.
    private Task<List<EntryEvents>?> GetSharedRead(long fromIndex)
    {
        lock (_sharedReadLock)
        {
            if (_sharedRead is null || _sharedReadIndex != fromIndex || !IsReusable(_sharedRead))
            {
                _sharedRead = ReadEntriesAsync(fromIndex);
                _sharedReadIndex = fromIndex;
            }

            return _sharedRead;
        }
    }

    // Waits up to the keep-alive interval for entries that are committed and visible. Returns an empty list if there
    // are none, or null if the log has been compacted past the index.
    private async Task<List<EntryEvents>?> ReadEntriesAsync(long fromIndex)
    {
        var readChanges = await loop.ReadWhenAsync(
            raft => raft.ApplicableIndex >= fromIndex || IsStopping,
            KeepAliveInterval,
            replica => replica.CreateChangeReader(fromIndex));
        await Task.Yield(); // Read the disk on the thread pool, never on a socket thread (see SocketThreads).
        if (readChanges() is not { } entries)
        {
            return null;
        }

        var result = new List<EntryEvents>(entries.Count);
        foreach (var entry in entries)
        {
            var isLarge = entry is { IsWrite: true, Fragment: not null };
            if ((isLarge ? await ReadLargeWriteAsync(entry) : CreateEvents(entry)) is not { } events)
            {
                return null;
            }

            result.Add(events);
        }

        return result;
    }

    // Returns null if the fragments have been compacted.
    private async Task<EntryEvents?> ReadLargeWriteAsync(Entry entry)
    {
        await _largeWriteGate.WaitAsync();
        try
        {
            if (!_largeWrite.TryGetTarget(out var events) || events.Position.Index != entry.Index)
            {
                events = loop.TryReadFragments(entry) ? CreateEvents(entry) : null;
                _largeWrite.SetTarget(events);
            }

            return events;
        }
        finally
        {
            _largeWriteGate.Release();
        }
    }

    /// <summary>The change of one key, serialized as the <c>event</c> and <c>data</c> lines of an event.</summary>
    private readonly record struct WatchEvent(
        int Space, ReadOnlyMemory<byte> Key, byte[] Lines, ReadOnlyMemory<byte> LargeValue);

    /// <summary>The events of one log entry, one for each key that it changed.</summary>
    private sealed record EntryEvents(LogPosition Position, int[] ReplacedDatabases, List<WatchEvent> Events);
}
