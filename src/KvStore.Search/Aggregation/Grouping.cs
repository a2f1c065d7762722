namespace KvStore.Search;

/// <summary>A <c>GROUPBY</c> step. Each of its rows has the group's properties, then the reducers' results.</summary>
/// <param name="properties">The positions of those properties in the rows that come in.</param>
internal sealed class Grouping(List<int> properties, List<Func<Reducer>> reducers, Meter meter)
{
    private const int NanosecondsPerProperty = 100;

    private readonly OrderedDictionary<PropertyValue, Reducer[]> _groups = []; // By the list of their properties.

    public int Count => _groups.Count;

    /// <summary>Adds a row to its group. With a list among its properties, it is in the group of each item.</summary>
    public void Add(PropertyValue[] row)
    {
        IEnumerable<PropertyValue[]> keys = [[.. properties.Select(property => row[property])]];
        foreach (var (position, property) in properties.Index())
        {
            if (row[property].Items is { } items)
            {
                keys = keys.SelectMany(
                    key => items.DefaultIfEmpty(),
                    PropertyValue[] (key, item) => [.. key[..position], item, .. key[(position + 1)..]]);
            }
        }

        foreach (var key in keys.Select(PropertyValue.List))
        {
            meter.Charge((NanosecondsPerProperty * (1L + properties.Count + reducers.Count)) + key.Bytes);
            if (!_groups.TryGetValue(key, out var group))
            {
                meter.Retain(key.Bytes + (2L * Meter.ItemBytes * reducers.Count));
                group = [.. reducers.Select(create => create())];
                _groups.Add(key.Detach(), group);
            }

            Array.ForEach(group, reducer => reducer.Add(row, meter));
        }
    }

    /// <param name="width">The number of values in a row, with those that later steps add.</param>
    public IEnumerable<PropertyValue[]> GetRows(int width) => _groups.Select(group =>
    {
        var row = new PropertyValue[width];
        var values = group.Key.Items!.Select(value => value.HasValue ? value : PropertyValue.Null);
        values.Concat(group.Value.Select(reducer => reducer.Result)).ToArray().CopyTo(row, 0);
        return row;
    });
}
