using System.IO.Hashing;
using System.Runtime.InteropServices;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Node.Http;

/// <summary>What a client wants done with a key.</summary>
/// <param name="Value">Null for a delete.</param>
/// <param name="TtlMs">How long the value lives, in milliseconds; 0 for ever.</param>
internal readonly record struct KeyWrite(byte[] Key, byte[]? Value, long TtlMs = 0, Precondition? Precondition = null);

/// <summary>What a client wants written: one key, or by <c>POST /batch</c> several, all at once or none.</summary>
internal sealed record WriteRequest(bool IsBatch, KeyWrite[] Writes)
{
    /// <summary>The longest body: 1 MiB of value, every byte escaped as \u00XX, and its key.</summary>
    public const long MaxBodyBytes = 8 << 20;

    private const int BatchMax = 1_000;
    private const long LifetimeSecondsMax = 1_000_000_000; // 31 years.

    /// <summary>The condition that did not hold, as the client is told; null when all did.</summary>
    public ApiProblem? PreconditionFailure { get; private set; }

    /// <summary>What a client is told whose body is too large.</summary>
    /// <param name="length">Its length in bytes; null when it was not said.</param>
    public static ApiProblem TooLarge(long? length)
    {
        var detail =
            $"The request body {(length is null ? "is too large" : $"has {length} bytes")}: it may have {MaxBodyBytes}, "
                + $"a value in it {Limits.MaxValueBytes} (1 MiB), and a key {Limits.MaxKeyBytes}.";
        var errors = new Dictionary<string, string[]> { ["body"] = [detail] };
        return new ApiProblem(StatusCodes.Status413PayloadTooLarge, detail) { Errors = errors };
    }

    /// <summary>Reads <c>POST /keys</c>.</summary>
    /// <exception cref="ApiException">It is no write.</exception>
    public static async ValueTask<WriteRequest> ReadPutAsync(HttpContext context)
    {
        var write = await ReadBodyAsync(context, ReadPut);
        return new WriteRequest(
            IsBatch: false,
            [write with { Precondition = Precondition.Read(context.Request.Headers) ?? write.Precondition }]);
    }

    /// <summary>Reads <c>DELETE /keys/{key}</c>.</summary>
    /// <inheritdoc cref="ReadPutAsync"/>
    public static ValueTask<WriteRequest> ReadDeleteAsync(HttpContext context) =>
        context.GetKey() is { Length: > 0 and <= Limits.MaxKeyBytes } key
            ? new(new WriteRequest(
                IsBatch: false, [new KeyWrite(key, null, Precondition: Precondition.Read(context.Request.Headers))]))
            : throw new ApiException(ReadEndpoints.KeyNotFound);

    /// <summary>Reads <c>POST /batch</c>.</summary>
    /// <inheritdoc cref="ReadPutAsync"/>
    public static async ValueTask<WriteRequest> ReadBatchAsync(HttpContext context)
    {
        ApiException.ThrowIf(
            Precondition.Read(context.Request.Headers) is not null,
            ApiProblem.Unprocessable(
                "A batch has a condition for each key: give 'if_match' and 'if_none_match' in its writes."));
        var keys = new HashSet<ByteString>(KeyComparer.Instance);
        var writes = await ReadBodyAsync(
            context, fields => fields.ReadObjectArray("writes", BatchMax, part => ReadPart(part, keys)));
        return new WriteRequest(IsBatch: true, [.. writes]);
    }

    /// <summary>Makes the changes, if all conditions hold; on the leader's loop.</summary>
    public void Execute(Transaction transaction)
    {
        PreconditionFailure = null; // Of an earlier decision.
        foreach (var (key, value, _, condition) in Writes)
        {
            if (condition is not null && transaction.Read(key) is var found && !condition.IsSatisfiedBy(found))
            {
                // A call that would come to nothing without its condition has none (RFC 9110, section 13.2.1).
                PreconditionFailure = found.Value is null && value is null && !IsBatch ? null
                    : Precondition.CreateFailure(key, found) with { Outcome = WriteEndpoints.RejectedOutcome };
                return;
            }
        }

        foreach (var (key, value, lifetimeMs, _) in Writes)
        {
            if (value is null)
            {
                transaction.Delete(key);
            }
            else
            {
                transaction.Put(key, value, lifetimeMs == 0 ? 0 : transaction.NowMs + lifetimeMs);
            }
        }

        if (IsBatch && transaction.Writes.Count == 0)
        {
            transaction.DeleteRow(Writes[0].Key); // Its answer names a place in the log, as every other does.
        }
    }

    /// <summary>Tells it from another one under the same idempotency key.</summary>
    public ulong ComputeFingerprint()
    {
        var hash = new XxHash3();
        foreach (var (key, value, lifetimeMs, condition) in Writes)
        {
            hash.Append(MemoryMarshal.AsBytes([key.Length, value?.Length ?? -1, lifetimeMs]));
            hash.Append(key);
            hash.Append(value ?? []);
            hash.Append(Encoding.UTF8.GetBytes($"{condition}"));
        }

        return hash.GetCurrentHashAsUInt64();
    }

    private static ValueTask<T> ReadBodyAsync<T>(HttpContext context, Func<JsonBodyReader, T> read)
    {
        if (context.Request.ContentLength is { } length && length > MaxBodyBytes)
        {
            // The server throws the body away after the answer. Else it would break the connection, and a client that
            // is still sending not see the answer.
            context.Features.GetRequiredFeature<IHttpMaxRequestBodySizeFeature>().MaxRequestBodySize = null;
            throw new ApiException(TooLarge(length));
        }

        return JsonBodyReader.ReadAsync(context, read);
    }

    private static KeyWrite ReadPut(JsonBodyReader fields) => new(
        fields.ReadKey("key"),
        fields.ReadValue("value", "value_base64"),
        fields.Has("ttl_seconds") ? fields.ReadSecondsAsMilliseconds("ttl_seconds", LifetimeSecondsMax) : 0,
        Precondition.Read(fields));

    private static KeyWrite ReadPart(JsonBodyReader fields, HashSet<ByteString> keys)
    {
        var isDelete = fields.Has("delete") ? fields.ReadBoolean("delete") : false;
        if (isDelete == true && (fields.Has("value") || fields.Has("value_base64") || fields.Has("ttl_seconds")))
        {
            fields.AddFieldError("delete", "is true: a deleted key has no value and no 'ttl_seconds'.");
        }

        var write = isDelete == false
            ? ReadPut(fields)
            : new KeyWrite(fields.ReadKey("key"), null, Precondition: Precondition.Read(fields));
        if (!keys.Add(UnsafeByteOperations.UnsafeWrap(write.Key)))
        {
            fields.AddFieldError("key", "is that of an earlier write: a batch has one for each key.");
        }

        return write;
    }
}
