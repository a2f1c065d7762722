using System.IO.Hashing;
using System.Runtime.InteropServices;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Node.Http;

/// <summary>A parsed put, delete or batch, whose writes are applied atomically as one log entry.</summary>
/// <param name="IsBatch">Whether the request came from <c>POST /batch</c>, even with a single write.</param>
/// <param name="Writes">At least one write, each for a different key.</param>
internal sealed record WriteRequest(bool IsBatch, KeyWrite[] Writes)
{
    private const int MaxBatchSize = 1_000;
    private const long MaxTtlSeconds = 1_000_000_000; // About 31 years.

    /// <summary>The database of all the keys.</summary>
    public int Database { get; set; }

    /// <summary>Why the last <see cref="Execute"/> refused to write, such as a failed precondition; or null.</summary>
    public ApiProblem? Failure { get; private set; }

    /// <summary>Parses <c>POST /keys</c>. Conditional headers take precedence over conditions in the body.</summary>
    /// <exception cref="ApiException">The request is invalid.</exception>
    public static async ValueTask<WriteRequest> ReadPutAsync(HttpContext context)
    {
        var write = await ReadBodyAsync(context, ReadPut);
        var precondition = Precondition.Read(context.Request.Headers) ?? write.Precondition;
        return new WriteRequest(IsBatch: false, [write with { Precondition = precondition }]);
    }

    /// <summary>Parses <c>DELETE /keys/{key}</c>.</summary>
    /// <exception cref="ApiException">The request is invalid.</exception>
    public static ValueTask<WriteRequest> ReadDeleteAsync(HttpContext context)
    {
        var key = context.GetKey();
        var delete = new KeyWrite(key, Value: null, Precondition: Precondition.Read(context.Request.Headers));
        return ValueTask.FromResult(new WriteRequest(IsBatch: false, [delete]));
    }

    /// <summary>Parses <c>POST /batch</c>.</summary>
    /// <exception cref="ApiException">The request is invalid.</exception>
    public static async ValueTask<WriteRequest> ReadBatchAsync(HttpContext context)
    {
        if (Precondition.Read(context.Request.Headers) is not null)
        {
            throw new ApiException(ApiProblem.Unprocessable(
                "A batch does not accept conditional headers. Set 'if_match' or 'if_none_match' on each write."));
        }

        var seenKeys = new HashSet<ByteString>(KeyComparer.Instance);
        var writes = await ReadBodyAsync(context, body =>
        {
            RejectDatabaseField(body);
            return body.ReadObjectArray("writes", MaxBatchSize, item => ReadBatchItem(item, seenKeys));
        });
        return new WriteRequest(IsBatch: true, [.. writes]);
    }

    /// <summary>
    /// Adds the writes to the transaction if every precondition is met. The leader calls this again if a key that was
    /// read changes before the transaction is appended to the log.
    /// </summary>
    public void Execute(Transaction txn)
    {
        Failure = null;
        txn.Select(Database);
        var shard = txn.Catalog.Slots?.Self;
        foreach (var write in Writes)
        {
            if (write.Precondition is null)
            {
                continue;
            }

            var current = Precondition.WithVersion(txn, txn.ReadForUpdate(write.Key));
            if (write.Precondition.IsSatisfiedBy(current, shard))
            {
                continue;
            }

            // Deleting a missing key is a 404 either way, which overrides a 412 (RFC 9110, section 13.2.1).
            var deletesMissingKey = !IsBatch && write.Value is null && current.Value is null;
            if (!deletesMissingKey)
            {
                Failure =
                    Precondition.CreateFailure(write.Key, current, shard) with { Outcome = ApiProblem.RejectedOutcome };
            }

            return;
        }

        foreach (var write in Writes)
        {
            txn.Growth.IsAddingData = write.Value is not null;
            if (write.Value is null)
            {
                txn.Delete(write.Key);
            }
            else
            {
                var expiresAtMs = write.TtlMs == 0 ? 0 : txn.NowMs + write.TtlMs;
                txn.SetString(write.Key, write.Value, expiresAtMs);
            }
        }

        // A batch that only deletes missing keys still succeeds, and its response needs a version. A redundant delete
        // gives it a log entry.
        if (IsBatch && txn.Budget.WriteCount == 0)
        {
            txn.DeleteMissing(Writes[0].Key, txn.ReadRow(Writes[0].Key));
        }
    }

