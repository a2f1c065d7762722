using System.IO.Hashing;
using System.Runtime.InteropServices;
using KvStore.Client;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Node.Sharding;
using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Mvc;
using Microsoft.OpenApi;

namespace KvStore.Node.Http;

/// <summary>The endpoints that read keys. Every node serves them from its own copy of the data.</summary>
internal static class ReadEndpoints
{
    private const int MaxPageSize = 10_000;

    // Only keys that are too long to be text can fill a page before it has its number of keys.
    private const int MaxPageBytes = MaxPageSize * Limits.MaxTextKeyBytes;
    private const int PageKeyOverheadBytes = 32;

    // Of rendered elements. Escaping an element in one piece leaves several times as much in the shared array pool.
    private const int MaxBufferedCollectionBytes = 256 << 10;

    public static void MapReadEndpoints(this IEndpointRouteBuilder app)
    {
        app.MapGet("/keys", ListKeysAsync)
            .WithSummary("List keys")
            .WithDescription(
                "With `prefix` or `limit`, the response is one page in byte order, and `after` is the `next` value of "
                + "the previous page. Send the session token in the header in that case.")
            .WithParameter(
                KeyEncoding.KeyParameter,
                ParameterLocation.Query,
                "Instead of listing keys, reads this one like `GET /keys/{key}`. The key can be any bytes.")
            .WithDatabase()
            .WithSessionToken()
            .Produces<KeysInfo>();
        app.MapGet("/keys/{key}", GetKeyAsync)
            .WithSummary("Read a key")
            .WithDescription("With `latest=true`, the read is linearizable, also on a follower.")
            .WithKeyInPath()
            .WithDatabase()
            .WithPreconditionHeaders()
            .WithSessionToken()
            .Produces<KeyInfo>()
            .Produces(StatusCodes.Status304NotModified);
        app.MapGet("/state", GetStateAsync)
            .WithSummary("Read all keys and values from one consistent view")
            .WithDatabase()
            .WithSessionToken()
            .Produces<StateInfo>();
        app.MapGet("/replication/digest", GetDigestAsync)
            .WithSummary("Get a hash of the state machine, for comparing nodes at the same index")
            .WithSessionToken()
            .Produces<DigestInfo>();
    }

    private static async ValueTask<IResult> GetKeyAsync(
        HttpContext context, string? latest, ReadExecutor reads, ClusterTime clock, ServerStatistics statistics)
    {
        var isLatest = RequestParameter.ParseBoolean("latest", latest);
        var caller = Caller.Authenticate(context, isRouted: true);
        var session = SessionToken.Read(context);
        var precondition = Precondition.Read(context.Request.Headers);
        var key = context.GetKey();
        var database = caller.SelectDatabase();
        caller.Authorize("get", key);
        await context.WaitForHandoverAsync(key);
        if (context.FindRedirection([key]) is { } redirection)
        {
            return redirection;
        }

        // With another shard's token, the key may have been written there, and only the leader knows of all moves.
        var consistency = isLatest ? ReadConsistency.Linearizable
            : session is not null ? ReadConsistency.Session
            : SessionToken.Find(context.Request) is null ? ReadConsistency.Local
            : ReadConsistency.Linearizable;
        var sessionPosition = session ?? default;
        var memory = HttpMemory.Of(context);
        CollectionJson.RenderedKey read = default;
        var startedAt = clock.Elapsed;
        var finished = await reads.ReadAsync(Read, consistency, sessionPosition);
        var parent = Activity.Current?.Context ?? default;
        finished.Ticket.Index?.Trace(parent, startedAt, clock.Elapsed);
        if (finished is { CommitWait: { } commitWait, Transaction: { } lastRun })
        {
            NodeTracing.Record("commit wait", parent, commitWait, finished.Ticket.GetDependency(lastRun).Index);
        }

        var outcome = finished.Outcome;
        while (outcome == ReadOutcome.Ready && read.Result is null)
        {
            // The margin lets a value grow a little while the request waits.
            await memory.ReserveResponseAsync(read.Bytes + (read.Bytes / 64), context.RequestAborted);
            outcome = (await reads.ReadAsync(Read, consistency, sessionPosition)).Outcome;
        }

        var result = read.Result.GetValueOrDefault();
        SessionToken.ThrowIfReadFailed(outcome, sessionPosition, context);
        statistics.Add(Counter.HttpKeyReads);
        if (caller.Refresh())
        {
            _ = caller.SelectDatabase();
            caller.Authorize("get", key);
        }

        // The data type is known only now, and a collection needs the permission of its own read command as well.
        caller.Authorize(result.Kind.ReadCommand, key);
        var token = SessionToken.Format(context, sessionPosition.Max(result.Position));
        if (result.Value is null)
        {
            return ApiProblem.KeyNotFound with { Token = token };
        }

        var headers = context.Response.Headers;
        headers[ApiHeaders.SessionToken] = token;
        var shard = SessionToken.GetShard(context);
        headers.ETag = new ShardPosition(result.Position, shard).ToETag();
        if (precondition is null || precondition.IsSatisfiedBy(result, shard))
        {
            memory.OnSendingResponse();
            var info = KeyInfo.Create(key, result, clock.Steps, read.Elements, token);
            return read switch
            {
                { Document.IsEmpty: false } => JsonResponse.Stream(info, read.Document),
                { Elements: { } elements, Bytes: > MaxBufferedCollectionBytes } => JsonResponse.Stream(info, elements),
                _ => JsonResponse.Create(info),
            };
        }

        return precondition.MeetsIfMatch(result, shard)
            ? TypedResults.StatusCode(StatusCodes.Status304NotModified)
            : Precondition.CreateFailure(key, result, shard) with { Token = token };

        void Read(Transaction txn)
        {
            txn.Select(database);
            read = CollectionJson.Read(txn, key, memory);
            if (read.Result is { } row)
            {
                read = read with { Result = Precondition.WithVersion(txn, row) };
            }
        }
    }

