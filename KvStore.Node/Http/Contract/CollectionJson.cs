using System.Text.Json.Nodes;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// Renders Redis collections as JSON. A hash becomes an object of fields, a sorted set an object of members and their
/// scores, and a list, set or stream an array. A value that is not valid UTF-8 becomes <c>{"base64":"…"}</c>.
/// </summary>
internal static class CollectionJson
{
    private const long MaxCollectionBytes = Limits.MaxRequestBytes;

    /// <summary>Returns the snake_case name that the HTTP API uses for a data type.</summary>
    public static string GetTypeName(DataType type) => type switch
    {
        DataType.SortedSet => "sorted_set",
        DataType.ChunkedString => "string",
        _ => type.ToString().ToLowerInvariant(),
    };

    /// <summary>Reads a key and, if it holds a collection, renders all of its elements.</summary>
    /// <param name="allowLarge">Whether the value may exceed <see cref="Limits.LargeBytes"/>.</param>
    /// <returns>
    /// The read result, and the elements, which are null for a string or a missing key. Null if the value is large and
    /// that is not allowed.
    /// </returns>
    /// <exception cref="ApiException">422: the collection is too large for one response.</exception>
    public static (ReadResult Result, JsonNode? Elements)? Read(Transaction txn, byte[] key, bool allowLarge)
    {
        var result = txn.Read(key);
        if (result.IsString)
        {
            var isLarge = result.Type == DataType.ChunkedString
                && StoredString.Open(txn, key, result).Length > Limits.LargeBytes;
            return isLarge && !allowLarge
                ? null
                : (result with { Value = txn.GetString(result), Type = DataType.String }, null);
        }

        txn.Budget.RemainingReadBytes = allowLarge ? MaxCollectionBytes : Limits.LargeBytes;
        var elements = result.Value is null ? null : RenderElements(txn, key, result.Type);
        if (txn.Budget.IsTooLarge && allowLarge)
        {
            throw new ApiException(ApiProblem.Unprocessable(
                $"The {GetTypeName(result.Type)} is larger than {MaxCollectionBytes} bytes. "
                + "Read it incrementally with a Redis client."));
        }

        return txn.Budget.IsTooLarge ? null : (result, elements);
    }

    private static JsonNode? RenderElements(Transaction txn, byte[] key, DataType type) => type switch
    {
        DataType.Hash => RenderHash(txn, key),
        DataType.Set => new JsonArray([.. RedisSet.Find(txn, key)!.Enumerate().Select(RenderBytes)]),
        DataType.List => new JsonArray([.. CollectionElements.Enumerate(txn, key).Select(RenderBytes)]),
        DataType.SortedSet => RenderSortedSet(txn, key),
        DataType.Stream => RenderStream(txn, key),
        _ => null,
    };

    private static JsonObject RenderHash(Transaction txn, byte[] key)
    {
        var fields = RedisHash.Find(txn, key)!.Fields();
        return CreateObject(fields.Select(field => (field.Key, RenderBytes(field.Value))));
    }

    private static JsonObject RenderSortedSet(Transaction txn, byte[] key)
    {
        var members = RedisSortedSet.Find(txn, key)!.ScanByRank();
        return CreateObject(members.Select(member => (member.Member, RenderScore(member.Score))));
    }

    private static JsonArray RenderStream(Transaction txn, byte[] key)
    {
        var entries = new List<JsonNode>();
        foreach (var entry in RedisStream.Find(txn, key)!.Entries())
        {
            var fields = entry.Entry!.FieldsAndValues
                .Chunk(2)
                .Select(pair => (pair[0].Memory, RenderBytes(pair[1].Memory)));
            entries.Add(new JsonObject { ["id"] = $"{entry.Id}", ["fields"] = CreateObject(fields) });
        }

        return new JsonArray([.. entries]);
    }

    private static JsonObject CreateObject(IEnumerable<(ReadOnlyMemory<byte> Name, JsonNode Value)> properties)
    {
        var json = new JsonObject();
        foreach (var (name, value) in properties)
        {
            json[Encoding.UTF8.GetString(name.Span)] = value;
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
}
