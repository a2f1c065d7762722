using System.Runtime.CompilerServices;
using Lua;

namespace KvStore.Scripting;

/// <summary>A backtracking matcher for Lua patterns that charges the script for its work.</summary>
/// <remarks>
/// Lua-CSharp's matcher cannot be interrupted, and a short pattern can backtrack for hours. In this class,
/// <c>textPos</c> and <c>patternPos</c> are zero-based offsets, and an <em>item</em> is the part of a pattern that
/// matches one character: a literal, <c>.</c>, a class such as <c>%d</c>, or a set in brackets. Each <c>Match*</c>
/// method returns the offset in the text at which its match ends, or <see cref="NoMatch"/>.
/// </remarks>
internal sealed class PatternMatcher(LuaCall call, string text, string pattern)
{
    private const int MaxCaptures = 32;
    private const int MaxUncheckedDepth = 50;
    private const int NanosecondsPerOperation = 5;
    private const int ComparedCharactersPerOperation = 32;
    private const int NoMatch = -1;

    // Special capture lengths.
    private const int UnfinishedCapture = -1;
    private const int PositionCapture = -2;

    private readonly List<(int Start, int Length)> _captures = [];
    private readonly ScriptContext _context = call.Context;
    private int _depth;

    /// <summary>Returns the first match at or after an offset, or null. <c>End</c> is exclusive.</summary>
    public (int Start, int End)? Find(int offset)
    {
        var isAnchored = pattern.StartsWith('^');
        var lastStart = isAnchored ? offset : text.Length;
        for (var start = offset; start <= lastStart; start++)
        {
            _captures.Clear();
            var end = MatchRest(start, isAnchored ? 1 : 0);
            if (end != NoMatch)
            {
                return (start, end);
            }
        }

        return null;
    }

    /// <summary>Returns the captures of the most recent match.</summary>
    /// <param name="defaultToMatch">Whether a pattern without captures yields the matched text.</param>
    public LuaValue[] GetCaptures((int Start, int End) match, bool defaultToMatch = true)
    {
        var captures = new LuaValue[defaultToMatch ? Math.Max(_captures.Count, 1) : _captures.Count];
        for (var i = 0; i < captures.Length; i++)
        {
            captures[i] = GetCapture(i, match);
        }

        return captures;
    }

    /// <summary>Returns one capture. In a pattern without captures, capture 0 is the matched text.</summary>
    public LuaValue GetCapture(int index, (int Start, int End) match)
    {
        if (index >= _captures.Count)
        {
            return index == 0 ? GetMatchedText(match) : throw call.Error("invalid capture index");
        }

        var (start, length) = _captures[index];
        return length switch
        {
            PositionCapture => start + 1,
            UnfinishedCapture => throw call.Error("unfinished capture"),
            _ => Substring(start, length),
        };
    }

    public string GetMatchedText((int Start, int End) match) => Substring(match.Start, match.End - match.Start);

    /// <summary>Whether a character is in a class such as <c>%d</c>. An uppercase name means the complement.</summary>
    private static bool IsInClass(char c, char className)
    {
        bool? isMember = char.ToLowerInvariant(className) switch
        {
            'a' => char.IsAsciiLetter(c),
            'c' => c is < ' ' or '\x7F',
            'd' => char.IsAsciiDigit(c),
            'l' => char.IsAsciiLetterLower(c),
            'p' => c is > ' ' and < '\x7F' && !char.IsAsciiLetterOrDigit(c),
            's' => c is ' ' or (>= '\t' and <= '\r'),
            'u' => char.IsAsciiLetterUpper(c),
            'w' => char.IsAsciiLetterOrDigit(c),
            'x' => char.IsAsciiHexDigit(c),
            'z' => c == '\0',
            _ => null,
        };

        // Any other character after % is an escaped literal.
        return isMember.HasValue ? isMember.Value != char.IsAsciiLetterUpper(className) : c == className;
    }

    /// <summary>Matches the remainder of the pattern. All recursion passes through here, which bounds it.</summary>
    private int MatchRest(int textPos, int patternPos)
    {
        CountOperation();
        _depth++;
        call.ThrowIf(
            _depth > MaxUncheckedDepth && !RuntimeHelpers.TryEnsureSufficientExecutionStack(), "pattern too complex");
        var end = MatchSequence(textPos, patternPos);
        _depth--;
        return end;
    }