    private static async Task<IResult> ListKeysAsync(
        HttpContext context,
        string? prefix,
        [FromQuery(Name = "prefix_base64")] string? prefixBase64,
        string? limit,
        StateStreamer streamer,
        ReadExecutor reads,
        ReplicationLoop loop)
    {
        if (prefix is null && prefixBase64 is null && limit is null)
        {
            await streamer.WriteKeysAsync(context);
            return Results.Empty;
        }

        var caller = Caller.Authenticate(context);
        caller.Authorize("scan");
        var session = SessionToken.Read(context, allowQuery: false); // Here the "after" parameter is the page cursor.
        var pageSize = RequestParameter.ParseLimit(limit, MaxPageSize);
        var database = caller.SelectDatabase();
        var prefixBytes = KeyEncoding.ParsePrefix(prefix, prefixBase64);
        var after = KeyEncoding.ParseCursor(context.Request.Query["after"].ToString());

        // The cache can answer a local read. Only a view gives the consistent prefix of the log that a session needs.
        var memory = HttpMemory.Of(context);
        KeysInfo? page = null;
        if (session is null)
        {
            await reads.ReadAsync(ReadKeyspace, ReadConsistency.Local);
        }

        // The view is opened second, so that its token covers the keys above. A page is small and buffered, so it does
        // not count against StateStreamer's limit on concurrent streams.
        var (outcome, openedView) =
            await loop.ReadAfterAsync(session ?? default, replica => replica.Views.OpenView(session is not null));
        using var view = openedView;
        SessionToken.ThrowIfReadFailed(outcome, session ?? default, context);
        await Task.Yield(); // Read the disk on the thread pool, never on a socket thread (see SocketThreads).
        if (caller.Refresh())
        {
            caller.Authorize("scan");
            _ = caller.SelectDatabase();
            page = null; // It was filtered with the previous permissions.
        }

        page ??= TakePage(view!.Rows(database, withStrings: false, prefixBytes, after).Select(row => row.Key));

        var token = SessionToken.Format(context, view!.Token);
        context.Response.Headers[ApiHeaders.SessionToken] = token;
        return JsonResponse.Create(page with { Token = token });

        void ReadKeyspace(Transaction txn)
        {
            txn.Select(database);
            var range = StoredKey.GetRange(txn.Namespace, prefixBytes, after);
            page = TakePage(txn.Keyspace.Scan(range).Select(item => item.Key));
        }

        KeysInfo TakePage(IEnumerable<ReadOnlyMemory<byte>> keys)
        {
            var taken = CreatePage(keys.Where(caller.CanRead), pageSize);
            var allKeys = taken.Keys.Concat(taken.KeysBase64 ?? []);
            memory.HoldResponse(allKeys.Sum(key => PageKeyOverheadBytes + (sizeof(char) * key.Length)));
            return taken;
        }
    }

    // The page still lacks its token.
    private static KeysInfo CreatePage(IEnumerable<ReadOnlyMemory<byte>> keys, int pageSize)
    {
        var textKeys = new List<string>();
        var binaryKeys = new List<string>();
        var pageBytes = 0;
        ReadOnlyMemory<byte> lastKey = default;
        string? next = null;
        foreach (var key in keys)
        {
            pageBytes += key.Length;
            if (textKeys.Count + binaryKeys.Count == pageSize || pageBytes > MaxPageBytes)
            {
                next = KeyEncoding.FormatCursor(lastKey.Span);
                break;
            }

            var (text, base64) = KeyEncoding.ToTextOrBase64(key.Span);
            (text is null ? binaryKeys : textKeys).Add(text ?? base64!);
            lastKey = key;
        }

        return new KeysInfo(textKeys, binaryKeys.Count > 0 ? binaryKeys : null, next, Token: "");
    }

    private static Task GetStateAsync(HttpContext context, StateStreamer streamer) => streamer.WriteStateAsync(context);

    private static Task GetDigestAsync(HttpContext context, StateStreamer streamer)
    {
        var caller = Caller.Authenticate(context);
        caller.Authorize("dbsize");
        return streamer.WithViewAsync(
            context,
            static (replica, _) => replica.Store.State.OpenAppliedView(),
            view => WriteDigestAsync(view, caller, context));
    }

    private static Task WriteDigestAsync(StateView view, Caller caller, HttpContext context)
    {
        _ = caller.Refresh();
        caller.Authorize("dbsize");

        var hash = new XxHash128();
        var keyCount = 0L;
        foreach (var row in view.AllRows())
        {
            context.RequestAborted.ThrowIfCancellationRequested();
            ReadOnlySpan<long> header = [row.Index, row.Key.Length, row.Value.Length, row.ExpiresAtMs, (long)row.Type];
            hash.Append(MemoryMarshal.AsBytes(header));
            hash.Append(row.Key.Span);
            hash.Append(row.Value.Span);

            // The keys that FLUSHDB has left to the background sweep belong to no database.
            if (!ElementRow.IsElementKey(row.Key.Span) && view.Catalog.Resolve(row.Key) is not null)
            {
                keyCount++;
            }
        }

        var digest = hash.GetCurrentHashAsUInt128().ToString("x32", CultureInfo.InvariantCulture);
        return JsonResponse.Create(new DigestInfo(view.Index, keyCount, digest)).ExecuteAsync(context);
    }
}
