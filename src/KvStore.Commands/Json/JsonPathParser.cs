using System.Buffers.Text;
using System.Text.Json;
using System.Text.Unicode;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Parses a <see cref="JsonPath"/> by recursive descent. Spaces may stand between any two tokens.</summary>
internal ref struct JsonPathParser(ReadOnlySpan<byte> text)
{
    private const int MaxBytes = 64 << 10;
    private const int MaxNesting = 32; // Of filters and parentheses.

    // Redis needs brackets and quotes for a name that is not ASCII.
    private static readonly SearchValues<byte> NameBytes = SearchValues.Create(
    [
        .. Enumerable.Range(0, byte.MaxValue + 1)
            .Where(code => code > sbyte.MaxValue || char.IsAsciiLetterOrDigit((char)code))
            .Select(code => (byte)code),
        .. "-_`~+#%$^/:"u8,
    ]);

    private static readonly SearchValues<byte> ScalarEnds = SearchValues.Create(" )]&|=!<>[{"u8);

    private readonly ReadOnlySpan<byte> _text = text;
    private ReadOnlySpan<byte> _rest = text;
    private int _nesting;

    /// <exception cref="CommandException">The path is invalid. The message says where and why.</exception>
    public static JsonPath Parse(ReadOnlySpan<byte> text)
    {
        CommandException.ThrowIfOverLimit("ERR the JSON path is too long", text.Length, MaxBytes);
        CommandException.ThrowIf(!Utf8.IsValid(text), "ERR the JSON path is not UTF-8");
        if (text is [(byte)'.'])
        {
            return JsonPath.Default;
        }

        var isLegacy = text is not ([(byte)'$'] or [(byte)'$', (byte)'.' or (byte)'[', ..]);
        var parser = new JsonPathParser(text) { _rest = isLegacy ? text : text[1..] };
        var selectors = parser.ReadSelectors();
        parser.SkipSpaces();
        return parser._rest.IsEmpty && !(isLegacy && selectors is [])
            ? new JsonPath(selectors, isLegacy)
            : throw parser.Expected(selectors is [] ? "a name, '.' or '['" : "'.' or '['");
    }

    private readonly CommandException Expected(string expected) =>
        new($"ERR invalid JSON path at position {_text.Length - _rest.Length + 1}: expected {expected}");

    private void SkipSpaces() => _rest = _rest.TrimStart((byte)' ');

    private bool Accept(ReadOnlySpan<byte> token)
    {
        SkipSpaces();
        var isNext = _rest.StartsWith(token);
        _rest = isNext ? _rest[token.Length..] : _rest;
        return isNext;
    }

    private void Require(ReadOnlySpan<byte> token)
    {
        if (!Accept(token))
        {
            throw Expected($"'{Encoding.ASCII.GetString(token)}'");
        }
    }

    // The first name needs no dot.
    private JsonSelector[] ReadSelectors()
    {
        List<JsonSelector> selectors = TryReadName() is { } first ? [first] : [];
        while (true)
        {
            var isDescent = Accept(".."u8);
            if (isDescent)
            {
                selectors.Add(new JsonSelector.Descendants());
            }

            var hasDot = isDescent || Accept("."u8);
            if (Accept("["u8))
            {
                selectors.Add(ReadBracketed());
                Require("]"u8);
            }
            else if (hasDot)
            {
                selectors.Add(TryReadName() ?? throw Expected("a name, '*' or '['"));
            }
            else
            {
                return [.. selectors];
            }
        }
    }

    private JsonSelector? TryReadName()
    {
        if (Accept("*"u8))
        {
            return new JsonSelector.Children();
        }

        var name = _rest.IndexOfAnyExcept(NameBytes) is >= 0 and var end ? _rest[..end] : _rest;
        _rest = _rest[name.Length..];
        return name.IsEmpty ? null : new JsonSelector.Names([(byte[])[(byte)'"', .. name, (byte)'"']]);
    }

    private JsonSelector ReadBracketed()
    {
        if (Accept("*"u8))
        {
            return new JsonSelector.Children();
        }

        if (Accept("?"u8))
        {
            return new JsonSelector.Children(ReadAlternatives());
        }

        if (TryReadString() is { } name)
        {
            List<ReadOnlyMemory<byte>> names = [name];
            while (Accept(","u8))
            {
                names.Add(TryReadString() ?? throw Expected("a name in quotes"));
            }

            return new JsonSelector.Names([.. names]);
        }

        var first = TryReadInteger();
        if (Accept(":"u8))
        {
            var end = TryReadInteger() ?? long.MaxValue;
            var step = (Accept(":"u8) ? TryReadInteger() : null) ?? 1;
            return step > 0
                ? new JsonSelector.Slice(first ?? 0, end, int.CreateSaturating(step))
                : throw Expected("a positive step");
        }

        List<long> indexes = [first ?? throw Expected("an index, a slice, a name in quotes, '*' or '?'")];
        while (Accept(","u8))
        {
            indexes.Add(TryReadInteger() ?? throw Expected("an index"));
        }

        return new JsonSelector.Indexes([.. indexes]);
    }

    // An index beyond 64 bits is as good as the largest one.
    private long? TryReadInteger()
    {
        SkipSpaces();
        var signBytes = _rest is [(byte)'-', ..] ? 1 : 0;
        var digits = _rest[signBytes..].IndexOfAnyExceptInRange((byte)'0', (byte)'9');
        if (digits <= 0)
        {
            return null;
        }

        var isInRange = Utf8Parser.TryParse(_rest, out long number, out _);
        _rest = _rest[(signBytes + digits)..];
        return isInRange ? number : signBytes > 0 ? long.MinValue : long.MaxValue;
    }

    // Returns a JSON string. In a path, a backslash escapes only the quote and itself.
    private ReadOnlyMemory<byte>? TryReadString()
    {
        SkipSpaces();
        if (_rest is not [((byte)'"' or (byte)'\'') and var quote, ..])
        {
            return null;
        }

        var content = new ArrayBufferWriter<byte>();
        for (_rest = _rest[1..]; _rest.IndexOfAny(quote, (byte)'\\') is >= 0 and var end;)
        {
            content.Write(_rest[..end]);
            var isLast = _rest[end] == quote;
            _rest = _rest[(end + 1)..];
            if (isLast)
            {
                return JsonText.Quote(content.WrittenSpan);
            }

            if (_rest is not [var escaped, ..] || (escaped != quote && escaped != '\\'))
            {
                throw Expected("the quote or a second backslash after a backslash");
            }

            content.Write([escaped]);
            _rest = _rest[1..];
        }

        _rest = [];
        throw Expected("the closing quote");
    }

    private JsonCondition ReadAlternatives()
    {
        if (++_nesting > MaxNesting)
        {
            throw Expected($"at most {MaxNesting} levels of filters and parentheses");
        }

        List<List<JsonCondition>> alternatives = [];
        do
        {
            alternatives.Add([ReadCondition()]);
            while (Accept("&&"u8))
            {
                alternatives[^1].Add(ReadCondition());
            }
        }
        while (Accept("||"u8));
        _nesting--;
        return alternatives is [[var only]]
            ? only
            : (document, current) => alternatives.Exists(all => all.TrueForAll(holds => holds(document, current)));
    }

    private JsonCondition ReadCondition()
    {
        if (Accept("("u8))
        {
            var inner = ReadAlternatives();
            Require(")"u8);
            return inner;
        }

        var left = ReadOperand();
        foreach (var symbol in JsonFilter.Operators)
        {
            if (Accept(Encoding.ASCII.GetBytes(symbol)))
            {
                return JsonFilter.Compare(left, symbol, ReadOperand());
            }
        }

        return (document, current) =>
        {
            document.Charge(items: 1);
            return left(document, current).Count > 0;
        };
    }

    private JsonOperand ReadOperand()
    {
        var isRelative = Accept("@"u8);
        if (isRelative || Accept("$"u8))
        {
            var path = new JsonPath(ReadSelectors(), isLegacy: false);
            return (document, current) => path.Select(document, isRelative ? current : null);
        }

        List<JsonItem> literal = [JsonItem.Create(TryReadString() is { } quoted ? new JsonText(quoted) : ReadScalar())];
        return (_, _) => literal;
    }

    private JsonText ReadScalar()
    {
        var word = _rest.IndexOfAny(ScalarEnds) is >= 0 and var end ? _rest[..end] : _rest;
        try
        {
            var scalar = JsonText.Parse(word);
            _rest = _rest[word.Length..];
            return scalar;
        }
        catch (JsonException)
        {
            throw Expected("'@', '$', a number, a string in quotes, true, false or null");
        }
    }
}
