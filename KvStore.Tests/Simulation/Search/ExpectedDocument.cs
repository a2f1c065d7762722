using System.Buffers;
using System.Text.Json;
using KvStore.Search;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>A hash or a JSON object of an <see cref="ExpectedState"/>, with all that is stored of it.</summary>
/// <param name="Key">The key as clients name it, without its database.</param>
/// <param name="Json">The whole text of a JSON object; null for a hash.</param>
/// <param name="Fields">The fields or members. The value of a member that is no string is its JSON text.</param>
internal sealed record ExpectedDocument(
    string Key, long ExpiresAtMs, byte[]? Json, Dictionary<string, (string Value, long ExpiresAtMs)> Fields)
{
    /// <summary>Returns the documents that an index covers, whether or not they have expired.</summary>
    public static IEnumerable<ExpectedDocument> FindAll(ExpectedState state, StoredIndex index) =>
        state.StoredKeys.Select(key => Find(state, index, key.Key)).OfType<ExpectedDocument>();

    /// <summary>Returns the document under a stored key, or null if it has none that the index covers.</summary>
    public static ExpectedDocument? Find(ExpectedState state, StoredIndex index, string storedKey)
    {
        if (state.Keys.GetValueOrDefault(storedKey) is not { Value: { } value } write
            || write.Type != index.Type
            || FindCoveredKey(index, storedKey) is not { } key)
        {
            return null;
        }

        var metadata = CollectionMetadata.Parser.ParseFrom(value.Span);
        var rows = state.GetElements(metadata.Id.Span)
            .Select(row => new Row(Convert.FromHexString(row.Key), Convert.FromHexString(row.Value)));
        if (write.Type == DataType.Hash)
        {
            return new(key, write.ExpiresAtMs, Json: null, rows.ToDictionary(
                row => KeyName.ToText(row.Key.Span),
                row => (
                    KeyName.ToText(RedisHash.Decode(row, metadata, out _).Value.Span),
                    state.GetElementExpiry(metadata.Id.Span, row.Key.Span))));
        }

        var parts = rows.ToDictionary(row => JsonParts.GetNumber(row.Key.Span), row => row.Value);
        var text = new ArrayBufferWriter<byte>();
        JsonParts.Expand(metadata.JsonRoot.Span, number => parts[number], text);
        var members = JsonElement.Parse(text.WrittenSpan).EnumerateObject();
        return new(key, write.ExpiresAtMs, text.WrittenSpan.ToArray(), members.ToDictionary(
            member => member.Name, member => ($"{member.Value}", 0L)));
    }

    /// <summary>Returns the client's name for a stored key, or null unless it has a prefix of the index.</summary>
    public static string? FindCoveredKey(StoredIndex index, string storedKey)
    {
        var bytes = KeyName.ToBytes(storedKey);
        var key = StoredKey.Decode(bytes);
        var isCovered = StoredKey.GetNamespace(bytes) == index.Namespace
            && index.Prefixes.Any(prefix => key.Span.StartsWith(prefix.Span));
        return isCovered ? KeyName.ToText(key.Span) : null;
    }

    /// <summary>Returns the fields that clients see at a time, or null if the key has expired by then.</summary>
    public Dictionary<string, string>? GetLiveFields(long nowMs)
    {
        var live = Fields
            .Where(field => IsLive(field.Value.ExpiresAtMs))
            .ToDictionary(field => field.Key, field => field.Value.Value);
        return IsLive(ExpiresAtMs) && (Json is not null || live.Count > 0) ? live : null;

        bool IsLive(long expiresAtMs) => expiresAtMs == 0 || expiresAtMs > nowMs;
    }

    /// <summary>Derives the rows that the document would get if it were new, in hexadecimal.</summary>
    /// <param name="emptyStore">A store without keys or indexes, to which nothing is logged.</param>
    public List<(IndexTree Tree, string Name, string Value)> DeriveRows(StoredIndex index, KeySource emptyStore)
    {
        var key = KeyName.ToBytes(Key);
        var txn = new Transaction(emptyStore);
        txn.Begin(nowMs: 1);
        WriteTo(txn, key);
        var document = Document.OpenStored(txn, key, index.Type)!;
        var groups = new DocumentRows(index, document, previous: [], new Meter(txn)).Derive();
        var suffix = Convert.ToHexString(key);
        return
        [
            (IndexTree.Documents, suffix, Convert.ToHexString(RowGroup.Encode(groups).Span)),
            .. from @group in groups
               from row in @group.Rows!
               select (@group.Tree, Convert.ToHexString(row.Key.Span) + suffix, Convert.ToHexString(row.Value.Span)),
        ];
    }

    private void WriteTo(Transaction txn, byte[] key)
    {
        if (Json is not null)
        {
            RedisJson.Create(txn, key, JsonText.Parse(Json)).Save(eventName: null);
        }
        else
        {
            var hash = RedisHash.FindOrCreate(txn, key);
            foreach (var (name, (value, expiresAtMs)) in Fields)
            {
                hash.Put(KeyName.ToBytes(name), KeyName.ToBytes(value), expiresAtMs);
            }
        }

        txn.SaveCollections();
        if (ExpiresAtMs > 0)
        {
            txn.SetExpiry(key, txn.Read(key), ExpiresAtMs);
        }
    }
}