    /// <summary>Hashes the request, to detect a different request that reuses an idempotency key.</summary>
    /// <remarks>The hash is stored in the log and compared after upgrades, so its input must not change.</remarks>
    public ulong ComputeFingerprint()
    {
        var hash = new XxHash3();
        if (Database != 0)
        {
            // The number is negated, so that it cannot be mistaken for the length of the first key.
            hash.Append(BitConverter.GetBytes((long)-Database));
        }

        foreach (var write in Writes)
        {
            ReadOnlySpan<long> header = [write.Key.Length, write.Value?.Length ?? -1, write.TtlMs];
            hash.Append(MemoryMarshal.AsBytes(header));
            hash.Append(write.Key);
            hash.Append(write.Value ?? []);
            hash.Append(Encoding.UTF8.GetBytes($"{write.Precondition}"));
        }

        return hash.GetCurrentHashAsUInt64();
    }

    private static ValueTask<T> ReadBodyAsync<T>(HttpContext context, Func<JsonBodyReader, T> readFields)
    {
        var contentLength = context.Request.ContentLength;
        if (contentLength > ApiLimits.MaxBodyBytes)
        {
            // Lifting the limit lets Kestrel drain the body after responding. Otherwise it would reset the connection,
            // and a client that is still sending would never see the 413.
            context.Features.GetRequiredFeature<IHttpMaxRequestBodySizeFeature>().MaxRequestBodySize = null;
            throw new ApiException(ApiProblem.BodyTooLarge(contentLength));
        }

        return JsonBodyReader.ReadAsync(context, readFields);
    }

    private static byte[] ReadKey(JsonBodyReader body)
    {
        RejectDatabaseField(body);
        if (body.Has(KeyEncoding.KeyParameter) && !body.Has("key"))
        {
            body.AddFieldError("key", "is missing. Send it as text; only a Redis client can write other keys.");
        }

        return body.ReadKey("key");
    }

    // Other unknown fields are ignored, but ignoring this one would overwrite a key of another database.
    private static void RejectDatabaseField(JsonBodyReader body)
    {
        if (body.Has("db"))
        {
            body.AddFieldError("db", "does not belong in the body. Name the database in the URL, as in ?db=1.");
        }
    }

    private static KeyWrite ReadPut(JsonBodyReader body) => new(
        ReadKey(body),
        body.ReadValue("value", "value_base64"),
        body.Has("ttl_seconds") ? body.ReadSecondsAsMilliseconds("ttl_seconds", MaxTtlSeconds) : 0,
        Precondition.Read(body));

    private static KeyWrite ReadBatchItem(JsonBodyReader item, HashSet<ByteString> seenKeys)
    {
        // ReadBoolean returns null for an invalid field. That case is parsed as a delete, which avoids a misleading
        // second error about the missing value.
        var isDelete = item.Has("delete") ? item.ReadBoolean("delete") : false;
        if (isDelete == true && (item.Has("value") || item.Has("value_base64") || item.Has("ttl_seconds")))
        {
            item.AddFieldError("delete", "cannot be combined with 'value', 'value_base64' or 'ttl_seconds'.");
        }

        var write = isDelete == false
            ? ReadPut(item)
            : new KeyWrite(ReadKey(item), Value: null, Precondition: Precondition.Read(item));
        if (!seenKeys.Add(UnsafeByteOperations.UnsafeWrap(write.Key)))
        {
            item.AddFieldError("key", "repeats the key of an earlier write. A batch can write each key only once.");
        }

        return write;
    }
}
