using KvStore.Client;
using KvStore.Node.Execution;
using KvStore.Node.Listeners;
using KvStore.Node.Replication;
using KvStore.Node.Sharding;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Mvc;

namespace KvStore.Node.Http;

/// <summary>
/// The endpoints under <c>/admin/data</c>, with which the cluster page browses and edits keys of any type and size.
/// Their reads are local, so that nodes can be compared.
/// </summary>
internal static class DataEndpoints
{
    public static void MapDataEndpoints(this RouteGroupBuilder admin)
    {
        admin.MapGet("/data", ListAsync)
            .WithSummary("List a page of keys with their types, sizes and TTLs")
            .WithDatabase()
            .Produces<KeyPage>();
        admin.MapGet("/data/search", SearchAsync)
            .WithSummary("List a page of the keys that a search finds")
            .WithDatabase()
            .Produces<SearchPage>();
        admin.MapGet("/data/sizes", MeasureAsync)
            .WithSummary("Summarize the sizes of a page of keys, and list the largest")
            .WithDatabase()
            .Produces<SizePage>();
        admin.MapGet("/data/value", ReadValueAsync)
            .WithSummary("Read a page of a value of any type")
            .WithDatabase()
            .Produces<ValuePage>();
        admin.MapPost("/data/value", EditAsync)
            .WithSummary("Change one element or the TTL of a key, or delete it")
            .RequireLeader()
            .WithDatabase()
            .WithJsonBody<DataEdit>()
            .Produces(StatusCodes.Status204NoContent);
    }

    private static Task<IResult> ListAsync(
        HttpContext context,
        [FromQuery(Name = "prefix_base64")] string? prefixBase64,
        [FromQuery(Name = "after_base64")] string? afterBase64,
        NodeStatus status,
        Replica replica)
    {
        var prefix = KeyEncoding.ParsePrefix(text: null, prefixBase64);
        var after = afterBase64 is null ? null : KeyEncoding.ParseBase64("after_base64", afterBase64);
        var current = status.Current;
        var version = current.IsLeader ? Math.Min(current.CommitIndex, current.LastIndex) : current.AppliedIndex;
        return ReadAsync(context, txn =>
        {
            var range = StoredKey.GetRange(txn.Namespace, prefix, after);
            var keys = txn.Keyspace.Scan(range).Take(DataPages.MaxCount + 1).ToList();
            List<KeyListing> listings =
                [.. keys.Take(DataPages.MaxCount).Select(item => Describe(txn, item.Key)).OfType<KeyListing>()];
            var selected = DatabaseSizes.List(replica.Store.State)[txn.Database];
            var indexes = OperatorSearch.ListIndexes(txn);
            var counts = new long[DatabaseCatalog.DatabaseCount];
            for (var database = 0; database < counts.Length; database++)
            {
                txn.Select(database);
                counts[database] = txn.Keyspace.Count().Keys;
            }

            return new KeyPage(counts, listings, HasMore: keys.Count > DataPages.MaxCount, version)
            {
                Database = selected,
                Indexes = indexes,
            };
        });
    }

    private static async Task<IResult> SearchAsync(
        HttpContext context, [FromQuery(Name = "index_base64")] string? indexBase64, string? query, string? offset)
    {
        var index = KeyEncoding.ParseBase64("index_base64", indexBase64 ?? "");
        var start = RequestParameter.ParseInteger("offset", offset ?? "0", max: int.MaxValue);
        var search = new OperatorSearch(index, query ?? "*", start, context.RequestAborted);
        var page = await ReadAsync(context, txn =>
        {
            var (total, keys) = search.Run(txn);
            return new SearchPage(total, [.. keys.Select(key => Describe(txn, key)).OfType<KeyListing>()]);
        });
        return search.Error is { } error ? ApiProblem.Unprocessable(error) : page;
    }

    private static Task<IResult> MeasureAsync(
        HttpContext context, [FromQuery(Name = "start_base64")] string? startBase64, string? limit)
    {
        var start = startBase64 is null ? null : KeyEncoding.ParseBase64("start_base64", startBase64);
        var count = RequestParameter.ParseLimit(limit, SizePage.MaxLargest);
        return ReadAsync(context, txn =>
        {
            var (keys, next) = KeySurvey.ReadPage(txn, start);
            var types = keys.GroupBy(key => key.Kind)
                .Select(type => new TypeTotal(type.Key.ApiName, type.Count(), type.Sum(key => key.SizeBytes)));
            var largest = keys.OrderByDescending(key => key.SizeBytes).Take(count).Select(key =>
                new SizedKey(StoredKey.Decode(key.Key).ToArray(), key.Kind.ApiName, key.Length, key.SizeBytes));
            return new SizePage([.. types], [.. largest], next);
        });
    }

