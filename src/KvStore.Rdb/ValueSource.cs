using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>
/// A value as <see cref="RdbWriter"/> takes it. Its sequences can be enumerated repeatedly, and need not be in memory.
/// </summary>
/// <param name="Count">The number of elements, or of a stream's entries.</param>
/// <param name="Elements">A string has exactly one, and a stream has none.</param>
internal sealed record ValueSource(RdbForm Form, long Count, IEnumerable<RdbElement> Elements)
{
    /// <summary>The first time at which a hash field expires, in Unix milliseconds; 0 if none has a TTL.</summary>
    public long EarliestExpiryMs { get; init; }

    /// <summary>Null unless the value is a stream.</summary>
    public StreamSource? Stream { get; init; }

    public RdbFeatures Features =>
        Stream?.Features ?? (EarliestExpiryMs > 0 ? RdbFeatures.FieldExpiry : RdbFeatures.None);

    public static ValueSource Of(RdbValue value) => value.Form.Describe(value);

    /// <param name="row">One of the view's <see cref="StateView.Rows"/>.</param>
    public static ValueSource Of(StateView view, StateRow row) => RdbForm.Of(row.Kind).Describe(view, row);

    /// <summary>Returns the <see cref="Features"/> of a row's value, and reads only what can have any.</summary>
    public static RdbFeatures GetFeatures(StateView view, StateRow row) =>
        RdbForm.Of(row.Kind).HasFeatures ? Of(view, row).Features : RdbFeatures.None;
}