    private int MatchSequence(int textPos, int patternPos)
    {
        while (patternPos < pattern.Length && textPos != NoMatch)
        {
            CountOperation();
            var next = PeekPattern(patternPos + 1);
            switch (pattern[patternPos])
            {
                case '(' when next == ')':
                    return MatchCaptureStart(textPos, patternPos + 2, PositionCapture);
                case '(':
                    return MatchCaptureStart(textPos, patternPos + 1, UnfinishedCapture);
                case ')':
                    return MatchCaptureEnd(textPos, patternPos + 1);
                case '$' when patternPos + 1 == pattern.Length:
                    return textPos == text.Length ? textPos : NoMatch;
                case '%' when next == 'b':
                    textPos = MatchBalanced(textPos, patternPos + 2);
                    patternPos += 4;
                    break;
                case '%' when next == 'f':
                    textPos = MatchFrontier(textPos, patternPos + 2, out patternPos);
                    break;
                case '%' when char.IsAsciiDigit(next):
                    textPos = MatchBackReference(textPos, captureIndex: next - '1');
                    patternPos += 2;
                    break;
                default:
                    var itemEnd = FindItemEnd(patternPos);
                    if (PeekPattern(itemEnd) is '*' or '+' or '-' or '?')
                    {
                        return MatchRepetition(textPos, patternPos, itemEnd);
                    }

                    textPos = IsItemMatch(textPos, patternPos, itemEnd) ? textPos + 1 : NoMatch;
                    patternPos = itemEnd;
                    break;
            }
        }

        return textPos;
    }

    /// <summary>Matches an item with the quantifier at <paramref name="itemEnd"/>, and then the remainder.</summary>
    private int MatchRepetition(int textPos, int itemStart, int itemEnd) => pattern[itemEnd] switch
    {
        '*' => MatchGreedy(textPos, itemStart, itemEnd, minCount: 0, maxCount: int.MaxValue),
        '+' => MatchGreedy(textPos, itemStart, itemEnd, minCount: 1, maxCount: int.MaxValue),
        '?' => MatchGreedy(textPos, itemStart, itemEnd, minCount: 0, maxCount: 1),
        _ => MatchLazy(textPos, itemStart, itemEnd),
    };

    private int MatchGreedy(int textPos, int itemStart, int itemEnd, int minCount, int maxCount)
    {
        var count = 0;
        while (count < maxCount && IsItemMatch(textPos + count, itemStart, itemEnd))
        {
            count++;
        }

        for (; count >= minCount; count--)
        {
            var end = MatchRest(textPos + count, itemEnd + 1);
            if (end != NoMatch)
            {
                return end;
            }
        }

        return NoMatch;
    }

    private int MatchLazy(int textPos, int itemStart, int itemEnd)
    {
        while (true)
        {
            var end = MatchRest(textPos, itemEnd + 1);
            if (end != NoMatch || !IsItemMatch(textPos, itemStart, itemEnd))
            {
                return end;
            }

            textPos++;
        }
    }

    private int MatchCaptureStart(int textPos, int patternPos, int captureKind)
    {
        call.ThrowIf(_captures.Count == MaxCaptures, "too many captures");
        _captures.Add((textPos, captureKind));
        var end = MatchRest(textPos, patternPos);
        if (end == NoMatch)
        {
            _captures.RemoveAt(_captures.Count - 1);
        }

        return end;
    }

    private int MatchCaptureEnd(int textPos, int patternPos)
    {
        var index = _captures.FindLastIndex(static capture => capture.Length == UnfinishedCapture);
        call.ThrowIf(index < 0, "invalid pattern capture");
        var start = _captures[index].Start;
        _captures[index] = (start, textPos - start);
        var end = MatchRest(textPos, patternPos);
        if (end == NoMatch)
        {
            _captures[index] = (start, UnfinishedCapture);
        }

        return end;
    }

