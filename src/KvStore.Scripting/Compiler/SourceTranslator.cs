using Lua;

namespace KvStore.Scripting;

/// <summary>
/// Translates the tokens of Redis's Lua 5.1 into those of Lua 5.2, which Lua-CSharp parses. Lines keep their numbers.
/// </summary>
/// <remarks>
/// <list type="bullet">
/// <item><c>goto</c> and <c>_ENV</c> are ordinary names, so they get a suffix, and <c>::</c> is not a token.</item>
/// <item>An unknown escape in a string, such as <c>\.</c> or <c>\x</c>, is the character itself.</item>
/// <item>A number becomes decimal, because Lua-CSharp rejects a hexadecimal one before most operators.</item>
/// <item>A vararg function has the local <c>arg</c>, which lists its varargs unless it uses <c>...</c>.</item>
/// <item>A block starts with an empty statement, so that even an empty one counts toward the nesting limit.</item>
/// </list>
/// The translator knows no grammar. It copies what it does not understand, and leaves the error to the parser.
/// </remarks>
internal sealed class SourceTranslator(string source)
{
    // The parser refuses a million lines, so all lines after this one share its number.
    private const int MaxLine = 900_000;

    // The parser resolves the breaks of a loop in quadratic time, during which its timeout cannot stop it.
    private const int MaxBreaks = 30_000;

    private const string VarArgTable = "={n=_ENV.select('#',...),...}";

    // Random, so that no string in a script is mistaken for a renamed word.
    private static readonly string NameSuffix = $"_{Random.Shared.NextInt64():x}";
    private static readonly string RenamedGoto = $"goto{NameSuffix}";
    private static readonly string RenamedEnv = $"_ENV{NameSuffix}";

    private static readonly SearchValues<char> WordCharacters =
        SearchValues.Create("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz");

    private static readonly SearchValues<char> MantissaCharacters = SearchValues.Create("0123456789.");
    private static readonly SearchValues<char> Escapes = SearchValues.Create("abfnrtv\\\"'\n\r0123456789");

    // Without the space, the parser would skip a first line that starts with #.
    private readonly StringBuilder _output = new(" ", source.Length + 1);
    private readonly Stack<FunctionScope> _functions = new();
    private readonly List<int> _varArgTableOffsets = [];
    private int _position;
    private int _lineBreakCount;
    private int _breakCount;
    private int _blockDepth;

    private ReadOnlySpan<char> Rest => source.AsSpan(_position);

    /// <summary>Returns the Lua 5.2 text of a source, in time that is linear in its length.</summary>
    /// <exception cref="LuaCompileException">A token is malformed, or there are too many breaks.</exception>
    public static char[] Translate(string source)
    {
        var translator = new SourceTranslator(source);
        while (translator._position < source.Length)
        {
            translator.TranslateToken();
        }

        return translator.InsertVarArgTables();
    }

    /// <summary>Returns the name that the source has for a name or a string constant of the translated text.</summary>
    public static string RestoreName(string name) => name == RenamedGoto ? "goto" : name == RenamedEnv ? "_ENV" : name;

    /// <summary>Restores the names in a message about the translated text.</summary>
    public static string RestoreNames(string message) => message.Replace(NameSuffix, "", StringComparison.Ordinal);

    // Returns the length of the long string at the start of a text, or 0 if there is none, or -1 if it is unfinished.
    private static int MeasureLongString(ReadOnlySpan<char> text)
    {
        var level = text is ['[', .. var rest] ? rest.IndexOfAnyExcept('=') : -1;
        if (level < 0 || text[level + 1] != '[')
        {
            return 0;
        }

        for (var end = level + 2; text[end..].IndexOf(']') is >= 0 and var distance;)
        {
            end += distance + 1;
            if (text[end..].IndexOfAnyExcept('=') == level && text[end + level] == ']')
            {
                return end + level + 1;
            }
        }

        return -1;
    }

    private void TranslateToken()
    {
        switch (Rest)
        {
            case ['\n' or '\r', ..]:
                SkipKeepingLineBreaks(Rest is ['\r', '\n', ..] or ['\n', '\r', ..] ? 2 : 1);
                break;
            case ['-', '-', ..]:
                SkipComment();
                break;
            case ['"' or '\'', ..]:
                TranslateString();
                break;
            case ['[', '=', ..] when MeasureLongString(Rest) == 0:
                throw CreateError("invalid long string delimiter near '[='");
            case ['[', ..]:
                var length = MeasureLongString(Rest);
                Copy(length < 0 ? Rest.Length : Math.Max(length, 1));
                break;
            case ['.', '.', '.', ..]:
                TranslateVarArgs();
                break;
            case ['.', '.', ..]:
                Copy(2);
                break;
            case [>= '0' and <= '9', ..] or ['.', >= '0' and <= '9', ..]:
                TranslateNumber();
                break;
            case [':', ':', ..]:
                Copy(1).Append(' ');
                break;
            case [')', ..] when _functions.TryPeek(out var function) && function.BodyOffset is null:
                Copy(1).Append(function.IsVarArg ? "local arg" : "");
                function.BodyOffset = _output.Length;
                _output.Append(';');
                break;
            case [var first, ..] when WordCharacters.Contains(first):
                TranslateWord();
                break;
            default:
                Copy(1);
                break;
        }
    }

