using System.Text.Json.Nodes;
using System.Text.Unicode;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// Renders Redis collections as JSON. A hash becomes an object of fields, a sorted set an object of members and their
/// scores, and a list, set or stream an array. A value that is not valid UTF-8 becomes <c>{"base64":"…"}</c>.
/// </summary>
internal sealed class CollectionJson(HttpMemory memory)
{
    private const long MaxCollectionBytes = Limits.MaxRequestBytes;
    private const int ElementOverheadBytes = 128; // A node, its strings' headers, and its slot in the parent.
    private const int ChargeStepBytes = 16 << 10;

    // A name cannot be written in segments, so a long one needs room to be escaped in one piece.
    private const int LongNameBytes = 64 << 10;
    private const int LongNameCopies = 32;

    private long _neededBytes;
    private long _heldBytes;
    private bool _hasRoom = true;

    /// <summary>Reads a key and, if it holds a collection, renders all of its elements.</summary>
    /// <param name="memory">Is charged for the value.</param>
    /// <exception cref="ApiException">
    /// 422: the collection is too large for one response, or has names that a JSON object cannot hold.
    /// </exception>
    public static RenderedKey Read(Transaction txn, byte[] key, HttpMemory memory)
    {
        var result = txn.Use(key);
        if (result.IsString)
        {
            var length = result.Kind.GetLength(txn, key, result);
            return memory.TryHoldResponse(length)
                ? new(result with { Value = txn.GetString(result), Type = result.Kind.Code }, Elements: null, length)
                : new(Result: null, Elements: null, length);
        }

        txn.Budget.RemainingReadBytes = MaxCollectionBytes;
        if (result.Kind is JsonKind)
        {
            var length = result.Kind.GetLength(txn, key, result);
            return memory.TryHoldResponse(length)
                ? new(result, Elements: null, length) { Document = RedisJson.Find(txn, key)!.Read() }
                : new(Result: null, Elements: null, length);
        }

        var json = new CollectionJson(memory);
        var elements = result.Value is null ? null : json.RenderElements(txn, key, result.Kind);
        if (txn.Budget.IsTooLarge)
        {
            throw new ApiException(ApiProblem.Unprocessable(
                $"The {result.Kind.ApiName} is larger than {MaxCollectionBytes} bytes, "
                + $"counting {ExecutionBudget.ElementOverheadBytes} for each element. "
                + "Read it incrementally with a Redis client."));
        }

        return json._hasRoom
            ? new(result, elements, json._neededBytes)
            : new(Result: null, Elements: null, json._neededBytes);
    }

    // Text becomes UTF-16, and other bytes become base64 in UTF-16.
    private static long MeasureValue(ReadOnlyMemory<byte> value) =>
        ElementOverheadBytes + ((Utf8.IsValid(value.Span) ? 2L : 3L) * value.Length);

    private static long MeasureName(ReadOnlyMemory<byte> name) =>
        (long)(name.Length > LongNameBytes ? LongNameCopies : 2) * name.Length;

    private static JsonObject CreateObject(IEnumerable<(ReadOnlyMemory<byte> Name, JsonNode Value)> properties)
    {
        var json = new JsonObject();
        foreach (var (name, value) in properties)
        {
            if (!Utf8.IsValid(name.Span) || !json.TryAdd(Encoding.UTF8.GetString(name.Span), value))
            {
                throw new ApiException(ApiProblem.Unprocessable(
                    "The value has a field or member whose name is not UTF-8 or is repeated, "
                    + "which a JSON object cannot hold. Read it with a Redis client."));
            }
        }

        return json;
    }

    // JSON numbers cannot be infinite, so infinite scores become the strings "inf" and "-inf".
    private static JsonNode RenderScore(double score) => double.IsFinite(score) ? score : Score.Format(score);

    private static JsonNode RenderBytes(ReadOnlyMemory<byte> bytes)
    {
        var (text, base64) = ApiJson.ToTextOrBase64(bytes.Span);
        return text is not null ? text : new JsonObject { ["base64"] = base64 };
    }

    private JsonNode? RenderElements(Transaction txn, byte[] key, ValueKind kind) => kind switch
    {
        HashKind => RenderFields(RedisHash.Find(txn, key)!.Fields().Select(field => (field.Key, field.Value))),
        SetKind => RenderValues(RedisSet.Find(txn, key)!.Enumerate()),
        ListKind => RenderValues(CollectionElements.Enumerate(txn, key)),
        SortedSetKind => RenderSortedSet(txn, key),
        StreamKind => RenderStream(txn, key),
        StringKind or JsonKind => null,
    };

    private JsonArray RenderValues(IEnumerable<ReadOnlyMemory<byte>> values) =>
        new([.. values.Where(value => TryCharge(MeasureValue(value))).Select(RenderBytes)]);

    private JsonObject RenderFields(IEnumerable<(ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte> Value)> fields) =>
        CreateObject(fields
            .Where(field => TryCharge(MeasureName(field.Name) + MeasureValue(field.Value)))
            .Select(field => (field.Name, RenderBytes(field.Value))));

    private JsonObject RenderSortedSet(Transaction txn, byte[] key) =>
        CreateObject(RedisSortedSet.Find(txn, key)!.ScanByRank()
            .Where(member => TryCharge(MeasureName(member.Member) + ElementOverheadBytes))
            .Select(member => (member.Member, RenderScore(member.Score))));

    private JsonArray RenderStream(Transaction txn, byte[] key)
    {
        var entries = new List<JsonNode>();
        foreach (var entry in RedisStream.Find(txn, key)!.Entries())
        {
            var fields =
                RenderFields(entry.Entry!.FieldsAndValues.Chunk(2).Select(pair => (pair[0].Memory, pair[1].Memory)));
            if (TryCharge(4 * ElementOverheadBytes))
            {
                entries.Add(new JsonObject { ["id"] = $"{entry.Id}", ["fields"] = fields });
            }
        }

        return new JsonArray([.. entries]);
    }

    // Once there is no room, the remaining elements are only measured.
    private bool TryCharge(long bytes)
    {
        _neededBytes += bytes;
        if (_hasRoom && _neededBytes - _heldBytes > ChargeStepBytes)
        {
            _hasRoom = memory.TryHoldResponse(_neededBytes);
            _heldBytes = _neededBytes;
        }

        return _hasRoom;
    }

    /// <summary>A key's value, as far as there was room for it.</summary>
    /// <param name="Result">Null if the request must reserve <paramref name="Bytes"/>, and read again.</param>
    /// <param name="Elements">Null unless the key holds a collection.</param>
    /// <param name="Bytes">The memory that the value takes.</param>
    public readonly record struct RenderedKey(ReadResult? Result, JsonNode? Elements, long Bytes)
    {
        /// <summary>The text of a JSON document; otherwise empty.</summary>
        public ReadOnlyMemory<byte> Document { get; init; }
    }
}
