namespace KvStore.Search;

/// <summary>A property by which the rows of an aggregation are ordered.</summary>
/// <param name="Property">Its position in a row.</param>
/// <param name="Field">The field that it was loaded from, if any, which says whether case counts.</param>
internal sealed record SortKey(int Property, bool IsDescending = false, Field? Field = null)
{
    /// <summary>Returns the value to compare.</summary>
    public PropertyValue Read(PropertyValue[] row, Meter meter)
    {
        var value = row[Property];
        if (Field is not { IsSortable: true } || value.Kind != PropertyKind.Text)
        {
            return value;
        }

        meter.Charge(4 * value.Bytes);
        meter.RetainForRow(value.Bytes);
        return Field.NormalizeForSorting(value.Text);
    }
}