    private static async Task<IResult> ReadValueAsync(
        HttpContext context, [FromQuery(Name = "key_base64")] string? keyBase64, string? cursor, string? limit)
    {
        var key = KeyEncoding.ParseBase64("key_base64", keyBase64 ?? "");
        await context.WaitForHandoverAsync(key);
        if (context.FindRedirection([key]) is { } redirection)
        {
            return redirection;
        }

        var count = RequestParameter.ParseLimit(limit, DataPages.MaxCount);
        if (!UInt128.TryParse(cursor ?? "0", CultureInfo.InvariantCulture, out var start))
        {
            throw new ApiException(ApiProblem.Unprocessable("The parameter 'cursor' must be the 'next' of a page."));
        }

        return await ReadAsync(context, txn =>
        {
            if (Describe(txn, key) is not { } listing)
            {
                return new ValuePage(Key: null, Elements: [], Next: null);
            }

            var (elements, next) = DataPages.Read(txn, key, txn.Read(key), start, count);
            return new ValuePage(listing, elements, next?.ToString(CultureInfo.InvariantCulture));
        });
    }

    private static async Task<IResult> EditAsync(
        HttpContext context, CommandQueue commands, ClientPause pause, TimeProvider time)
    {
        var database = Caller.Authenticate(context).SelectDatabase();
        if (context.Request.Headers.ContainsKey(ApiHeaders.IdempotencyKey))
        {
            return ApiProblem.Unprocessable(
                $"An edit does not support {ApiHeaders.IdempotencyKey}. Set 'if_match' to make a retry safe.");
        }

        var edit = await EditRequest.ReadAsync(context, database);
        await context.WaitForHandoverAsync(edit.Key);
        if (context.FindRedirection([edit.Key]) is { } redirection)
        {
            return redirection;
        }

        await PausedWrites.HoldAsync(context, pause);
        ClusterSecret.ThrowIfNotOperator(context);
        var span = Activity.Current is { IsAllDataRequested: true } sampled ? sampled : null;
        var command = new PendingCommand(edit.Key, time.GetTimestamp())
        {
            Execute = edit.Execute,
            RequiresCommit = true,
            RequestBytes = context.Request.ContentLength ?? 0,
            Trace = span?.Context ?? default,
            ClientClosed = context.RequestAborted,
        };
        var result = await commands.RunAsync(command);
        span?.SetWriteOutcome(result);
        return result switch
        {
            WriteResult.Unchanged when context.FindLateRedirection(edit.Key) is { } moved => moved,
            WriteResult.Success or WriteResult.Unchanged => edit.Failure ?? Results.NoContent(),
            WriteResult.Unknown unknown => WriteProblems.Unknown(unknown, session: default),
            WriteResult.Rejected rejected => WriteProblems.Rejected(rejected),
            _ => ApiProblem.WriteRejected("This node is no longer the leader.").AsNotLeader(),
        };
    }

    private static async Task<IResult> ReadAsync<T>(HttpContext context, Func<Transaction, T> read)
    {
        var database = Caller.Authenticate(context).SelectDatabase();
        var reads = context.RequestServices.GetRequiredService<ReadExecutor>();
        T page = default!;
        var result = await reads.ReadAsync(
            txn =>
            {
                txn.Select(database);
                txn.Budget.RemainingReadBytes = ExecutionBudget.MaxLimitBytes;
                txn.IsNoTouch = true; // Looking at a key must not protect it from eviction.
                page = read(txn);
            },
            ReadConsistency.Local);
        SessionToken.ThrowIfReadFailed(result.Outcome, default, context);
        await Task.Yield(); // Serializing a few megabytes would hold up a socket thread.
        return JsonResponse.Create(page);
    }

    private static KeyListing? Describe(Transaction txn, ReadOnlyMemory<byte> key)
    {
        var row = txn.Read(key.Span);
        if (row.Value is null)
        {
            return null;
        }

        var position = Precondition.WithVersion(txn, row).Position;
        return new KeyListing(
            key.ToArray(),
            row.Kind.ApiName,
            row.Kind.GetLength(txn, key, row),
            row.ExpiresAtMs == 0 ? null : row.ExpiresAtMs - txn.StartTimeMs,
            position.Index,
            new ShardPosition(position, txn.Catalog.Slots?.Self).ToETag());
    }
}
