using System.Collections.Immutable;
using KvStore.Storage;
using KvStore.Tests.Simulation;
using Elements = System.Collections.Immutable.ImmutableSortedDictionary<string, string>;

namespace KvStore.Tests.Storage;

/// <summary>What a key holds in a <see cref="StoreModel"/>: either a string or elements.</summary>
internal sealed record ModelValue(string? Text, Elements? Elements, long ExpiresAtMs)
{
    public bool IsLive(long nowMs) => ExpiresAtMs == 0 || ExpiresAtMs > nowMs;
}

/// <summary>A naive model of the databases, which knows nothing of rows, IDs or caches. It is immutable.</summary>
/// <param name="Keys">The values by stored key. The methods take a <see cref="KeyName"/> instead.</param>
/// <param name="Namespaces">The namespace of each database.</param>
/// <param name="NextNamespace">The namespace that the next flushed database gets.</param>
internal sealed record StoreModel(
    ImmutableSortedDictionary<string, ModelValue> Keys, ImmutableArray<int> Namespaces, int NextNamespace)
{
    private const int ElementCount = 300;

    // Collections start under the first three keys.
    private static readonly string[] AllKeys =
    [
        .. from key in (string[])["k0", "k1", .. KeyName.BinaryKeys]
           from database in Enumerable.Range(0, KeyName.DatabaseCount)
           select KeyName.Create(database, key),
    ];

    public static StoreModel Empty { get; } = new(
        ImmutableSortedDictionary.Create<string, ModelValue>(StringComparer.Ordinal),
        [.. Enumerable.Range(0, KeyName.DatabaseCount)],
        DatabaseCatalog.DatabaseCount);

    /// <summary>Picks a key.</summary>
    /// <param name="among">Restricts the choice to the first few keys.</param>
    public static string PickKey(Random random, int among = int.MaxValue)
    {
        return AllKeys[random.Next(Math.Min(among, AllKeys.Length))];
    }

    public static int GetNamespace(string storedKey) => StoredKey.GetNamespace(KeyName.ToBytes(storedKey));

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
        Keys.TryGetValue(ToStoredKey(key), out var value) && value.IsLive(nowMs) ? value : null;

    /// <summary>Returns the model with a stored key set, or deleted if the value is null.</summary>
    public StoreModel WithStored(string storedKey, ModelValue? value) =>
        this with { Keys = value is null ? Keys.Remove(storedKey) : Keys.SetItem(storedKey, value) };

    public StoreModel WithoutKeys() => this with { Keys = Empty.Keys };

    /// <summary>Asserts what a transaction reads under a key.</summary>
    public void AssertKey(Transaction txn, string key, Random random) =>
        AssertValue(txn, txn.Read(KeyName.Select(txn, key)), Find(key, txn.NowMs), random);

    /// <summary>Asserts the keys that a transaction scans and counts in each database.</summary>
    public void AssertKeyspace(Transaction txn)
    {
        for (var database = 0; database < Namespaces.Length; database++)
        {
            txn.Select(database);
            var counts = txn.Keyspace.Count();
            var live = GetLiveKeys(database, txn.NowMs);
            Assert.Equal(
                live.Select(key => $"{key.Key} {(key.Value.Text is null ? "Set" : "String")} {key.Value.ExpiresAtMs}"),
                txn.Keyspace.Scan(txn.Keyspace.GetRange())
                    .Select(key => $"{KeyName.ToText(key.Key.Span)} {key.Summary.Type} {key.Summary.ExpiresAtMs}"));
            Assert.Equal(live.Count, counts.Keys);
            Assert.Equal(live.Count(key => key.Value.ExpiresAtMs > 0), counts.KeysWithExpiry);
            Assert.Equal(Keys.Keys.Count(key => GetNamespace(key) == Namespaces[database]), txn.Keyspace.RowCount);
        }

        Assert.Equal(Keys.Keys.Select(GetNamespace).Distinct().Order(), txn.Keyspace.Namespaces.Order());
    }

    /// <summary>Asserts the keys that a view has in each database.</summary>
    public void AssertView(StateView view)
    {
        for (var database = 0; database < Namespaces.Length; database++)
        {
            Assert.Equal(
                GetLiveKeys(database, view.NowMs).Select(key => key.Key),
                view.Rows(database).Select(row => KeyName.ToText(row.Key.Span)));
        }
    }

    /// <summary>Executes a random command in a transaction, and returns the model after the same command.</summary>
    public StoreModel ExecuteRandom(Transaction txn, Random random)
    {
        var name = PickKey(random);
        var key = KeyName.Select(txn, name);
        var current = Find(name, txn.NowMs);
        var expiresAtMs = random.Next(3) == 0 ? txn.NowMs + random.Next(1, 200) : 0;
        switch (random.Next(200))
        {
            case 0:
                txn.DeleteAll();
                return WithoutKeys();
            case < 5:
                return ClearDatabase(txn);
            case < 11:
                var first = txn.Database;
                var second = KeyName.GetNextDatabase(first);
                txn.SwapDatabases(first, second);
                var swapped = Namespaces.SetItem(first, Namespaces[second]).SetItem(second, Namespaces[first]);
                return this with { Namespaces = swapped };
            case < 40 when current?.Elements is null || random.Next(5) == 0:
                var text = new string('v', random.Next(300)) + random.Next();
                txn.Put(key, ToBytes(text), expiresAtMs);
                return With(name, new ModelValue(text, null, expiresAtMs));
            case < 55 when current is not null:
                txn.Delete(key);
                return With(name, null);
            case < 80 when current is not null:
                txn.SetExpiry(key, txn.Read(key), expiresAtMs);
                return With(name, current with { ExpiresAtMs = expiresAtMs });
            case < 100 when current is not null && PickKey(random) is var target && target != name:
                // This is RENAME or, if the target is in another database, MOVE.
                var value = txn.Read(key);
                txn.PutExisting(KeyName.Select(txn, target), value);
                txn.DeleteRow(KeyName.Select(txn, name));
                return With(name, null).With(target, current);
            default:
                return ChangeElements(txn, current?.Elements is null ? PickKey(random, among: 3) : name, random);
        }
    }

    private static string PickElement(Random random) => $"e{random.Next(ElementCount):d3}";

    private string ToStoredKey(string name)
    {
        var (database, key) = KeyName.Parse(name);
        return KeyName.ToText(StoredKey.Encode(Namespaces[database], key).Span);
    }

    private StoreModel With(string key, ModelValue? value) => WithStored(ToStoredKey(key), value);

    private List<(string Key, ModelValue Value)> GetLiveKeys(int database, long nowMs) =>
    [
        .. Keys.Where(key => GetNamespace(key.Key) == Namespaces[database] && key.Value.IsLive(nowMs))
            .Select(key => (KeyName.ToText(StoredKey.Decode(KeyName.ToBytes(key.Key)).Span), key.Value)),
    ];

    // The keys stay for the sweep, unless no other database has any.
    private StoreModel ClearDatabase(Transaction txn)
    {
        txn.ClearDatabase();
        var ns = Namespaces[txn.Database];
        var usedNamespaces = Keys.Keys.Select(GetNamespace).Intersect(Namespaces).ToList();
        if (usedNamespaces.TrueForAll(used => used == ns))
        {
            return WithoutKeys();
        }

        return usedNamespaces.Contains(ns)
            ? new StoreModel(Keys, Namespaces.SetItem(txn.Database, NextNamespace), NextNamespace + 1)
            : this;
    }

    private StoreModel ChangeElements(Transaction txn, string key, Random random)
    {
        var current = Find(key, txn.NowMs) is { Elements: not null } found ? found : null;
        var elements = current?.Elements ?? ImmutableSortedDictionary.Create<string, string>(StringComparer.Ordinal);
        var collection = current is null
            ? StoredCollection.Create(txn, KeyName.Select(txn, key), ValueKind.Set)
            : StoredCollection.Find(txn, KeyName.Select(txn, key), ValueKind.Set)!;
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
        txn.SaveCollections();
        return With(key, elements.IsEmpty ? null : new ModelValue(null, elements, current?.ExpiresAtMs ?? 0));
    }
}
