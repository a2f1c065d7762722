using System.Collections.Immutable;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>The last write to a key. A null value is a deletion.</summary>
internal sealed record ExpectedWrite(
    long Index, ReadOnlyMemory<byte>? Value, long ExpiresAtMs = 0, DataType Type = default)
{
    /// <summary>For a hash whose fields all have a TTL, when the last of them expires; otherwise 0.</summary>
    public long EmptyAtMs { get; init; }

    public bool IsExpired(long nowMs) =>
        (ExpiresAtMs > 0 && ExpiresAtMs <= nowMs) || (EmptyAtMs > 0 && EmptyAtMs <= nowMs);
}

/// <summary>
/// A naive model of the state machine at one log position: two immutable maps, with no cache and no disk.
/// </summary>
/// <param name="Keys">The last write to every key that was ever written, by stored key.</param>
/// <param name="Collections">The values of the elements, by collection ID and name, all in hexadecimal.</param>
internal sealed record ExpectedState(
    ImmutableSortedDictionary<string, ExpectedWrite> Keys,
    ImmutableDictionary<string, ImmutableSortedDictionary<string, string>> Collections)
{
    private static readonly ImmutableSortedDictionary<string, string> NoElements =
        ImmutableSortedDictionary.Create<string, string>(StringComparer.Ordinal);

    public static ExpectedState Empty { get; } = new(
        ImmutableSortedDictionary.Create<string, ExpectedWrite>(StringComparer.Ordinal),
        ImmutableDictionary<string, ImmutableSortedDictionary<string, string>>.Empty);

    public DatabaseCatalog Catalog { get; private init; } = DatabaseCatalog.Initial;

    // Those of the hash fields that have one, by collection ID and name in hexadecimal.
    private ImmutableDictionary<string, long> ElementExpiries { get; init; } = [];

    /// <summary>The keys that have not been deleted, whether or not they have expired.</summary>
    public IEnumerable<KeyValuePair<string, ExpectedWrite>> StoredKeys =>
        Keys.Where(key => key.Value.Value is not null);

    /// <summary>Returns the <see cref="KeyName"/> of a stored key, or null if its namespace is abandoned.</summary>
    public string? Resolve(string storedKey) =>
        Catalog.Resolve(KeyName.ToBytes(storedKey)) is { } key ? KeyName.Create(key) : null;

    /// <summary>Returns the last change of a client's key, which may be a swap or flush of its database.</summary>
    public ExpectedWrite Find(string name)
    {
        var key = KeyName.Parse(name);
        var write = Keys.GetValueOrDefault(KeyName.ToText(Catalog.ToStoredKey(key).Span)) ?? new(0, Value: null);
        return write with { Index = Math.Max(write.Index, Catalog.GetAssignedIndex(key.Database)) };
    }

    /// <summary>Returns the <see cref="StoredKeys"/> of one database, under the keys that clients use.</summary>
    public IEnumerable<(string Key, ExpectedWrite Write)> GetDatabase(int database) =>
        from pair in StoredKeys
        let key = Catalog.Resolve(KeyName.ToBytes(pair.Key))
        where key?.Database == database
        select (KeyName.ToText(key.Value.Key.Span), pair.Value);

    /// <summary>Returns the elements under a collection ID.</summary>
    public ImmutableSortedDictionary<string, string> GetElements(ReadOnlySpan<byte> id) =>
        Collections.GetValueOrDefault(Convert.ToHexString(id), NoElements);

    /// <summary>Returns when an element expires, or 0 if it does not.</summary>
    public long GetElementExpiry(ReadOnlySpan<byte> id, ReadOnlySpan<byte> name) =>
        ElementExpiries.GetValueOrDefault(Convert.ToHexString(id) + Convert.ToHexString(name));

    /// <summary>Returns the state after an entry.</summary>
    public ExpectedState Apply(Entry entry)
    {
        var state = this;
        if (entry.DeletesAll)
        {
            var deletion = new ExpectedWrite(entry.Index, Value: null);
            var deletions = StoredKeys.Select(key => KeyValuePair.Create(key.Key, deletion));
            state = Empty with { Keys = Keys.SetItems(deletions), Catalog = Catalog };
        }

        foreach (var row in entry.GetRows())
        {
            var write = row.IsDeleted
                ? new ExpectedWrite(entry.Index, Value: null)
                : new ExpectedWrite(entry.Index, row.Value, row.ExpiresAtMs, row.Type);
            state = state.With(row.Key.Span, write);
        }

        foreach (var row in entry.GetKeyRows().Where(row => row is { Type: DataType.Hash, IsDeleted: false }))
        {
            state = state.WithEmptyAt(row);
        }

        if (entry.DroppedCollectionIds.Count == 0)
        {
            return state;
        }

        var droppedIds = entry.DroppedCollectionIds.Select(id => Convert.ToHexString(id.Span));
        return state with { Collections = state.Collections.RemoveRange(droppedIds) };
    }

    /// <summary>Returns the state after a write to a key or an element.</summary>
    public ExpectedState With(ReadOnlySpan<byte> key, ExpectedWrite write)
    {
        if (!ElementRow.IsElementKey(key))
        {
            return this with { Keys = Keys.SetItem(KeyName.ToText(key), write) };
        }

        if (key.SequenceEqual(DatabaseCatalog.RowKey))
        {
            var row = new StateRow(DatabaseCatalog.RowKey, write.Index, write.Value!.Value);
            return this with { Catalog = DatabaseCatalog.Decode(row) };
        }

        var id = key.Slice(1, ElementRow.IdBytes);
        var name = Convert.ToHexString(key[ElementRow.PrefixBytes..]);
        var elements = write.Value is { } value
            ? GetElements(id).SetItem(name, Convert.ToHexString(value.Span))
            : GetElements(id).Remove(name);
        var idText = Convert.ToHexString(id);
        var expiries = write.ExpiresAtMs > 0
            ? ElementExpiries.SetItem(idText + name, write.ExpiresAtMs)
            : ElementExpiries.Remove(idText + name);
        return this with { Collections = Collections.SetItem(idText, elements), ElementExpiries = expiries };
    }

    // A hash ends with its last field.
    private ExpectedState WithEmptyAt(StateRow hash)
    {
        var id = CollectionMetadata.Parser.ParseFrom(hash.Value.Span).Id;
        var idText = Convert.ToHexString(id.Span);
        var expiries = GetElements(id.Span).Keys.Select(name => ElementExpiries.GetValueOrDefault(idText + name));
        if (expiries.DefaultIfEmpty().Contains(0))
        {
            return this;
        }

        var key = KeyName.ToText(hash.Key.Span);
        return this with { Keys = Keys.SetItem(key, Keys[key] with { EmptyAtMs = expiries.Max() }) };
    }
}
