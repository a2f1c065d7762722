using Lua;

namespace KvStore.Scripting;

/// <summary>Lua's <c>string</c>, within bounds.</summary>
internal static class StringLibrary
{
    /// <summary>Joins texts and numbers: <c>a .. b .. c</c>.</summary>
    public static readonly LuaFunction Join = LuaCall.CreateFunction("concat", static call =>
    {
        var parts = new string[call.Count];
        var length = 0L;
        for (var i = 0; i < parts.Length; i++)
        {
            parts[i] = LuaCall.TextOf(call[i])
                ?? throw call.Error($"attempt to concatenate a {call[i].TypeToString()} value");
            length += parts[i].Length;
        }

        call.CheckLength(length);
        return call.Return(string.Concat(parts));
    });

    public static readonly (LuaValue Name, LuaValue Value)[] Members = LuaCall.CreateFunctions(
        ("byte", Byte),
        ("char", Char),
        ("find", static call => Find(call, isFind: true)),
        ("format", Format),
        ("gfind", MatchAll),
        ("gmatch", MatchAll),
        ("gsub", Replace),
        ("len", static call => call.Return(call.GetString(0).Length)),
        ("lower", static call => Map(call, static sign => char.IsAsciiLetterUpper(sign) ? (char)(sign | 0x20) : sign)),
        ("match", static call => Find(call, isFind: false)),
        ("rep", Repeat),
        ("reverse", Reverse),
        ("sub", Part),
        ("upper",
            static call => Map(call, static sign => char.IsAsciiLetterLower(sign) ? (char)(sign & ~0x20) : sign)));

    private static readonly SearchValues<char> PatternSigns = SearchValues.Create("^$*+?.([%-");
    private static readonly SearchValues<char> FormatOptions = SearchValues.Create("-+ #0123456789.");

    // Places count from 1, and those below 0 from the end.
    private static (int Start, int Length) RangeOf(string text, int first, int last)
    {
        first = first < 0 ? Math.Max(text.Length + first + 1, 1) : Math.Max(first, 1);
        last = last < 0 ? text.Length + last + 1 : Math.Min(last, text.Length);
        return (first - 1, last < first ? 0 : last - first + 1);
    }

    private static int Part(LuaCall call)
    {
        var text = call.GetString(0);
        var (start, length) = RangeOf(text, call.GetInt32(1), call.GetInt32(2, -1));
        return call.ReturnText(length == 0 ? "" : text.Substring(start, length));
    }

    private static int Byte(LuaCall call)
    {
        var text = call.GetString(0);
        var first = call.GetInt32(1, 1);
        var (start, length) = RangeOf(text, first, call.GetInt32(2, first));
        return length > BaseLibrary.ResultsMax ? throw call.Error("string slice too long")
            : call.Return(
                [.. text.Substring(length == 0 ? 0 : start, length).Select(static sign => (LuaValue)(int)sign)]);
    }

    private static int Char(LuaCall call) => call.Return(string.Concat(Enumerable.Range(0, call.Count).Select(i =>
        unchecked((int)NumberFormat.Whole(call.GetNumber(i))) is >= 0 and <= 255 and var code ? (char)code
            : throw call.Error($"bad argument #{i + 1} to 'char' (invalid value)"))));

    private static int Map(LuaCall call, Func<char, char> map) =>
        call.ReturnText(new string(Array.ConvertAll(call.GetString(0).ToCharArray(), sign => map(sign))));

    private static int Reverse(LuaCall call)
    {
        var signs = call.GetString(0).ToCharArray();
        Array.Reverse(signs);
        return call.ReturnText(new string(signs));
    }

    private static int Repeat(LuaCall call)
    {
        var text = call.GetString(0);
        var count = Math.Max(call.GetInt32(1), 0);
        call.CheckLength((long)text.Length * count);
        return call.Return(new StringBuilder().Insert(0, text, text.Length == 0 ? 0 : count).ToString());
    }

