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
    public static string NameOf(ValueKind kind) => kind == ValueKind.SortedSet ? "sorted_set" : kind.ToString().ToLowerInvariant();

    /// <summary>Reads what a key holds, with all its elements.</summary>
    /// <returns>Null for a string, and for nothing.</returns>
    /// <exception cref="ApiException">It is too much for one answer.</exception>
    public static (ReadResult Found, JsonNode? Value) Read(Transaction keys, byte[] key)
    {
        keys.ReadableBytes = BytesMax;
        var found = keys.Read(key);
        var value = found.Value is null ? null : Of(keys, key, found.Kind);
        ApiException.ThrowIf(keys.IsTooLarge, ApiProblem.Unprocessable(
            $"The {NameOf(found.Kind)} has more than {BytesMax} bytes: read it in parts, with a Redis client."));
        return (found, value);
    }

    private static JsonNode? Of(Transaction keys, byte[] key, ValueKind kind) => kind switch
    {
        ValueKind.Hash => ObjectOf(Collection.Find(keys, key, kind)!.Elements().Select(field => (field.Element, TextOf(field.Value)))),
        ValueKind.List or ValueKind.Set => new JsonArray([.. Elements.Of(keys, key).Select(TextOf)]),
        ValueKind.SortedSet => ObjectOf(
            SortedSet.Find(keys, key)!.Find(SortedSet.All).Select(member => (member.Member, NumberOf(member.Score)))),
        ValueKind.Stream => new JsonArray([.. EntryStream.Find(keys, key)!.Entries().Select(entry => new JsonObject
        {
            ["id"] = $"{entry.Id}",
            ["fields"] = ObjectOf(entry.Entry!.Parts.Chunk(2).Select(field => (field[0].Memory, TextOf(field[1].Memory)))),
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
        ApiJson.TextOf(bytes.Span) is { Text: { } text } ? text : new JsonObject { ["base64"] = Convert.ToBase64String(bytes.Span) };
}