    /// <summary>Matches <c>%bxy</c>: text from an x to the y that balances it.</summary>
    private int MatchBalanced(int textPos, int patternPos)
    {
        call.ThrowIf(patternPos + 1 >= pattern.Length, "unbalanced pattern");
        var open = pattern[patternPos];
        var close = pattern[patternPos + 1];
        var nesting = 0;
        for (var i = textPos; i < text.Length; i++)
        {
            CountOperation();
            if (i > textPos && text[i] == close)
            {
                nesting--;
            }
            else if (text[i] == open)
            {
                nesting++;
            }

            if (nesting == 0)
            {
                return i > textPos ? i + 1 : NoMatch;
            }
        }

        return NoMatch;
    }

    /// <summary>Matches <c>%f[set]</c>: the boundary between a character outside the set and one inside it.</summary>
    private int MatchFrontier(int textPos, int setStart, out int setEnd)
    {
        call.ThrowIf(PeekPattern(setStart) != '[', "missing '[' after '%f' in pattern");
        setEnd = FindItemEnd(setStart);
        var previous = textPos > 0 ? text[textPos - 1] : '\0';
        var current = textPos < text.Length ? text[textPos] : '\0';
        return !IsInSet(previous, setStart, setEnd) && IsInSet(current, setStart, setEnd) ? textPos : NoMatch;
    }

    private int MatchBackReference(int textPos, int captureIndex)
    {
        call.ThrowIf(
            captureIndex < 0 || captureIndex >= _captures.Count || _captures[captureIndex].Length < 0,
            "invalid capture index");
        var (start, length) = _captures[captureIndex];
        var commonLength = text.AsSpan(textPos).CommonPrefixLength(text.AsSpan(start, length));
        _context.ChargeNanoseconds(commonLength / ComparedCharactersPerOperation * NanosecondsPerOperation);
        return commonLength == length ? textPos + length : NoMatch;
    }

    /// <summary>Returns the offset in the pattern just past the item.</summary>
    private int FindItemEnd(int itemStart)
    {
        if (pattern[itemStart] == '%')
        {
            return itemStart + 1 < pattern.Length
                ? itemStart + 2
                : throw call.Error("malformed pattern (ends with '%')");
        }

        if (pattern[itemStart] != '[')
        {
            return itemStart + 1;
        }

        // The first member of a set is skipped without a check, because it may be a literal ].
        var position = PeekPattern(itemStart + 1) == '^' ? itemStart + 2 : itemStart + 1;
        do
        {
            _context.ChargeNanoseconds(ScriptContext.NanosecondsPerCharacter);
            position += PeekPattern(position) == '%' ? 2 : 1;
            call.ThrowIf(position >= pattern.Length, "malformed pattern (missing ']')");
        }
        while (pattern[position] != ']');

        return position + 1;
    }

    private bool IsItemMatch(int textPos, int itemStart, int itemEnd)
    {
        CountOperation();
        return textPos < text.Length && pattern[itemStart] switch
        {
            '.' => true,
            '%' => IsInClass(text[textPos], pattern[itemStart + 1]),
            '[' => IsInSet(text[textPos], itemStart, itemEnd),
            var literal => literal == text[textPos],
        };
    }

    private bool IsInSet(char c, int setStart, int setEnd)
    {
        var isNegated = pattern[setStart + 1] == '^';
        var closingBracket = setEnd - 1;
        var i = setStart + (isNegated ? 2 : 1);
        var isFound = false;
        while (i < closingBracket && !isFound)
        {
            _context.ChargeNanoseconds(ScriptContext.NanosecondsPerCharacter);
            if (pattern[i] == '%')
            {
                isFound = IsInClass(c, pattern[i + 1]);
                i += 2;
            }
            else if (pattern[i + 1] == '-' && i + 2 < closingBracket)
            {
                isFound = c >= pattern[i] && c <= pattern[i + 2];
                i += 3;
            }
            else
            {
                isFound = c == pattern[i];
                i++;
            }
        }

        return isFound != isNegated;
    }

    /// <summary>Returns a character of the pattern, or NUL past its end.</summary>
    private char PeekPattern(int patternPos) => patternPos < pattern.Length ? pattern[patternPos] : '\0';

    private string Substring(int start, int length)
    {
        call.ChargeString(length);
        return text.Substring(start, length);
    }

    private void CountOperation() => _context.ChargeNanoseconds(NanosecondsPerOperation);
}
