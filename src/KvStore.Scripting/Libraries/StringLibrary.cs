using Lua;

namespace KvStore.Scripting;

/// <summary>Lua's <c>string</c> library, with limits on time and on the length of results.</summary>
internal static class StringLibrary
{
    private const int AsciiCaseBit = 0x20;

    // A plain search is charged after each window of positions. At worst, it compares the whole pattern at each one.
    private const int MaxWindowPositions = 1 << 20;
    private const int MaxWindowComparisons = 64 << 20;

    public static readonly (LuaValue Name, LuaValue Value)[] Members = LuaFactory.CreateFunctions(
        ("byte", Byte),
        ("char", Char),
        ("find", Find),
        ("format", StringFormatter.Format),
        ("gfind", Gmatch),
        ("gmatch", Gmatch),
        ("gsub", Gsub),
        ("len", static call => call.Return(call.GetString(0).Length)),
        ("lower", static call => Map(call, static c => char.IsAsciiLetterUpper(c) ? (char)(c | AsciiCaseBit) : c)),
        ("match", Match),
        ("rep", Repeat),
        ("reverse", Reverse),
        ("sub", Sub),
        ("upper", static call => Map(call, static c => char.IsAsciiLetterLower(c) ? (char)(c & ~AsciiCaseBit) : c)));

    private static readonly SearchValues<char> PatternMetacharacters = SearchValues.Create("^$*+?.([%-");

    /// <summary>Returns a substring. Positions are inclusive and 1-based; negative ones count from the end.</summary>
    private static ReadOnlySpan<char> Slice(string text, int first, int last)
    {
        first = Math.Max(first < 0 ? text.Length + first + 1 : first, 1);
        last = last < 0 ? text.Length + last + 1 : Math.Min(last, text.Length);
        return last < first ? [] : text.AsSpan((first - 1)..last);
    }

    private static int Sub(LuaCall call)
    {
        var text = call.GetString(0);
        var slice = Slice(text, call.GetInt32(1), call.GetInt32(2, -1));
        return call.Return(slice.Length == text.Length ? text : call.CreateString(slice));
    }

    private static int Byte(LuaCall call)
    {
        var text = call.GetString(0);
        var first = call.GetInt32(1, 1);
        var bytes = Slice(text, first, call.GetInt32(2, first));
        call.ThrowIf(bytes.Length > BaseLibrary.MaxResults, "string slice too long");
        return call.Return(Array.ConvertAll(bytes.ToArray(), static c => (LuaValue)(int)c));
    }

    private static int Char(LuaCall call)
    {
        var characters = new char[call.Count];
        for (var i = 0; i < characters.Length; i++)
        {
            var code = call.GetWrappedInt32(i);
            call.CheckArgument(code is >= 0 and <= byte.MaxValue, i, "invalid value");
            characters[i] = (char)code;
        }

        return call.Return(new string(characters));
    }

    private static int Map(LuaCall call, Converter<char, char> convert)
    {
        var text = call.GetString(0);
        call.ChargeCopy(text.Length);
        return call.Return(string.Create(text.Length, (text, convert, call.Context), static (result, state) =>
        {
            for (var i = 0; i < result.Length; i++)
            {
                state.Context.ChargeNanoseconds(ScriptContext.NanosecondsPerCharacter);
                result[i] = state.convert(state.text[i]);
            }
        }));
    }

    private static int Reverse(LuaCall call)
    {
        var text = call.GetString(0);
        call.ChargeCopy(text.Length);
        return call.Return(string.Create(text.Length, text, static (result, text) =>
        {
            text.CopyTo(result);
            result.Reverse();
        }));
    }

    private static int Repeat(LuaCall call)
    {
        var text = call.GetString(0);
        var count = Math.Max(call.GetInt32(1), 0);
        call.ChargeString((long)text.Length * count);
        return call.Return(string.Create(text.Length * count, text, static (result, text) =>
        {
            // Each copy doubles the part that is filled.
            text.CopyTo(result);
            for (var filled = text.Length; filled < result.Length; filled *= 2)
            {
                result[..Math.Min(filled, result.Length - filled)].CopyTo(result[filled..]);
            }
        }));
    }

    /// <summary>
    /// Converts the <c>init</c> argument of <c>find</c> and <c>match</c> to an offset. Lua 5.1 clamps a position past
    /// the end, where later versions find nothing.
    /// </summary>
    private static int GetSearchOffset(LuaCall call, string text)
    {
        var position = call.GetInt32(2, 1);
        return Math.Clamp(position < 0 ? text.Length + position : position - 1, 0, text.Length);
    }

    private static int Find(LuaCall call)
    {
        var text = call.GetString(0);
        var pattern = call.GetString(1);
        var offset = GetSearchOffset(call, text);
        var isPlain = call[3].ToBoolean() || !pattern.AsSpan().ContainsAny(PatternMetacharacters);
        if (isPlain)
        {
            var index = FindPlain(call.Context, text, pattern, offset);
            return index < 0 ? call.Return(LuaValue.Nil) : call.Return(index + 1, index + pattern.Length);
        }

        var matcher = new PatternMatcher(call, text, pattern);
        return matcher.Find(offset) is { } match
            ? call.Return([match.Start + 1, match.End, .. matcher.GetCaptures(match, defaultToMatch: false)])
            : call.Return(LuaValue.Nil);
    }

