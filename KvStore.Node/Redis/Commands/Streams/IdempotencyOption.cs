using System.IO.Hashing;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// The <c>IDMP</c> or <c>IDMPAUTO</c> option of <c>XADD</c>, which lets a producer retry without adding a duplicate.
/// </summary>
/// <param name="ProducerId">The producer, whose idempotent IDs are separate from those of other producers.</param>
/// <param name="IdempotentId">The ID that the producer chose, or null to derive it from the entry's content.</param>
internal readonly record struct IdempotencyOption(ReadOnlyMemory<byte> ProducerId, ReadOnlyMemory<byte>? IdempotentId)
{
    /// <summary>Parses <c>IDMP pid iid</c> or <c>IDMPAUTO pid</c> at an argument index.</summary>
    /// <exception cref="CommandException">An ID is missing, empty or too long.</exception>
    public static IdempotencyOption Parse(Arguments request, int index)
    {
        var keyword = request.GetString(index).ToUpperInvariant();
        var isExplicit = keyword == "IDMP";
        CommandException.ThrowIf(index + (isExplicit ? 2 : 1) >= request.Count);
        var producerId = request[index + 1];
        var idempotentId = isExplicit ? request[index + 2] : (ReadOnlyMemory<byte>?)null;
        CommandException.ThrowIf(producerId.IsEmpty, $"ERR syntax error, {keyword} requires a non-empty producer ID");
        CommandException.ThrowIf(
            idempotentId?.IsEmpty == true, $"ERR syntax error, {keyword} requires a non-empty idempotent ID");
        CommandException.ThrowIfOverLimit(
            "ERR the producer ID or idempotent ID is too long",
            Math.Max(producerId.Length, idempotentId?.Length ?? 0),
            Limits.MaxNameBytes);
        return new IdempotencyOption(producerId, idempotentId);
    }

    /// <summary>Returns the explicit ID, or else a hash of the encoded entry that ignores its field order.</summary>
    public ReadOnlyMemory<byte> GetIdempotentId(ReadOnlySpan<byte> entry)
    {
        if (IdempotentId is { } explicitId)
        {
            return explicitId;
        }

        var fieldHashes = StreamEntry.Parser.ParseFrom(entry).FieldsAndValues
            .Chunk(2)
            .Select(pair => XxHash128.Hash([.. XxHash128.Hash(pair[0].Span), .. pair[1].Span]))
            .OrderBy(Convert.ToHexString, StringComparer.Ordinal);
        return XxHash128.Hash([.. fieldHashes.SelectMany(hash => hash)]);
    }
}
