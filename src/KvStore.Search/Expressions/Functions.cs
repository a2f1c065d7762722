namespace KvStore.Search;

/// <summary>The functions of expressions. Text is counted in bytes, and times are Unix seconds in UTC.</summary>
internal static class Functions
{
    private const int NanosecondsPerCall = 100;
    private const int NanosecondsPerTimeByte = 100;

    /// <summary>Returns the call of a function, or null if none has the name and takes that many arguments.</summary>
    public static Expression? Bind(string name, Expression[] arguments)
    {
        if (name == "case" && arguments is [var condition, var ifTrue, var ifFalse])
        {
            return (row, meter) => condition(row, meter).IsTrue ? ifTrue(row, meter) : ifFalse(row, meter);
        }

        if (Find(name, arguments.Length) is not { } function)
        {
            return null;
        }

        return (row, meter) =>
        {
            var call = new Call(name, Array.ConvertAll(arguments, argument => argument(row, meter)), meter);
            var result = function(call);
            meter.Charge(NanosecondsPerCall + (4 * result.Bytes));
            meter.RetainForRow(result.Bytes);
            return result;
        };
    }

    private static Func<Call, PropertyValue>? Find(string name, int count) => (name, count) switch
    {
        ("exists", 1) => call => call[0].Kind != PropertyKind.Missing,
        ("abs", 1) => OnNumber(Math.Abs),
        ("ceil", 1) => OnNumber(Math.Ceiling),
        ("floor", 1) => OnNumber(Math.Floor),
        ("exp", 1) => OnNumber(Math.Exp),
        ("log", 1) => OnNumber(Math.Log),
        ("log2", 1) => OnNumber(Math.Log2),
        ("sqrt", 1) => OnNumber(Math.Sqrt),
        ("to_number", 1) => call => call[0].ToNumber() ?? throw call.Fail(0, "a number"),
        ("to_str", 1) => call => call[0].Text,
        ("lower", 1) => call => call[0].Kind == PropertyKind.Text ? Words.ToLower(call[0].Text) : PropertyValue.Null,
        ("upper", 1) => call => call[0].Kind == PropertyKind.Text ? Words.ToUpper(call[0].Text) : PropertyValue.Null,
        ("strlen", 1) => call => call.GetText(0).Length,
        ("startswith", 2) => call => call.GetText(0).Span.StartsWith(call.GetText(1).Span),
        ("contains", 2) => CountOccurrences,
        ("substr", 3) => Substring,
        ("format", >= 1) => Format,
        ("split", >= 1 and <= 3) => Split,
        ("geodistance", >= 2 and <= 4) => GeoDistance,
        ("timefmt", 1 or 2) => FormatTime,
        ("parsetime", 2) => ParseTime,
        ("minute", 1) => OnTime(time => time.ToUnixTimeSeconds() - time.Second),
        ("hour", 1) => OnTime(time => time.ToUnixTimeSeconds() - (60 * time.Minute) - time.Second),
        ("day", 1) => OnTime(time => (time - time.TimeOfDay).ToUnixTimeSeconds()),
        ("month", 1) => OnTime(time => (time - time.TimeOfDay).AddDays(1 - time.Day).ToUnixTimeSeconds()),
        ("year", 1) => OnTime(time => time.Year),
        ("monthofyear", 1) => OnTime(time => time.Month - 1),
        ("dayofyear", 1) => OnTime(time => time.DayOfYear - 1),
        ("dayofmonth", 1) => OnTime(time => time.Day),
        ("dayofweek", 1) => OnTime(time => (int)time.DayOfWeek),
        _ => null,
    };

    private static Func<Call, PropertyValue> OnNumber(Func<double, double> compute) =>
        call => compute(call[0].ToNumber() ?? double.NaN);

    private static Func<Call, PropertyValue> OnTime(Func<DateTimeOffset, long> compute) =>
        call => call[0].ToNumber() is >= 0 and var seconds && TimeFormat.ToTime(seconds) is { } time
            ? compute(time)
            : PropertyValue.Null;

    private static PropertyValue FormatTime(Call call)
    {
        var format = call.Count > 1 ? Encoding.UTF8.GetString(call.GetText(1).Span) : "%FT%TZ";
        call.Meter.Charge((long)NanosecondsPerTimeByte * format.Length);
        return format != "" && call[0].ToNumber() is { } seconds && TimeFormat.ToTime(seconds) is { } time
            ? TimeFormat.Format(time, format)
            : PropertyValue.Null;
    }

