using System.IO.Hashing;
using System.Runtime.InteropServices;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>Reads, the same on every node.</summary>
internal static class ReadEndpoints
{
    private const int PartMax = 10_000;

    public static void MapReadEndpoints(this IEndpointRouteBuilder app)
    {
        app.MapGet("/keys", ListAsync).WithSessionToken().Produces<KeysInfo>();
        app.MapGet("/keys/{key}", ReadAsync).WithKeyInPath().WithPreconditionHeaders().WithSessionToken()
            .Produces<KeyInfo>().Produces(StatusCodes.Status304NotModified);
        app.MapGet("/state", (StateStreamer state, HttpContext context) => state.WriteStateAsync(context))
            .WithSessionToken()
            .Produces<StateInfo>();
        app.MapGet("/replication/digest", (StateStreamer state, HttpContext context) =>
        {
            Caller.Authenticate(context).Authorize("dbsize");
            return state.WithViewAsync(context, static (replica, _) => replica.OpenAppliedView(), DigestAsync);
        }).Produces<DigestInfo>();
    }

    /// <summary>What a read or a delete of a key without a value is told.</summary>
    public static ApiProblem KeyNotFound { get; } = new(StatusCodes.Status404NotFound, "Key not found");

    private static async ValueTask<IResult> ReadAsync(HttpContext context, string? latest, ReplicationLoop loop)
    {
        if (latest is not (null or "true" or "false"))
        {
            return ApiProblem.Unprocessable($"latest is '{ApiProblem.Truncate(latest)}': it is true or false.");
        }

        var caller = Caller.Authenticate(context);
        var after = SessionToken.Read(context);
        var condition = Precondition.Read(context.Request.Headers);
        var key = context.GetKey();
        caller.Authorize("get", key);
        var seen = after ?? default;
        var (outcome, (found, elements)) =
            await loop.ReadAsync(keys => CollectionJson.Read(keys, key), after, latest == "true");
        SessionToken.ThrowIfReadFailed(outcome, seen, context, loop);
        var token = seen.Max(found.Position).ToString();
        caller.Authorize(CommandFor(found.Type), key);
        if (found.Value is null)
        {
            return KeyNotFound with { Token = token };
        }

        var headers = context.Response.Headers;
        (headers[SessionToken.HeaderName], headers.ETag) = (token, Precondition.FormatETag(found.Position));
        return condition?.IsSatisfiedBy(found) != false
                ? JsonResponse.Create(KeyInfo.Create(key, found, elements, token))
            : condition.IsNotModified(found) ? TypedResults.StatusCode(StatusCodes.Status304NotModified)
            : Precondition.CreateFailure(key, found) with { Token = token };
    }

    // What gives a Redis client the same value.
    private static string CommandFor(DataType kind) => kind switch
    {
        DataType.Hash => "hgetall",
        DataType.List => "lrange",
        DataType.Set => "smembers",
        DataType.SortedSet => "zrange",
        DataType.Stream => "xrange",
        _ => "get",
    };

    private static async Task<IResult> ListAsync(
        HttpContext context, string? prefix, string? limit, StateStreamer state, ReplicationLoop loop)
    {
        if (prefix is null && limit is null)
        {
            await state.WriteKeysAsync(context);
            return Results.Empty;
        }

        var caller = Caller.Authenticate(context);
        caller.Authorize("scan");
        var after = SessionToken.Read(context, isInQuery: false);
        var count = limit is null ? PartMax : (int)ApiException.ParseInteger("limit", limit, min: 1, PartMax);

        // A part is read at once, and so waits for nobody who takes the whole state.
        var (outcome, opened) =
            await loop.ReadAfterAsync(after ?? default, replica => replica.OpenView(isPrefix: after is not null));
        using var view = opened;
        SessionToken.ThrowIfReadFailed(outcome, after ?? default, context, loop);
        view!.KeyFilter = caller.IsRestricted ? caller.CanRead : null;
        await Task.Yield(); // The other clients of this thread do not wait for it; see SocketThreads.

        // No key has U+0000, so none is between a key and the same with it.
        var first = Encoding.UTF8.GetBytes(prefix ?? "");
        var next = Encoding.UTF8.GetBytes($"{context.Request.Query["after"]}\0");
        var keys = view.Rows(next.Length > 1 && next.AsSpan().SequenceCompareTo(first) > 0 ? next : first)
            .TakeWhile(row => row.Key.Span.StartsWith(first))
            .Take(count + 1)
            .Select(row => Encoding.UTF8.GetString(row.Key.Span))
            .ToList();
        var token = view.Token.ToString();
        context.Response.Headers[SessionToken.HeaderName] = token;
        return JsonResponse.Create(
            keys.Count > count ? new KeysInfo(keys[..count], keys[count - 1], token) : new KeysInfo(keys, null, token));
    }

    private static Task DigestAsync(StateView view, HttpContext context)
    {
        var hash = new XxHash128();
        var count = 0L;
        foreach (var row in view.AllRows())
        {
            context.RequestAborted.ThrowIfCancellationRequested();
            hash.Append(
                MemoryMarshal.AsBytes([row.Index, row.Key.Length, row.Value.Length, row.ExpiresAtMs, (long)row.Type]));
            hash.Append(row.Key.Span);
            hash.Append(row.Value.Span);
            count += ElementRow.IsElementKey(row.Key.Span) ? 0 : 1;
        }

        var digest = hash.GetCurrentHashAsUInt128().ToString("x32", CultureInfo.InvariantCulture);
        return JsonResponse.Create(new DigestInfo(view.Index, count, digest)).ExecuteAsync(context);
    }
}
