namespace KvStore.Search;

/// <summary>A value in an expression or in a row of an aggregation. The default is a missing one.</summary>
internal readonly struct PropertyValue : IEquatable<PropertyValue>
{
    private readonly ReadOnlyMemory<byte> _text; // A number keeps the text that it was read from, if any.

    private PropertyValue(PropertyKind kind, double number, ReadOnlyMemory<byte> text, PropertyValue[]? items)
    {
        Kind = kind;
        Number = number;
        _text = text;
        Items = items;
    }

    public static PropertyValue Null { get; } = new(PropertyKind.Null, 0, default, null);

    public PropertyKind Kind { get; }

    public double Number { get; }

    /// <summary>The items of a list; otherwise null.</summary>
    public PropertyValue[]? Items { get; }

    public bool HasValue => Kind > PropertyKind.Null;

    public ReadOnlyMemory<byte> Text =>
        Kind == PropertyKind.Number && _text.IsEmpty ? Encoding.ASCII.GetBytes(Format(Number)) : _text;

    public bool IsTrue => Number != 0 || (Kind == PropertyKind.Text && !_text.IsEmpty) || Items is [_, ..];

    /// <summary>An estimate of the memory that the value takes.</summary>
    public long Bytes => Meter.ItemBytes + _text.Length + (Items?.Sum(item => item.Bytes) ?? 0);

    public static implicit operator PropertyValue(double number) => new(PropertyKind.Number, number, default, null);

    public static implicit operator PropertyValue(bool isTrue) => isTrue ? 1 : 0;

    public static implicit operator PropertyValue(ReadOnlyMemory<byte> text) => new(PropertyKind.Text, 0, text, null);

    public static implicit operator PropertyValue(string text) => (ReadOnlyMemory<byte>)Encoding.UTF8.GetBytes(text);

    public static PropertyValue List(PropertyValue[] items) => new(PropertyKind.List, 0, default, items);

    /// <summary>Returns a number that replies show as it is written, or the text if it is no number.</summary>
    public static PropertyValue ParseNumber(ReadOnlyMemory<byte> text) =>
        TryParse(text.Span, out var number) ? new PropertyValue(PropertyKind.Number, number, text, null) : text;

    public static bool TryParse(ReadOnlySpan<byte> text, out double number) =>
        Score.TryParse(text[Ascii.Trim(text)], out number);

    /// <summary>Formats a number as Redis does: an integer in full, and any other with 12 digits.</summary>
    public static string Format(double number) => number switch
    {
        double.NaN => "nan",
        double.PositiveInfinity => "inf",
        double.NegativeInfinity => "-inf",
        > long.MinValue and < long.MaxValue when double.IsInteger(number) =>
            ((long)number).ToString(CultureInfo.InvariantCulture),
        _ => number.ToString("g12", CultureInfo.InvariantCulture),
    };

    /// <summary>Orders values. A number and a text compare as numbers if they can. No value comes first.</summary>
    public static int Compare(in PropertyValue left, in PropertyValue right)
    {
        if (!left.HasValue || !right.HasValue)
        {
            return left.HasValue.CompareTo(right.HasValue);
        }

        if (left.Items is not null || right.Items is not null)
        {
            return Compare(left.Items?.FirstOrDefault() ?? left, right.Items?.FirstOrDefault() ?? right);
        }

        return (left.Kind == PropertyKind.Number || right.Kind == PropertyKind.Number)
            && left.ToNumber() is { } first
            && right.ToNumber() is { } second
                ? first.CompareTo(second)
                : left.Text.Span.SequenceCompareTo(right.Text.Span);
    }

    /// <summary>Converts the value to a number, or returns null if it is none. An empty text is 0.</summary>
    public double? ToNumber() => Kind switch
    {
        PropertyKind.Number => Number,
        PropertyKind.Text when _text.IsEmpty => 0,
        PropertyKind.Text when TryParse(_text.Span, out var number) => number,
        _ => null,
    };

    /// <summary>Returns a copy that keeps no row of the cache alive.</summary>
    public PropertyValue Detach() =>
        new(Kind, Number, _text.ToArray(), Items is null ? null : Array.ConvertAll(Items, item => item.Detach()));

    public Reply ToReply() => Items is not null ? Array.ConvertAll(Items, item => item.ToReply())
        : HasValue ? Text
        : Reply.Null;

    /// <summary>Returns whether two values belong to the same group.</summary>
    public bool Equals(PropertyValue other) => (!HasValue && !other.HasValue) || (Kind == other.Kind && Kind switch
    {
        PropertyKind.Number => Number.Equals(other.Number),
        PropertyKind.Text => _text.Span.SequenceEqual(other._text.Span),
        _ => Items.AsSpan().SequenceEqual(other.Items),
    });

    public override bool Equals(object? obj) => obj is PropertyValue other && Equals(other);

    public override int GetHashCode() => Kind switch
    {
        PropertyKind.Number => HashCode.Combine(Number),
        PropertyKind.Text => KeyComparer.Instance.GetHashCode(_text.Span),
        PropertyKind.List => Items!.Aggregate(0, HashCode.Combine),
        _ => 0,
    };
}
