using System.Collections.Immutable;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Trees;
using KvStore.Storage.Types;
using Elements = System.Collections.Immutable.ImmutableSortedDictionary<string, string>;

namespace KvStore.Tests.Storage;

/// <summary>What a key holds in a <see cref="StoreModel"/>: either a string or elements.</summary>
internal sealed record ModelValue(string? Text, Elements? Elements, long ExpiresAtMs)
{
    public bool IsLive(long nowMs) => ExpiresAtMs == 0 || ExpiresAtMs > nowMs;
}

/// <summary>A naive model of a keyspace, which knows nothing of rows, IDs or caches. It is immutable.</summary>
internal sealed record StoreModel(ImmutableSortedDictionary<string, ModelValue> Keys)
{
    private const int ElementCount = 300;

    public static StoreModel Empty { get; } =
        new(ImmutableSortedDictionary.Create<string, ModelValue>(StringComparer.Ordinal));

    /// <summary>The keys that <see cref="ExecuteRandom"/> uses. Collections start under the first three.</summary>
    public static string[] AllKeys { get; } = [.. Enumerable.Range(0, 12).Select(i => $"k{i}")];

    /// <summary>Asserts what a transaction reads under a key, including a random range of its elements.</summary>
    /// <param name="read">The key's row, which the transaction may have read long ago.</param>
    public static void AssertValue(Transaction txn, ReadResult read, ModelValue? expected, Random random)
    {
        Assert.Equal(expected is null, read.Value is null);
        Assert.Equal(expected?.ExpiresAtMs, read.Value is null ? null : read.ExpiresAtMs);
        if (expected?.Elements is not { } elements)
        {
            Assert.Equal(expected?.Text, read.Value is { } value ? ToText(value) : null);
            return;
        }

        var collection = StoredCollection.Open(txn, key: default, read);
        var name = PickElement(random);
        var tail = elements.Where(element => string.CompareOrdinal(element.Key, name) >= 0).ToList();
        var range = new KeyRange(ToBytes(name));
        Assert.Equal(elements.Count, collection.Count);
        switch (random.Next(3))
        {
            case 0:
                var found = collection.Rows.Find(ToBytes(name));
                Assert.Equal(elements.GetValueOrDefault(name), found is { } row ? ToText(row.Value) : null);
                break;
            case 1:
                Assert.Equal(tail.Count, collection.Rows.Count(range));
                break;
            default:
                var isReverse = random.Next(2) == 0;
                var skip = random.Next(2) * random.Next(tail.Count + 2);
                var limit = random.Next(ElementCount);
                var ordered = isReverse ? Enumerable.Reverse(tail) : tail;
                Assert.Equal(
                    ordered.Skip(skip).Take(limit).Select(element => $"{element.Key}={element.Value}"),
                    collection.Rows.Scan(range, isReverse, skip, limit)
                        .Select(element => $"{ToText(element.Key)}={ToText(element.Value)}"));
                break;
        }
    }

    public static byte[] ToBytes(string text) => Encoding.UTF8.GetBytes(text);

    public static string ToText(ReadOnlyMemory<byte> bytes) => Encoding.UTF8.GetString(bytes.Span);

    /// <summary>Returns what a key holds, or null if it is missing or has expired.</summary>
    public ModelValue? Find(string key, long nowMs) =>
        Keys.TryGetValue(key, out var value) && value.IsLive(nowMs) ? value : null;

    /// <summary>Returns the model with a key set, or deleted if the value is null.</summary>
    public StoreModel With(string key, ModelValue? value) =>
        new(value is null ? Keys.Remove(key) : Keys.SetItem(key, value));

    /// <summary>Asserts what a transaction reads under a key.</summary>
    public void AssertKey(Transaction txn, string key, Random random) =>
        AssertValue(txn, txn.Read(ToBytes(key)), Find(key, txn.NowMs), random);

    /// <summary>Asserts the keys that a transaction scans and counts.</summary>
    public void AssertKeyspace(Transaction txn)
    {
        var live = Keys.Where(key => key.Value.IsLive(txn.NowMs)).ToList();
        var counts = txn.Keyspace.Count();
        Assert.Equal(
            live.Select(key => $"{key.Key} {(key.Value.Text is null ? "Set" : "String")} {key.Value.ExpiresAtMs}"),
            txn.Keyspace.Scan(KeyRange.All)
                .Select(key => $"{ToText(key.Key)} {key.Summary.Type} {key.Summary.ExpiresAtMs}"));
        Assert.Equal(live.Count, counts.Keys);
        Assert.Equal(live.Count(key => key.Value.ExpiresAtMs > 0), counts.KeysWithExpiry);
        Assert.Equal(Keys.Count, txn.Keyspace.RowCount);
    }

    /// <summary>Executes a random command in a transaction, and returns the model after the same command.</summary>
    public StoreModel ExecuteRandom(Transaction txn, Random random)
    {
        var key = AllKeys[random.Next(AllKeys.Length)];
        var current = Find(key, txn.NowMs);
        var expiresAtMs = random.Next(3) == 0 ? txn.NowMs + random.Next(1, 200) : 0;
        switch (random.Next(200))
        {
            case 0:
                txn.DeleteAll();
                return Empty;
            case < 30 when current?.Elements is null || random.Next(5) == 0:
                var text = new string('v', random.Next(300)) + random.Next();
                txn.Put(ToBytes(key), ToBytes(text), expiresAtMs);
                return With(key, new ModelValue(text, null, expiresAtMs));
            case < 45 when current is not null:
                txn.Delete(ToBytes(key));
                return With(key, null);
            case < 70 when current is not null:
                txn.SetExpiry(ToBytes(key), txn.Read(ToBytes(key)), expiresAtMs);
                return With(key, current with { ExpiresAtMs = expiresAtMs });
            case < 90 when current is not null && AllKeys[random.Next(AllKeys.Length)] is var target && target != key:
                txn.PutExisting(ToBytes(target), txn.Read(ToBytes(key)));
                txn.DeleteRow(ToBytes(key));
                return With(key, null).With(target, current);
            default:
                return ChangeElements(txn, current?.Elements is null ? AllKeys[random.Next(3)] : key, random);
        }
    }

    private static string PickElement(Random random) => $"e{random.Next(ElementCount):d3}";

    private StoreModel ChangeElements(Transaction txn, string key, Random random)
    {
        var current = Find(key, txn.NowMs) is { Elements: not null } found ? found : null;
        var elements = current?.Elements ?? ImmutableSortedDictionary.Create<string, string>(StringComparer.Ordinal);
        var collection = current is null
            ? StoredCollection.Create(txn, ToBytes(key), DataType.Set)
            : StoredCollection.Find(txn, ToBytes(key), DataType.Set)!;
        for (var i = random.Next(random.Next(4) == 0 ? 150 : 3); i >= 0; i--)
        {
            var name = PickElement(random);
            if (elements.ContainsKey(name) && random.Next(2) == 0)
            {
                elements = elements.Remove(name);
                collection.RemoveRow(ToBytes(name));
            }
            else
            {
                elements = elements.SetItem(name, new string('v', random.Next(150)) + random.Next());
                collection.PutRow(ToBytes(name), ToBytes(elements[name]));
            }
        }

        collection.Metadata.Count = elements.Count;
        txn.FlushCollections();
        return With(key, elements.IsEmpty ? null : new ModelValue(null, elements, current?.ExpiresAtMs ?? 0));
    }
}