    private static PropertyValue ParseTime(Call call)
    {
        var text = Encoding.UTF8.GetString(call.GetText(0).Span);
        var format = Encoding.UTF8.GetString(call.GetText(1).Span);
        call.Meter.Charge((long)NanosecondsPerTimeByte * format.Length);
        return TimeFormat.Parse(text, format) is { } time ? time.ToUnixTimeSeconds() : PropertyValue.Null;
    }

    // Occurrences may overlap, so the empty text occurs once more often than there are bytes.
    private static PropertyValue CountOccurrences(Call call)
    {
        var text = call.GetText(0).Span;
        var part = call.GetText(1).Span;
        call.Meter.Charge((long)text.Length * (8 + (part.Length / 16)));
        var count = 0;
        for (var start = 0; start <= text.Length && text[start..].IndexOf(part) is >= 0 and var offset; count++)
        {
            start += offset + 1;
        }

        return count;
    }

    // A negative offset counts from the end, and a negative length leaves that many bytes out at the end.
    private static PropertyValue Substring(Call call)
    {
        var text = call.GetText(0);
        var offset = (int)call.GetNumber(1);
        var length = (int)call.GetNumber(2);
        var start = offset < 0 ? text.Length + offset : offset;
        var rest = start >= 0 && start < text.Length ? text[start..] : default;
        return rest[..Math.Clamp(length < 0 ? rest.Length + length : length, 0, rest.Length)];
    }

    private static PropertyValue Format(Call call)
    {
        var format = call.GetText(0).Span;
        var output = new ArrayBufferWriter<byte>();
        for (var next = 1; format.IndexOf((byte)'%') is >= 0 and var start; format = format[(start + 2)..])
        {
            output.Write(format[..start]);
            output.Write(format[(start + 1)..] switch
            {
                [(byte)'%', ..] => "%"u8,
                [(byte)'s', ..] when next < call.Count => call[next++] is { HasValue: true } value
                    ? value.Text.Span
                    : "(null)"u8,
                _ => throw call.Fail(0, "a format with %% and one %s for each further argument"),
            });
            CommandException.ThrowIfOverLimit("ERR the text is too long", output.WrittenCount, Limits.MaxValueBytes);
        }

        output.Write(format);
        return output.WrittenMemory;
    }

    private static PropertyValue Split(Call call)
    {
        var text = call.GetText(0);
        var separators = call.Count > 1 ? call.GetText(1).Span : ","u8;
        var trimmed = call.Count > 2 ? call.GetText(2).Span : " "u8;
        call.Meter.Charge((long)text.Length * (1 + separators.Length + trimmed.Length));
        var items = new List<PropertyValue>();
        foreach (var range in text.Span.SplitAny(separators))
        {
            if (text[range].Trim(trimmed) is { IsEmpty: false } item)
            {
                call.Meter.Retain(Meter.ItemBytes);
                items.Add(item);
            }
        }

        call.Meter.Retain(-(long)Meter.ItemBytes * items.Count); // The caller counts the list if it keeps it.
        return PropertyValue.List([.. items]);
    }

    // Each of the two points is a text, or two numbers.
    private static PropertyValue GeoDistance(Call call)
    {
        var next = 0;
        return ReadPoint() is { } first && ReadPoint() is { } second && next == call.Count
            ? Math.Round(first.DistanceTo(second), 2)
            : double.NaN;

        GeoPoint? ReadPoint()
        {
            if (next < call.Count && GeoText.Parse(call[next].Text.Span) is { } point)
            {
                next++;
                return point;
            }

            next += 2;
            return next <= call.Count && call[next - 2].ToNumber() is { } east && call[next - 1].ToNumber() is { } north
                ? new GeoPoint(east, north)
                : null;
        }
    }

    private readonly record struct Call(string Name, PropertyValue[] Values, Meter Meter)
    {
        public int Count => Values.Length;

        public PropertyValue this[int index] => Values[index];

        public ReadOnlyMemory<byte> GetText(int index) =>
            Values[index].Kind == PropertyKind.Text ? Values[index].Text : throw Fail(index, "a string");

        public double GetNumber(int index) =>
            Values[index].Kind == PropertyKind.Number ? Values[index].Number : throw Fail(index, "a number");

        public CommandException Fail(int index, string expected) =>
            new($"Invalid type for argument {index + 1} of {Name}: expected {expected}");
    }
}
