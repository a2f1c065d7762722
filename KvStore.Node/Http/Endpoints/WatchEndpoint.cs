using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Mvc;
using Microsoft.OpenApi;

namespace KvStore.Node.Http;

/// <summary>Serves <c>GET /watch</c>, which streams committed changes in log order as server-sent events.</summary>
/// <remarks>
/// The events are formatted here because the framework's SSE result cannot send comments or an ID without an event, and
/// waits indefinitely for a client that stops reading.
/// </remarks>
internal sealed class WatchEndpoint(
    ReplicationLoop loop, NodeStatus nodeStatus, NodeStore store, IHostApplicationLifetime lifetime, TimeProvider time)
    : IDisposable
{
    public const string EventStreamMediaType = "text/event-stream";

    private const string LastEventIdHeader = "Last-Event-ID";

    // A batch whose events would be larger keeps none of them.
    private const int MaxSharedEventBytes = 1 << 20;

    // What an event takes besides its key and value, approximately.
    private const int EventOverheadBytes = 400;

    // Proxies typically close a connection that has been idle for a minute.
    private static readonly TimeSpan KeepAliveInterval = TimeSpan.FromSeconds(15);

    // Guards the most recently started log read.
    private readonly Lock _sharedReadLock = new();
    private SharedRead? _sharedRead;

    // Watchers reach a large write at different times, and a copy for each of them would exhaust the memory.
    private readonly SemaphoreSlim _largeWriteGate = new(1);
    private readonly WeakReference<Batch?> _largeWrite = new(null);

    private readonly WatcherSlots _slots = new();

    // A node that has been removed receives no more changes. Its watchers must resume on another, as after a shutdown.
    private bool MustEnd =>
        lifetime.ApplicationStopping.IsCancellationRequested || nodeStatus.Unavailability is not null;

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
        string? after,
        WatchEndpoint endpoint) =>
        endpoint.WatchAsync(context, KeyEncoding.ParsePrefix(prefix, prefixBase64), from, after);

    private static WatchEvent CreateEvent(WatchedChange change, ClockSteps clock)
    {
        var header = change.Result.Value is null ? "event: delete\ndata: "u8 : "event: put\ndata: "u8;
        var info = KeyInfo.Create(change.Key.Span, change.Result, clock);
        return new WatchEvent([.. header, .. ApiJson.Serialize(info), (byte)'\n'], info.LargeValue);
    }

    // The first watcher that needs an event serializes it for all. The events of a large batch can take many times its
    // size, so there each watcher serializes one at a time, and is charged for it as for any other output.
    private Batch CreateBatch(List<Entry> entries)
    {
        var entryBytes = entries.Sum(
            entry => entry is { IsWrite: true, Fragment: { } last } ? (long)last.TotalBytes : entry.DataBytes);
        var eventBytes = entryBytes + (EventOverheadBytes * entries.Sum(entry => (long)entry.KeyCount));
        var sharesEvents = eventBytes <= MaxSharedEventBytes;
        var clock = store.State.LogTail.Catalog.Clock;
        var shared = entries.ConvertAll(entry =>
            new SharedEntry(WatchedEntry.Create(entry), clock, sharesEvents ? new WatchEvent[entry.KeyCount] : null));
        return new Batch(shared, new SharedCharge(entryBytes + (sharesEvents ? eventBytes : 0)));
    }

    private static void WriteText(IBufferWriter<byte> body, string text) => Encoding.UTF8.GetBytes(text, body);

    private static ApiException ToApiException(ChangesLostException lost) => new(new ApiProblem(
        StatusCodes.Status410Gone,
        $"{lost.Message} Watch without 'from', read the keys you need, and skip changes up to the versions you read."));

    // A read that failed, or that ended with no entries, has to be repeated. Any other result stays valid.
    private static bool IsReusable(Task<Batch?> read) =>
        !read.IsCompleted || read is { IsCompletedSuccessfully: true, Result: null or { Entries.Count: > 0 } };

    private async Task WatchAsync(HttpContext context, byte[] prefix, string? from, string? after)
    {
        var caller = Caller.Authenticate(context);
        caller.AuthorizeReading();
        var database = caller.SelectDatabase();
        if (nodeStatus.HaltReason is { } reason)
        {
            throw new ApiException(ApiProblem.Unavailable(reason));
        }

        var holder = caller.IsRestricted ? caller.UserName : null;
        _slots.Acquire(holder);
        try
        {
            try
            {
                await StreamChangesAsync(context, await OpenCursorAsync(context, database, from, after), prefix);
            }
            catch (ChangesLostException e)
            {
                throw ToApiException(e);
            }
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
            _slots.Release(holder);
        }
    }

    private async Task<WatchCursor> OpenCursorAsync(HttpContext context, int database, string? from, string? after)
    {
        long? fromIndex = from is null ? null : RequestParameter.ParseInteger("from", from);
        LogPosition? resumeId = null;

        // A client that reconnects sends this header with its original URL, so the header overrides the query.
        var lastEventId = (string?)context.Request.Headers[LastEventIdHeader] ?? after;
        if (lastEventId is not null)
        {
            var ownShard = SessionToken.GetShard(context);
            var (lastEvent, shard) = ShardPosition.Parse(lastEventId, ownShard) ?? throw new ApiException(
                ApiProblem.Unprocessable(
                    $"{LastEventIdHeader} and 'after' must be the ID of an event or a session token, such as 3-17, "
                    + $"not '{ApiProblem.Truncate(lastEventId)}'."));
            if (shard != ownShard)
            {
                throw new ApiException(ApiProblem.Unprocessable(
                    "The token is another shard's. Watch each shard with a token of its own."));
            }

            // Like a session token, the ID must still be in the log, and this node must catch up with it first.
            var (outcome, _) = await loop.ReadAfterAsync(lastEvent, static _ => true);
            SessionToken.ThrowIfReadFailed(outcome, lastEvent, context);
            resumeId = lastEvent;
        }

        return await loop.QueryAsync(replica => WatchCursor.Open(replica, database, fromIndex, resumeId));
    }

    // Streams the changes from the cursor on, until the client disconnects or the node stops serving.
    private async Task StreamChangesAsync(HttpContext context, WatchCursor cursor, byte[] prefix)
    {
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
                var idLine = cursor.ResumeId is { } id ? $"id: {id}\n" : "";
                WriteText(body, $": changes from version {cursor.NextIndex} on\n{idLine}\n");
            }

            await StreamingResponse.SendOrAbortAsync(context, time);
            var sentAt = time.GetTimestamp();
            do
            {
                var batch = await JoinSharedRead(cursor.NextIndex).WaitAndLeaveAsync(context.RequestAborted)
                    ?? throw ChangesLostException.Compacted(cursor.NextIndex);
                if (MustEnd)
                {
                    return;
                }

                var caller = Caller.Authenticate(context); // The user's permissions may have changed meanwhile.
                caller.AuthorizeReading();
                _ = caller.SelectDatabase();
                if (!cursor.IsAnchored && !await loop.QueryAsync(cursor.TryAnchor))
                {
                    continue;
                }

                var account = HttpMemory.Of(context).Account;
                batch.Charge.Retain(account, MemoryUse.Output);
                try
                {
                    foreach (var shared in batch.Entries)
                    {
                        await WriteEventsAsync(context, shared, cursor.Advance(shared.Entry, prefix, caller.CanRead));
                    }
                }
                finally
                {
                    batch.Charge.Release(account, MemoryUse.Output);
                }
            }
            while (body.UnflushedBytes == 0 && time.GetElapsedTime(sentAt) < KeepAliveInterval);
        }
    }

    // Only the last event of a log entry carries the ID, so a client that reconnects in the middle of an entry
    // receives the whole entry again.
    private async Task WriteEventsAsync(HttpContext context, SharedEntry shared, IEnumerable<WatchedChange> changes)
    {
        var body = context.Response.BodyWriter;
        using var remaining = changes.GetEnumerator();
        var hasNext = remaining.MoveNext();
        while (hasNext)
        {
            var (lines, largeValue) = shared.GetEvent(remaining.Current);
            hasNext = remaining.MoveNext();
            await LargeValueJson.WriteKeyInfoAsync(context, lines, largeValue, time);
            WriteText(body, hasNext ? "\n" : $"id: {shared.Entry.Position}\n\n");
            await StreamingResponse.SendIfFullAsync(context, time);
        }
    }

    // Most watchers wait for the same index, so they share one log read and its serialized events.
    private SharedRead JoinSharedRead(long fromIndex)
    {
        lock (_sharedReadLock)
        {
            if (_sharedRead is null || _sharedRead.FromIndex != fromIndex || !IsReusable(_sharedRead.Completion))
            {
                _sharedRead = new SharedRead(fromIndex, ReadEntriesAsync);
            }
            else
            {
                _sharedRead.Join();
            }

            return _sharedRead;
        }
    }

    // Waits up to the keep-alive interval for entries that are committed and visible. Returns an empty batch if there
    // are none, or null if the log has been compacted past the index. The wait ends with its last watcher, so that the
    // limit on watchers also limits the waits that the loop checks in every iteration.
    private async Task<Batch?> ReadEntriesAsync(SharedRead read)
    {
        var readChanges = await loop.ReadWhenAsync(
            raft => raft.ApplicableIndex >= read.FromIndex || MustEnd || !read.HasWatchers,
            KeepAliveInterval,
            replica => replica.Views.CreateChangeReader(read.FromIndex));
        await Task.Yield(); // Read the disk on the thread pool, never on a socket thread (see SocketThreads).
        if (readChanges() is not { } entries)
        {
            return null;
        }

        // A large write is a batch of its own, so that watchers share it wherever their reads have started.
        return entries is [var first, ..] && IsLarge(first)
            ? await ReadLargeWriteAsync(first)
            : CreateBatch([.. entries.TakeWhile(entry => !IsLarge(entry))]);

        static bool IsLarge(Entry entry) => entry is { IsWrite: true, Fragment: not null };
    }

    // Returns null if the fragments have been compacted.
    private async Task<Batch?> ReadLargeWriteAsync(Entry entry)
    {
        await _largeWriteGate.WaitAsync();
        try
        {
            if (!_largeWrite.TryGetTarget(out var batch) || batch.Entries[0].Entry.Position.Index != entry.Index)
            {
                batch = store.Log.TryReadFragments(entry) ? CreateBatch([entry]) : null;
                _largeWrite.SetTarget(batch);
            }

            return batch;
        }
        finally
        {
            _largeWriteGate.Release();
        }
    }

    /// <summary>A read of the log, which counts the watchers that wait for it. Thread-safe.</summary>
    private sealed class SharedRead
    {
        private int _watcherCount = 1;

        /// <summary>Starts the read for its first watcher, which need not <see cref="Join"/> it.</summary>
        public SharedRead(long fromIndex, Func<SharedRead, Task<Batch?>> start)
        {
            FromIndex = fromIndex;
            Completion = start(this);
        }

        public long FromIndex { get; }

        public Task<Batch?> Completion { get; }

        public bool HasWatchers => Volatile.Read(ref _watcherCount) > 0;

        public void Join() => Interlocked.Increment(ref _watcherCount);

        public async Task<Batch?> WaitAndLeaveAsync(CancellationToken cancellationToken)
        {
            try
            {
                return await Completion.WaitAsync(cancellationToken);
            }
            finally
            {
                Interlocked.Decrement(ref _watcherCount);
            }
        }
    }

    /// <summary>Consecutive log entries, which all watchers at their index share.</summary>
    private sealed record Batch(List<SharedEntry> Entries, SharedCharge Charge);

    /// <param name="Events">The events that have been serialized, by row number; null if none are kept.</param>
    private sealed record SharedEntry(WatchedEntry Entry, ClockSteps Clock, WatchEvent?[]? Events)
    {
        // Two watchers that race create equal events.
        public WatchEvent GetEvent(WatchedChange change) =>
            Events is null ? CreateEvent(change, Clock) : Events[change.RowNumber] ??= CreateEvent(change, Clock);
    }

    /// <summary>The change of one key, serialized as the <c>event</c> and <c>data</c> lines of an event.</summary>
    private sealed record WatchEvent(byte[] Lines, ReadOnlyMemory<byte> LargeValue);
}