    private static int FindPlain(ScriptContext context, string text, string pattern, int offset)
    {
        var windowPositions = Math.Clamp(MaxWindowComparisons / Math.Max(pattern.Length, 1), 1, MaxWindowPositions);
        for (var start = offset; start <= text.Length - pattern.Length; start += windowPositions)
        {
            var window = text.AsSpan(start, Math.Min(windowPositions - 1 + pattern.Length, text.Length - start));
            var index = window.IndexOf(pattern);
            var positions = index >= 0 ? index : window.Length - pattern.Length;
            context.Charge(positions / LuaCall.StringBytesPerStep);
            if (index >= 0)
            {
                return start + index;
            }
        }

        return -1;
    }

    private static int Match(LuaCall call)
    {
        var text = call.GetString(0);
        var matcher = new PatternMatcher(call, text, pattern: call.GetString(1));
        return matcher.Find(GetSearchOffset(call, text)) is { } match
            ? call.Return(matcher.GetCaptures(match))
            : call.Return(LuaValue.Nil);
    }

    private static int Gmatch(LuaCall call)
    {
        var text = call.GetString(0);
        var pattern = call.GetString(1);
        if (pattern.StartsWith('^'))
        {
            call.ChargeCopy(pattern.Length);
            pattern = $"%{pattern}"; // An anchor would end the iteration.
        }

        var offset = 0;
        return call.Return(new HostClosure("gmatch", NextMatch, text, pattern));

        int NextMatch(LuaCall iteration)
        {
            var matcher = new PatternMatcher(iteration, text, pattern);
            if (offset > text.Length || matcher.Find(offset) is not { } match)
            {
                return iteration.Return(LuaValue.Nil);
            }

            // After an empty match, the search advances by one so that it does not find that match again.
            offset = match.End == match.Start ? match.End + 1 : match.End;
            return iteration.Return(matcher.GetCaptures(match));
        }
    }

    private static int Gsub(LuaCall call)
    {
        var text = call.GetString(0);
        var pattern = call.GetString(1);
        var replacement = call[2];
        var maxCount = call.GetWrappedInt32(3, int.MaxValue);
        var isValid = replacement.Type
            is LuaValueType.String or LuaValueType.Number or LuaValueType.Function or LuaValueType.Table;
        call.CheckArgument(isValid, 2, "string/function/table expected");

        // An anchored pattern can match only at the start.
        if (pattern.StartsWith('^'))
        {
            maxCount = Math.Min(maxCount, 1);
        }

        var matcher = new PatternMatcher(call, text, pattern);
        var result = new StringBuilder();
        using var root = call.Context.Hold(result);
        var count = 0;
        var offset = 0;
        while (count < maxCount && offset <= text.Length && matcher.Find(offset) is { } match)
        {
            count++;
            call.Append(result, text.AsSpan(offset..match.Start));
            call.Append(result, GetReplacement(call, matcher, match, replacement));
            offset = match.End;

            // After an empty match, one character is copied so that the search makes progress.
            if (match.End == match.Start)
            {
                result.Append(text, offset, offset < text.Length ? 1 : 0);
                offset++;
            }
        }

        call.Append(result, text.AsSpan(Math.Min(offset, text.Length)));
        return call.Return(call.CreateString(result), count);
    }

    private static string GetReplacement(
        LuaCall call, PatternMatcher matcher, (int Start, int End) match, LuaValue replacement)
    {
        if (LuaConvert.AsString(replacement) is { } template)
        {
            return template.Contains('%', StringComparison.Ordinal)
                ? ExpandTemplate(call, matcher, match, template)
                : template;
        }

        call.Context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
        var value = replacement.TryRead<LuaTable>(out var table)
            ? Metatables.Index(call, table, matcher.GetCapture(0, match))
            : call.Invoke(replacement, matcher.GetCaptures(match)).FirstOrDefault();

        // Nil and false keep the original text.
        if (!value.ToBoolean())
        {
            return matcher.GetMatchedText(match);
        }

        return LuaConvert.AsString(value)
            ?? throw call.Error($"invalid replacement value (a {LuaConvert.GetTypeName(value)})");
    }

    /// <summary>
    /// Expands <c>%0</c> to the match and <c>%1</c> to <c>%9</c> to its captures. Any other character after <c>%</c>
    /// is literal.
    /// </summary>
    private static string ExpandTemplate(
        LuaCall call, PatternMatcher matcher, (int Start, int End) match, string template)
    {
        var result = new StringBuilder();
        var context = call.Context;
        for (var i = 0; i < template.Length; i++)
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerCharacter);
            if (template[i] != '%')
            {
                result.Append(template[i]);
                continue;
            }

            i++;
            var escaped = i < template.Length ? template[i] : '\0';
            if (!char.IsAsciiDigit(escaped))
            {
                result.Append(escaped);
                continue;
            }

            call.Append(result, escaped == '0'
                ? matcher.GetMatchedText(match)
                : LuaConvert.AsString(matcher.GetCapture(escaped - '1', match)));
        }

        return call.CreateString(result);
    }
}
