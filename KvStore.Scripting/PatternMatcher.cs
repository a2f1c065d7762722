using Lua;

namespace KvStore.Scripting;

/// <summary>
/// Finds a pattern of Lua in text. The library's own has no bound: a short pattern can take hours, and nothing could
/// end it.
/// </summary>
internal sealed class PatternMatcher(LuaCall call, string text, string pattern)
{
    private const int CapturesMax = 32;
    private const int DepthMax = 200;
    private const int MovesInStep = 200;
    private const int Open = -1; // The length of a capture that has no end yet.
    private const int Position = -2; // Of one that is a place.

    private readonly List<(int Start, int Length)> _captures = [];
    private int _depth;
    private int _moves;

    /// <summary>Looks for the first match at a place or behind it.</summary>
    /// <returns>Null when there is none.</returns>
    public (int Start, int End)? Find(int start)
    {
        var isAnchored = pattern.StartsWith('^');
        for (var last = isAnchored ? start : text.Length; start <= last; start++)
        {
            _captures.Clear();
            if (Match(start, isAnchored ? 1 : 0) is >= 0 and var end)
            {
                return (start, end);
            }
        }

        return null;
    }

    /// <summary>The values of the match that was found: its captures, or else itself.</summary>
    public LuaValue[] Values((int Start, int End) match, bool withWhole = true) =>
        [
            .. Enumerable.Range(0, withWhole ? Math.Max(_captures.Count, 1) : _captures.Count)
                .Select(i => Value(i, match))
        ];

    public string Whole((int Start, int End) match) => Part(match.Start, match.End - match.Start);

    public LuaValue Value(int index, (int Start, int End) match)
    {
        if (index >= _captures.Count)
        {
            return index == 0 ? Whole(match) : throw call.Error("invalid capture index");
        }

        var (start, length) = _captures[index];
        return length == Position ? start + 1
            : length >= 0 ? Part(start, length)
            : throw call.Error("unfinished capture");
    }

    /// <returns>Where the match ends; -1 for none.</returns>
    private int Match(int at, int from)
    {
        if (++_depth > DepthMax)
        {
            throw call.Error("pattern too complex");
        }

        var end = MatchItems(at, from);
        _depth--;
        return end;
    }

    private int MatchItems(int at, int from)
    {
        while (from < pattern.Length)
        {
            CountMove();
            switch (pattern[from])
            {
                case '(':
                    return pattern.AsSpan(from + 1).StartsWith(")")
                        ? Begin(at, from + 2, Position)
                        : Begin(at, from + 1, Open);
                case ')':
                    return End(at, from + 1);
                case '$' when from + 1 == pattern.Length:
                    return at == text.Length ? at : -1;
                case '%' when from + 1 < pattern.Length && pattern[from + 1] is 'b' or 'f' or (>= '0' and <= '9'):
                    (at, from) = MatchSpecial(at, from);
                    break;
                default:
                    var next = EndOfItem(from);
                    if (next < pattern.Length && pattern[next] is '*' or '+' or '-' or '?')
                    {
                        return Repeat(at, from, next);
                    }

                    at = IsMatch(at, from, next) ? at + 1 : -1;
                    from = next;
                    break;
            }

            if (at < 0)
            {
                return -1;
            }
        }

        return at;
    }

    private int Repeat(int at, int from, int next)
    {
        var least = pattern[next] == '+' ? 1 : 0;
        var most = pattern[next] == '?' ? 1 : int.MaxValue;
        var isShortest = pattern[next] == '-';
        var count = 0;
        while (!isShortest && count < most && IsMatch(at + count, from, next))
        {
            count++;
        }

        for (; count >= least; count += isShortest ? 1 : -1)
        {
            if (Match(at + count, next + 1) is >= 0 and var end)
            {
                return end;
            }

            if (isShortest && !IsMatch(at + count, from, next))
            {
                break;
            }
        }

        return -1;
    }

    private int Begin(int at, int from, int length)
    {
        _captures.Add(_captures.Count < CapturesMax ? (at, length) : throw call.Error("too many captures"));
        var end = Match(at, from);
        _captures.RemoveRange(_captures.Count - 1, end < 0 ? 1 : 0);
        return end;
    }

    private int End(int at, int from)
    {
        var last = _captures.FindLastIndex(static capture => capture.Length == Open);
        var start = last >= 0 ? _captures[last].Start : throw call.Error("invalid pattern capture");
        _captures[last] = (start, at - start);
        var end = Match(at, from);
        _captures[last] = (start, end < 0 ? Open : at - start);
        return end;
    }

