using System.IO.Hashing;
using System.Runtime.InteropServices;
using KvStore.Storage;
using KvStore.Transport;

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

    /// <summary>Parses <c>POST /keys</c>.</summary>
    /// <exception cref="ApiException">The request is invalid.</exception>
    public static async ValueTask<WriteRequest> ReadPutAsync(HttpContext context)
    {
        var errors = new FieldErrors();
        var write = ReadPut(await JsonBody.ReadAsync<PutBody>(context), errors);
        var inHeaders = Precondition.Read(context.Request.Headers);
        if (inHeaders is not null && write.Precondition is { } inBody && $"{inBody}" != $"{inHeaders}")
        {
            errors.Add(
                inBody.IfMatch is null ? "if_none_match" : "if_match",
                "differs from the conditional headers. Send all conditions as headers, or all in the body.");
        }

        errors.ThrowIfAny();
        return new WriteRequest(IsBatch: false, [write with { Precondition = inHeaders ?? write.Precondition }]);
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
        var items = (await JsonBody.ReadAsync<BatchBody>(context)).Writes;
        var errors = new FieldErrors();
        if (errors.Require("writes", items) && items.Count is 0 or > MaxBatchSize)
        {
            errors.Add("writes", $"must have 1 to {MaxBatchSize} items, but has {items.Count}.");
        }

        var seenKeys = new HashSet<ByteString>(KeyComparer.Instance);
        var writes = errors.ConvertItems("writes", items ?? [], item => ReadBatchItem(item, seenKeys, errors));
        return new WriteRequest(IsBatch: true, writes);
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

    private static byte[] ReadKey(Utf8Text? text, FieldErrors errors)
    {
        errors.Require("key", text);
        var key = text?.Bytes ?? [];
        if (key.Length is 0 or > Limits.MaxTextKeyBytes)
        {
            errors.Add("key", $"must be 1 to {Limits.MaxTextKeyBytes} bytes of UTF-8, but is {key.Length} bytes.");
        }
        else if (key.Contains((byte)0))
        {
            errors.Add("key", "must not contain U+0000.");
        }

        return key;
    }

    private static KeyWrite ReadPut(PutBody body, FieldErrors errors)
    {
        if (body.TtlSeconds is not (null or (> 0 and <= MaxTtlSeconds)))
        {
            errors.Add("ttl_seconds", $"must be greater than 0 and at most {MaxTtlSeconds}, but is {body.TtlSeconds}.");
        }

        return new KeyWrite(
            ReadKey(body.Key, errors),
            errors.RequireBytes("value", body.Value, body.ValueBase64),
            TtlMs: (long)Math.Ceiling((body.TtlSeconds ?? 0) * 1000),
            Precondition.Read(body.IfMatch, body.IfNoneMatch, errors));
    }

    private static KeyWrite ReadBatchItem(BatchWrite item, HashSet<ByteString> seenKeys, FieldErrors errors)
    {
        if (item is { Delete: true } and not { Value: null, ValueBase64: null, TtlSeconds: null })
        {
            errors.Add("delete", "cannot be combined with 'value', 'value_base64' or 'ttl_seconds'.");
        }

        var write = item.Delete == true
            ? new KeyWrite(
                ReadKey(item.Key, errors), Value: null, 0, Precondition.Read(item.IfMatch, item.IfNoneMatch, errors))
            : ReadPut(item, errors);
        if (!seenKeys.Add(UnsafeByteOperations.UnsafeWrap(write.Key)))
        {
            errors.Add("key", "repeats the key of an earlier write. A batch can write each key only once.");
        }

        return write;
    }
}
