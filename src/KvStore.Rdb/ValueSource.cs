using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>
/// A value as <see cref="RdbWriter"/> takes it. Its sequences can be enumerated repeatedly, and need not be in memory.
/// </summary>
/// <param name="Count">The number of elements, or of a stream's entries.</param>
/// <param name="Elements">A string has exactly one, and a stream has none.</param>
internal sealed record ValueSource(DataType Type, long Count, IEnumerable<RdbElement> Elements)
{
    /// <summary>The first time at which a hash field expires, in Unix milliseconds; 0 if none has a TTL.</summary>
    public long EarliestExpiryMs { get; private init; }

    /// <summary>Null unless the value is a stream.</summary>
    public StreamSource? Stream { get; private init; }

    public RdbFeatures Features =>
        Stream?.Features ?? (EarliestExpiryMs > 0 ? RdbFeatures.FieldExpiry : RdbFeatures.None);

    public static ValueSource Of(RdbValue value) => value switch
    {
        { Stream: { } stream } => new(value.Type, stream.Entries.Count, []) { Stream = StreamSource.Of(stream) },
        { Type: DataType.Hash } => OfHash(value.Elements),
        _ => new(value.Type, value.Elements.Count, value.Elements),
    };

    /// <param name="row">One of the view's <see cref="StateView.Rows"/>.</param>
    public static ValueSource Of(StateView view, StateRow row)
    {
        if (row.Type is DataType.String or DataType.ChunkedString)
        {
            return new(DataType.String, Count: 1, [new RdbElement(view.WithWholeString(row).Value)]);
        }

        var collection = new CollectionView(view, row);
        var clock = view.Catalog.Clock;
        var elements = row.Type switch
        {
            DataType.Hash => collection.Fields()
                .Select(field =>
                    new RdbElement(field.Key, field.Value, ExpiresAtMs: clock.ToUnixMs(field.ExpiresAtMs))),
            DataType.List => collection.ListElements().Select(element => new RdbElement(element)),
            DataType.Set => collection.SetMembers().Select(member => new RdbElement(member)),
            DataType.SortedSet =>
                collection.ScoredMembers().Select(scored => new RdbElement(scored.Member, Score: scored.Score)),
            _ => [],
        };
        return collection.Metadata.NextFieldExpiryMs > 0
            ? OfHash(elements)
            : new(row.Type, collection.Metadata.Count, elements)
            {
                Stream = row.Type == DataType.Stream ? StreamSource.Of(collection, clock) : null,
            };
    }

    /// <summary>Returns the <see cref="Features"/> of a row's value, and reads only what can have any.</summary>
    public static RdbFeatures GetFeatures(StateView view, StateRow row) =>
        row.Type is DataType.Hash or DataType.Stream ? Of(view, row).Features : RdbFeatures.None;

    private static ValueSource OfHash(IEnumerable<RdbElement> fields)
    {
        var count = 0L;
        var earliestMs = 0L;
        foreach (var field in fields)
        {
            count++;
            if (field.ExpiresAtMs > 0 && (earliestMs == 0 || field.ExpiresAtMs < earliestMs))
            {
                earliestMs = field.ExpiresAtMs;
            }
        }

        return new(DataType.Hash, count, fields) { EarliestExpiryMs = earliestMs };
    }
}