    private static int Find(LuaCall call, bool isFind)
    {
        var text = call.GetString(0);
        var pattern = call.GetString(1);
        var start = call.GetInt32(2, 1);
        // Later versions find nothing behind the end.
        start = Math.Clamp(start < 0 ? text.Length + start : start - 1, 0, text.Length);
        if (isFind && (call[3].ToBoolean() || !pattern.AsSpan().ContainsAny(PatternSigns)))
        {
            call.ScriptRun.Charge(text.Length / 1_000);
            var at = text.IndexOf(pattern, start, StringComparison.Ordinal);
            return at < 0 ? call.Return(LuaValue.Nil) : call.Return(at + 1, at + pattern.Length);
        }

        var search = new PatternMatcher(call, text, pattern);
        return search.Find(start) is not { } match ? call.Return(LuaValue.Nil)
            : call.Return(
                isFind
                    ? [match.Start + 1, match.End, .. search.Values(match, withWhole: false)]
                    : search.Values(match));
    }

    private static int MatchAll(LuaCall call)
    {
        var text = call.GetString(0);
        var pattern = call.GetString(1);
        var start = 0;
        return call.Return(LuaCall.CreateFunction("gmatch", next =>
        {
            var search = new PatternMatcher(next, text, pattern);
            if (start > text.Length || search.Find(start) is not { } match)
            {
                return next.Return(LuaValue.Nil);
            }

            start = match.End + (match.End == match.Start ? 1 : 0);
            return next.Return(search.Values(match));
        }));
    }

    private static int Replace(LuaCall call)
    {
        var text = call.GetString(0);
        var pattern = call.GetString(1);
        var by = call[2];
        var left = call.GetInt32(3, int.MaxValue);
        if (by.Type is not (LuaValueType.Function or LuaValueType.Table) && LuaCall.TextOf(by) is null)
        {
            throw call.BadArgument(2, "string/function/table");
        }

        var search = new PatternMatcher(call, text, pattern);
        var result = new StringBuilder();
        var count = 0;
        var at = 0;
        while (count < left && at <= text.Length && search.Find(at) is { } match)
        {
            count++;
            result.Append(text, at, match.Start - at).Append(ReplacementOf(call, search, match, by));
            call.CheckGrowing(result.Length);
            at = match.End;
            if (match.End == match.Start)
            {
                result.Append(text, at, at < text.Length ? 1 : 0);
                at++;
            }

            if (pattern.StartsWith('^'))
            {
                break;
            }
        }

        result.Append(text, Math.Min(at, text.Length), Math.Max(text.Length - at, 0));
        call.CheckLength(result.Length);
        return call.Return(result.ToString(), count);
    }

    private static string ReplacementOf(LuaCall call, PatternMatcher search, (int Start, int End) match, LuaValue by)
    {
        if (LuaCall.TextOf(by) is { } text)
        {
            return text.Contains('%', StringComparison.Ordinal) ? Fill(call, search, match, text) : text;
        }

        var value = by.TryRead<LuaTable>(out var table) ? table[search.Value(0, match)]
            : call.Invoke(by, search.Values(match)) is [var first, ..] ? first
            : LuaValue.Nil;
        return !value.ToBoolean() ? search.Whole(match)
            : LuaCall.TextOf(value) ?? throw call.Error($"invalid replacement value (a {value.TypeToString()})");
    }

    // %0 to %9 are the match and its captures, and %% is one sign.
    private static string Fill(LuaCall call, PatternMatcher search, (int Start, int End) match, string text)
    {
        var result = new StringBuilder();
        for (var i = 0; i < text.Length; i++)
        {
            if (text[i] != '%' || ++i == text.Length || !char.IsAsciiDigit(text[i]))
            {
                result.Append(i < text.Length ? text[i] : '%');
            }
            else
            {
                result.Append(
                    text[i] == '0' ? search.Whole(match) : LuaCall.TextOf(search.Value(text[i] - '1', match)));
                call.CheckGrowing(result.Length);
            }
        }

        return result.ToString();
    }

