using System.Collections.Immutable;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>The last write to a key. A null value is a deletion.</summary>
internal sealed record ExpectedWrite(long Index, ReadOnlyMemory<byte>? Value, long ExpiresAtMs = 0)
{
    public bool IsExpired(long nowMs) => ExpiresAtMs > 0 && ExpiresAtMs <= nowMs;
}

/// <summary>
/// A naive model of the state machine at one log position: two immutable maps, with no cache and no disk.
/// </summary>
/// <param name="Keys">The last write to every key that was ever written.</param>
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

    /// <summary>The keys that have not been deleted, whether or not they have expired.</summary>
    public IEnumerable<KeyValuePair<string, ExpectedWrite>> StoredKeys =>
        Keys.Where(key => key.Value.Value is not null);

    /// <summary>Returns the elements under a collection ID.</summary>
    public ImmutableSortedDictionary<string, string> GetElements(ReadOnlySpan<byte> id) =>
        Collections.GetValueOrDefault(Convert.ToHexString(id), NoElements);

    /// <summary>Returns the state after an entry.</summary>
    public ExpectedState Apply(Entry entry)
    {
        var state = this;
        if (entry.DeletesAll)
        {
            var deletion = new ExpectedWrite(entry.Index, Value: null);
            var deletions = StoredKeys.Select(key => KeyValuePair.Create(key.Key, deletion));
            state = Empty with { Keys = Keys.SetItems(deletions) };
        }

        foreach (var write in entry.Writes)
        {
            var value = write.IsDelete ? (ReadOnlyMemory<byte>?)null : write.Value.Memory;
            state = state.With(write.Key.Span, new ExpectedWrite(entry.Index, value, write.ExpiresAtMs));
        }

        var droppedIds = entry.DroppedCollectionIds.Select(id => Convert.ToHexString(id.Span));
        return state with { Collections = state.Collections.RemoveRange(droppedIds) };
    }

    /// <summary>Returns the state after a write to a key or an element.</summary>
    public ExpectedState With(ReadOnlySpan<byte> key, ExpectedWrite write)
    {
        if (!ElementRow.IsElementKey(key))
        {
            return this with { Keys = Keys.SetItem(Encoding.UTF8.GetString(key), write) };
        }

        var id = key.Slice(1, ElementRow.IdBytes);
        var name = Convert.ToHexString(key[ElementRow.PrefixBytes..]);
        var elements = write.Value is { } value
            ? GetElements(id).SetItem(name, Convert.ToHexString(value.Span))
            : GetElements(id).Remove(name);
        return this with { Collections = Collections.SetItem(Convert.ToHexString(id), elements) };
    }
}