    private void TranslateWord()
    {
        var word = source.AsSpan(_position, Count(WordCharacters, _position));
        Copy(word.Length);
        switch (word)
        {
            case "goto" or "_ENV":
                _output.Append(NameSuffix);
                break;
            case "break" when ++_breakCount > MaxBreaks:
                throw CreateError($"chunk has more than {MaxBreaks} breaks");
            case "arg" when _functions.TryPeek(out var function):
                function.ArgOwner?.UsesArg = true;
                break;
            case "function":
                _functions.Push(new FunctionScope(_blockDepth++, _functions.FirstOrDefault()?.ArgOwner));
                break;
            case "do" or "if":
                _blockDepth++;
                break;
            case "end":
                EndBlock();
                break;
        }

        _output.Append(word is "do" or "then" or "else" or "repeat" ? ";" : "");
    }

    private void EndBlock()
    {
        _blockDepth--;
        if (_functions.TryPeek(out var function) && function.BlockDepth == _blockDepth)
        {
            _functions.Pop();
            if (function is { UsesArg: true, UsesVarArgs: false, BodyOffset: { } offset })
            {
                _varArgTableOffsets.Add(offset);
            }
        }
    }

    private void TranslateVarArgs()
    {
        Copy(3);
        if (_functions.TryPeek(out var function))
        {
            function.IsVarArg |= function.BodyOffset is null;
            function.UsesVarArgs |= function.BodyOffset is not null;
        }
    }

    // Lua takes digits and points, the start of an exponent, and any letters after them, and only then parses it all.
    private void TranslateNumber()
    {
        var end = _position + Count(MantissaCharacters, _position);
        end += source.AsSpan(end) is ['e' or 'E', '+' or '-', ..] ? 2 : 0;
        end += Count(WordCharacters, end);
        var text = source[_position..end];
        var number = LuaConvert.AsNumber(text) ?? throw CreateError($"malformed number near '{text}'");

        // The spaces keep the number apart from a point before or after it.
        _output.Append(' ').Append(double.IsFinite(number) ? number.ToString(CultureInfo.InvariantCulture) : "1e999");
        _output.Append(' ');
        _position = end;
    }

    private void TranslateString()
    {
        var quote = Rest[0];
        Copy(1);
        while (Rest.IndexOfAny(quote, '\\') is >= 0 and var length)
        {
            Copy(length);
            if (Rest is not ['\\', var escaped, ..])
            {
                Copy(1);
                return;
            }

            var isKnown = Escapes.Contains(escaped);
            _position += isKnown ? 0 : 1;
            Copy(isKnown ? 2 : 1);
        }

        Copy(Rest.Length);
    }

    private void SkipComment()
    {
        var length = MeasureLongString(Rest[2..]);
        if (length < 0)
        {
            Copy(Rest.Length);
            return;
        }

        var lineLength = length == 0 ? Rest.IndexOfAny('\n', '\r') : -1;
        SkipKeepingLineBreaks(length > 0 ? length + 2 : lineLength >= 0 ? lineLength : Rest.Length);
    }

    private void SkipKeepingLineBreaks(int length)
    {
        foreach (var c in Rest[..length])
        {
            var isKept = c is '\n' or '\r' && ++_lineBreakCount < MaxLine;
            if (isKept || _output[^1] != ' ')
            {
                _output.Append(isKept ? c : ' ');
            }
        }

        _output.Append(' '); // The parser quotes the wrong text for a token that starts a line.
        _position += length;
    }

    private LuaCompileException CreateError(string message) =>
        CompileError.Create(line: source.AsSpan(0, _position).Count('\n') + 1, message);

    private StringBuilder Copy(int length)
    {
        _position += length;
        return _output.Append(source, _position - length, length);
    }

    private int Count(SearchValues<char> characters, int start) =>
        source.AsSpan(start).IndexOfAnyExcept(characters) is >= 0 and var count ? count : source.Length - start;

    // Whether a function needs its table is known only at its end.
    private char[] InsertVarArgTables()
    {
        var text = new char[_output.Length + (_varArgTableOffsets.Count * VarArgTable.Length)];
        _output.CopyTo(0, text, _output.Length);
        _varArgTableOffsets.Sort();
        var end = _output.Length;
        for (var i = _varArgTableOffsets.Count - 1; i >= 0; i--)
        {
            var offset = _varArgTableOffsets[i];
            text.AsSpan(offset..end).CopyTo(text.AsSpan(offset + ((i + 1) * VarArgTable.Length)));
            VarArgTable.CopyTo(text.AsSpan(offset + (i * VarArgTable.Length)));
            end = offset;
        }

        return text;
    }

    private sealed class FunctionScope(int blockDepth, FunctionScope? outerArgOwner)
    {
        /// <summary>The number of blocks around the function.</summary>
        public int BlockDepth => blockDepth;

        /// <summary>Where the output continues after the parameters and <c>local arg</c>; null before that.</summary>
        public int? BodyOffset { get; set; }

        /// <summary>The innermost vararg function, whose local the name <c>arg</c> refers to here.</summary>
        public FunctionScope? ArgOwner => IsVarArg ? this : outerArgOwner;

        public bool IsVarArg { get; set; }

        public bool UsesArg { get; set; }

        public bool UsesVarArgs { get; set; }
    }
}
