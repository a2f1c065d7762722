using System.IO.Hashing;
using System.Runtime.InteropServices;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>Reads, the same on every node.</summary>
internal static class KeyEndpoints
{
    private const int PartMax = 10_000;

    public static void MapKeys(this IEndpointRouteBuilder app)
    {
        app.MapGet("/keys", ListAsync).WithSession().Produces<KeysInfo>();
        app.MapGet("/keys/{key}", ReadAsync).WithKeyInPath().WithConditions().WithSession()
            .Produces<KeyInfo>().Produces(StatusCodes.Status304NotModified);
        app.MapGet("/state", (StateStream state, HttpContext context) => state.WriteStateAsync(context)).WithSession()
            .Produces<StateInfo>();
        app.MapGet("/replication/digest", (StateStream state, HttpContext context) =>
        {
            Caller.Of(context).Check("dbsize");
            return state.WithViewAsync(context, static (replica, _) => replica.OpenAppliedView(), DigestAsync);
        }).Produces<DigestInfo>();
    }

    /// <summary>What a read or a delete of a key without a value is told.</summary>
    public static ApiProblem KeyNotFound { get; } = new(StatusCodes.Status404NotFound, "Key not found");

    private static async ValueTask<IResult> ReadAsync(HttpContext context, string? latest, NodeLoop loop)
    {
        if (latest is not (null or "true" or "false"))
        {
            return ApiProblem.Unprocessable($"latest is '{ApiProblem.Shorten(latest)}': it is true or false.");
        }

        var caller = Caller.Of(context);
        var (after, condition, key) = (Session.Read(context), Condition.Read(context.Request.Headers), context.GetKey());
        caller.Check("get", key);
        var seen = after ?? default;
        var (outcome, (found, elements)) = await loop.ReadAsync(keys => CollectionJson.Read(keys, key), after, latest == "true");
        Session.Check(outcome, seen, context, loop);
        var token = seen.Or(found.At).ToString();
        caller.Check(CommandFor(found.Kind), key);
        if (found.Value is null)
        {
            return KeyNotFound with { Token = token };
        }

        var headers = context.Response.Headers;
        (headers[Session.TokenHeader], headers.ETag) = (token, Condition.TagOf(found.At));
        return condition?.Holds(found) != false ? JsonAnswer.Of(KeyInfo.Of(key, found, elements, token))
            : condition.IsKnown(found) ? TypedResults.StatusCode(StatusCodes.Status304NotModified)
            : Condition.Failed(key, found) with { Token = token };
    }

    // What gives a Redis client the same value.
    private static string CommandFor(ValueKind kind) => kind switch
    {
        ValueKind.Hash => "hgetall",
        ValueKind.List => "lrange",
        ValueKind.Set => "smembers",
        ValueKind.SortedSet => "zrange",
        ValueKind.Stream => "xrange",
        _ => "get",
    };

    private static async Task<IResult> ListAsync(HttpContext context, string? prefix, string? limit, StateStream state, NodeLoop loop)
    {
        if (prefix is null && limit is null)
        {
            await state.WriteKeysAsync(context);
            return Results.Empty;
        }

        var caller = Caller.Of(context);
        caller.Check("scan");
        var after = Session.Read(context, isInQuery: false);
        var count = limit is null ? PartMax : (int)ApiException.Number("limit", limit, min: 1, PartMax);

        // A part is read at once, and so waits for nobody who takes the whole state.
        var (outcome, opened) = await loop.ReadAfterAsync(after ?? default, replica => replica.OpenView(isPrefix: after is not null));
        using var view = opened;
        Session.Check(outcome, after ?? default, context, loop);
        view!.IsReadable = caller.IsLimited ? caller.MayRead : null;
        await Task.Yield(); // The other clients of this thread do not wait for it; see SocketThreads.

        // No key has U+0000, so none is between a key and the same with it.
        var (first, next) = (Encoding.UTF8.GetBytes(prefix ?? ""), Encoding.UTF8.GetBytes($"{context.Request.Query["after"]}\0"));
        var keys = view.Rows(next.Length > 1 && next.AsSpan().SequenceCompareTo(first) > 0 ? next : first)
            .TakeWhile(row => row.Key.Span.StartsWith(first)).Take(count + 1).Select(row => Encoding.UTF8.GetString(row.Key.Span)).ToList();
        var token = view.Token.ToString();
        context.Response.Headers[Session.TokenHeader] = token;
        return JsonAnswer.Of(keys.Count > count ? new KeysInfo(keys[..count], keys[count - 1], token) : new KeysInfo(keys, null, token));
    }

    private static Task DigestAsync(StateView view, HttpContext context)
    {
        var (hash, count) = (new XxHash128(), 0L);
        foreach (var row in view.AllRows())
        {
            context.RequestAborted.ThrowIfCancellationRequested();
            hash.Append(MemoryMarshal.AsBytes([row.Version, row.Key.Length, row.Value.Length, row.ExpiresAtMs, (long)row.Kind]));
            hash.Append(row.Key.Span);
            hash.Append(row.Value.Span);
            count += ElementRow.IsOne(row.Key.Span) ? 0 : 1;
        }

        var digest = hash.GetCurrentHashAsUInt128().ToString("x32", CultureInfo.InvariantCulture);
        return JsonAnswer.Of(new DigestInfo(view.Index, count, digest)).ExecuteAsync(context);
    }
}