    private static int Format(LuaCall call)
    {
        var format = call.GetString(0);
        var result = new StringBuilder();
        var next = 1;
        for (var i = 0; i < format.Length; i++)
        {
            if (format[i] != '%' || format.AsSpan(i + 1).StartsWith("%"))
            {
                result.Append(format[i]);
                i += format[i] == '%' ? 1 : 0;
            }
            else
            {
                var end = format.AsSpan(++i).IndexOfAnyExcept(FormatOptions) + i;
                result.Append(FormatOne(call, next++, format[i..Math.Max(end, i)], end < i ? '\0' : format[end]));
                i = end;
            }

            call.CheckGrowing(result.Length);
        }

        return call.ReturnText(result.ToString());
    }

    /// <param name="options">Flags, the least width, and a precision behind a point.</param>
    private static string FormatOne(LuaCall call, int index, string options, char kind)
    {
        var flags = options[..^options.TrimStart("-+ #0".ToCharArray()).Length];
        var sizes = options[flags.Length..].Split('.');
        if (sizes.Length > 2 || sizes.Any(size => size.Length > 2))
        {
            throw call.Error("invalid format (width or precision too long)");
        }

        var width = int.Parse($"0{sizes[0]}", CultureInfo.InvariantCulture);
        var isNumber = kind is not ('c' or 's' or 'q');
        int? precision = sizes.Length == 1 ? null : int.Parse($"0{sizes[1]}", CultureInfo.InvariantCulture);
        var text = kind switch
        {
            'd' or 'i' =>
                NumberFormat.Whole(call.GetNumber(index)).ToString($"D{precision}", CultureInfo.InvariantCulture),
            'u' => ((ulong)NumberFormat.Whole(call.GetNumber(index)))
                .ToString($"D{precision}", CultureInfo.InvariantCulture),
            'o' => Convert.ToString(NumberFormat.Whole(call.GetNumber(index)), 8).PadLeft(precision ?? 0, '0'),
            'x' or 'X' => (Has('#') ? $"0{kind}" : "")
                + NumberFormat.Whole(call.GetNumber(index))
                    .ToString($"{kind}{precision}", CultureInfo.InvariantCulture),
            'f' => NumberFormat.Fixed(call.GetNumber(index), precision ?? 6),
            'e' => NumberFormat.Scientific(call.GetNumber(index), precision ?? 6),
            'E' => NumberFormat.Scientific(call.GetNumber(index), precision ?? 6).ToUpperInvariant(),
            'g' => NumberFormat.General(call.GetNumber(index), precision ?? 6),
            'G' => NumberFormat.General(call.GetNumber(index), precision ?? 6).ToUpperInvariant(),
            'c' => $"{(char)(byte)call.GetInt32(index)}",
            's' => call.GetString(index) is var value && precision < value.Length ? value[..precision.Value] : value,
            'q' => Quote(call.GetString(index)),
            _ => throw call.Error($"invalid option '%{kind}' to 'format'"),
        };
        text = (isNumber && text[0] != '-' ? Has('+') ? "+" : Has(' ') ? " " : "" : "") + text;
        var sign = text is ['-' or '+' or ' ', ..] ? 1 : 0;
        return Has('-') ? text.PadRight(width)
            : isNumber && Has('0') ? text[..sign] + text[sign..].PadLeft(Math.Max(width - sign, 0), '0')
            : text.PadLeft(width);

        bool Has(char flag) => flags.Contains(flag, StringComparison.Ordinal);
    }

    private static string Quote(string text) =>
        $"\"{text.Replace("\\", "\\\\").Replace("\"", "\\\"").Replace("\n", "\\\n").Replace("\r", "\\r").Replace("\0", "\\000")}\"";
}
