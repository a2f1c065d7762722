using System.IO.Hashing;
using System.Numerics;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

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
        ValidateIds(keyword, producerId, idempotentId);
        return new IdempotencyOption(producerId, idempotentId);
    }

    /// <summary>Checks the lengths of the IDs, which become part of a row key.</summary>
    /// <param name="keyword">The option or command that the error names.</param>
    /// <exception cref="CommandException">An ID is empty or too long.</exception>
    public static void ValidateIds(string keyword, ReadOnlyMemory<byte> producerId, ReadOnlyMemory<byte>? idempotentId)
    {
        CommandException.ThrowIf(producerId.IsEmpty, $"ERR syntax error, {keyword} requires a non-empty producer ID");
        CommandException.ThrowIf(
            idempotentId?.IsEmpty == true, $"ERR syntax error, {keyword} requires a non-empty idempotent ID");
        CommandException.ThrowIfOverLimit(
            "ERR the producer ID or idempotent ID is too long",
            Math.Max(producerId.Length, idempotentId?.Length ?? 0),
            Limits.MaxNameBytes);
    }

    /// <summary>Returns the entry that an earlier attempt added, or else records this one and returns null.</summary>
    /// <param name="entry">The encoded entry.</param>
    /// <param name="id">The ID that the entry gets if it is new.</param>
    public StreamId? FindOrAdd(IdempotentProducers producers, ReadOnlySpan<byte> entry, StreamId id)
    {
        var idempotentId = IdempotentId ?? Hash(entry);
        var originalId = producers.Find(ProducerId, idempotentId);
        if (originalId is null)
        {
            producers.Add(ProducerId, idempotentId, id);
        }

        return originalId;
    }

    // The hash ignores the order of the fields. It equals that of Redis, because DUMP carries it there and back.
    private static byte[] Hash(ReadOnlySpan<byte> entry)
    {
        var hasher = new XxHash128();
        Span<byte> fieldLength = stackalloc byte[sizeof(long)];
        var lowSum = 0UL;
        var highSum = 0UL;
        var xor = UInt128.Zero;
        foreach (var pair in StreamEntry.Parser.ParseFrom(entry).FieldsAndValues.Chunk(2))
        {
            BinaryPrimitives.WriteInt64LittleEndian(fieldLength, pair[0].Length);
            hasher.Reset();
            hasher.Append(pair[0].Span);
            hasher.Append(fieldLength);
            hasher.Append(pair[1].Span);
            var hash = hasher.GetCurrentHashAsUInt128();
            lowSum += (ulong)hash;
            highSum += (ulong)(hash >> 64);
            xor ^= hash;
        }

        var low = lowSum ^ BitOperations.RotateLeft((ulong)(xor >> 64), 1);
        var high = highSum ^ BitOperations.RotateLeft((ulong)xor, 1);
        var bytes = new byte[2 * sizeof(ulong)];
        BinaryPrimitives.WriteUInt128LittleEndian(bytes, new UInt128(high, low));
        return bytes;
    }
}