    private (int At, int From) MatchSpecial(int at, int from) => pattern[from + 1] switch
    {
        'b' => (MatchBalance(at, from + 2), from + 4),
        'f' => MatchFrontier(at, from + 2),
        _ => (MatchCapture(at, pattern[from + 1] - '1'), from + 2),
    };

    // Text between two signs, with as many of the one as of the other.
    private int MatchBalance(int at, int from)
    {
        if (from + 1 >= pattern.Length)
        {
            throw call.Error("unbalanced pattern");
        }

        var depth = 0;
        for (var i = at; i < text.Length; i++)
        {
            CountMove();
            depth += text[i] == pattern[from + 1] && i > at ? -1 : text[i] == pattern[from] ? 1 : 0;
            if (depth == 0)
            {
                return i > at ? i + 1 : -1;
            }
        }

        return -1;
    }

    // A place where a set begins to match.
    private (int At, int From) MatchFrontier(int at, int from)
    {
        if (from >= pattern.Length || pattern[from] != '[')
        {
            throw call.Error("missing '[' after '%f' in pattern");
        }

        var next = EndOfItem(from);
        var isOne = !IsInSet(at == 0 ? '\0' : text[at - 1], from, next)
            && IsInSet(at < text.Length ? text[at] : '\0', from, next);
        return (isOne ? at : -1, next);
    }

    private int MatchCapture(int at, int index)
    {
        if (index < 0 || index >= _captures.Count || _captures[index].Length < 0)
        {
            throw call.Error("invalid capture index");
        }

        var (start, length) = _captures[index];
        return text.AsSpan(at).StartsWith(text.AsSpan(start, length), StringComparison.Ordinal) ? at + length : -1;
    }

    private int EndOfItem(int from)
    {
        if (pattern[from] == '%')
        {
            return from + 1 < pattern.Length ? from + 2 : throw call.Error("malformed pattern (ends with '%')");
        }

        if (pattern[from] != '[')
        {
            return from + 1;
        }

        var at = from + 1 < pattern.Length && pattern[from + 1] == '^' ? from + 2 : from + 1;
        do
        {
            at += at < pattern.Length && pattern[at] == '%' ? 2 : 1; // A ] that comes first is one of the set.
            if (at >= pattern.Length)
            {
                throw call.Error("malformed pattern (missing ']')");
            }
        }
        while (pattern[at] != ']');
        return at + 1;
    }

    private bool IsMatch(int at, int from, int next)
    {
        CountMove();
        return at < text.Length && pattern[from] switch
        {
            '.' => true,
            '%' => IsInClass(text[at], pattern[from + 1]),
            '[' => IsInSet(text[at], from, next),
            var sign => sign == text[at],
        };
    }

    private bool IsInSet(char sign, int from, int next)
    {
        var isOther = pattern[from + 1] == '^';
        var isFound = false;
        for (var i = from + (isOther ? 2 : 1); i < next - 1 && !isFound; i++)
        {
            var isRange = pattern[i] != '%' && pattern[i + 1] == '-' && i + 2 < next - 1;
            isFound = pattern[i] == '%' ? IsInClass(sign, pattern[++i])
                : sign >= pattern[i] && sign <= pattern[isRange ? i + 2 : i];
            i += isRange ? 2 : 0;
        }

        return isFound != isOther;
    }

    private static bool IsInClass(char sign, char name)
    {
        bool? isIn = char.ToLowerInvariant(name) switch
        {
            'a' => char.IsAsciiLetter(sign),
            'c' => sign is < ' ' or '\x7F',
            'd' => char.IsAsciiDigit(sign),
            'l' => char.IsAsciiLetterLower(sign),
            'p' => sign is > ' ' and < '\x7F' && !char.IsAsciiLetterOrDigit(sign),
            's' => sign is ' ' or (>= '\t' and <= '\r'),
            'u' => char.IsAsciiLetterUpper(sign),
            'w' => char.IsAsciiLetterOrDigit(sign),
            'x' => char.IsAsciiHexDigit(sign),
            'z' => sign == '\0',
            _ => null,
        };
        return isIn is { } found ? found != char.IsAsciiLetterUpper(name) : sign == name;
    }

    private string Part(int start, int length)
    {
        call.CheckLength(length);
        return text.Substring(start, length);
    }

    private void CountMove()
    {
        if (++_moves % MovesInStep == 0)
        {
            call.ScriptRun.Charge(1);
        }
    }
}
