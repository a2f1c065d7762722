using System.Text.Json.Nodes;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Http;

/// <summary>Collections as JSON.</summary>
internal static class CollectionJson
{
    private const long BytesMax = 64 << 20;

    /// <summary>What a kind of value is called, as in snake case everywhere.</summary>
    public static string GetTypeName(DataType kind) =>
        kind == DataType.SortedSet ? "sorted_set" : kind.ToString().ToLowerInvariant();

    /// <summary>Reads what a key holds, with all its elements.</summary>
    /// <returns>Null for a string, and for nothing.</returns>
    /// <exception cref="ApiException">It is too much for one answer.</exception>
    public static (ReadResult Found, JsonNode? Value) Read(Transaction keys, byte[] key)
    {
        keys.RemainingReadBytes = BytesMax;
        var found = keys.Read(key);
        var value = found.Value is null ? null : Of(keys, key, found.Type);
        ApiException.ThrowIf(keys.IsTooLarge, ApiProblem.Unprocessable(
            $"The {GetTypeName(found.Type)} has more than {BytesMax} bytes: read it in parts, with a Redis client."));
        return (found, value);
    }

    private static JsonNode? Of(Transaction keys, byte[] key, DataType kind) => kind switch
    {
        DataType.Hash => ObjectOf(
            StoredCollection.Find(keys, key, kind)!.Elements().Select(field => (field.Element, TextOf(field.Value)))),
        DataType.List or DataType.Set => new JsonArray([.. CollectionElements.Enumerate(keys, key).Select(TextOf)]),
        DataType.SortedSet => ObjectOf(
            RedisSortedSet.Find(keys, key)!
                .Range(RedisSortedSet.All)
                .Select(member => (member.Member, NumberOf(member.Score)))),
        DataType.Stream => new JsonArray([.. RedisStream.Find(keys, key)!.Entries().Select(entry => new JsonObject
        {
            ["id"] = $"{entry.Id}",
            ["fields"] = ObjectOf(
                entry.Entry!.FieldsAndValues.Chunk(2).Select(field => (field[0].Memory, TextOf(field[1].Memory)))),
        })]),
        _ => null,
    };

    private static JsonObject ObjectOf(IEnumerable<(ReadOnlyMemory<byte> Name, JsonNode Value)> members)
    {
        var json = new JsonObject();
        foreach (var (name, value) in members)
        {
            json[Encoding.UTF8.GetString(name.Span)] = value;
        }

        return json;
    }

    // JSON has no infinities.
    private static JsonNode NumberOf(double score) => double.IsFinite(score) ? score : Score.Format(score);

    private static JsonNode TextOf(ReadOnlyMemory<byte> bytes) =>
        ApiJson.ToTextOrBase64(bytes.Span) is { Text: { } text }
            ? text
            : new JsonObject { ["base64"] = Convert.ToBase64String(bytes.Span) };
}
