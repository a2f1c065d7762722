namespace KvStore.Search;

/// <summary>Computes a value from the properties of a row.</summary>
/// <exception cref="CommandException">An operand is missing, or has the wrong type.</exception>
internal delegate PropertyValue Expression(PropertyValue[] row, Meter meter);

/// <summary>Parses the expressions of <c>APPLY</c> and <c>FILTER</c>, such as <c>@price * 2 &gt; 10</c>.</summary>
/// <param name="resolve">Returns the position in a row of the property with a name.</param>
internal sealed class ExpressionParser(ReadOnlyMemory<byte> text, Func<string, int> resolve)
{
    // Evaluating a chain of operators recurses once for each.
    private const int MaxOperands = 1_000;
    private const int NanosecondsPerOperand = 30;

    // From the loosest binding to the tightest. An operator precedes those that it starts with.
    private static readonly string[][] Operators =
        [["||"], ["&&"], ["==", "!=", "<=", ">=", "<", ">"], ["+", "-"], ["*", "/", "%"], ["^"]];

    private readonly TextCursor _cursor = new(text);
    private int _operandCount;

    /// <exception cref="CommandException">The expression is invalid.</exception>
    public Expression Parse()
    {
        var expression = ParseLevel(0);
        _cursor.SkipSpace();
        return _cursor.IsAtEnd ? expression : throw _cursor.Fail("expected an operator");
    }

    private static Expression Combine(string symbol, Expression left, Expression right) => symbol switch
    {
        "||" => (row, meter) => left(row, meter).IsTrue || right(row, meter).IsTrue,
        "&&" => (row, meter) => left(row, meter).IsTrue && right(row, meter).IsTrue,
        "==" => (row, meter) => PropertyValue.Compare(left(row, meter), right(row, meter)) == 0,
        "!=" => (row, meter) => PropertyValue.Compare(left(row, meter), right(row, meter)) != 0,
        "<" => (row, meter) => Order(left(row, meter), right(row, meter)) < 0,
        "<=" => (row, meter) => Order(left(row, meter), right(row, meter)) <= 0,
        ">" => (row, meter) => Order(left(row, meter), right(row, meter)) > 0,
        ">=" => (row, meter) => Order(left(row, meter), right(row, meter)) >= 0,
        "+" => (row, meter) => ToNumber(left(row, meter)) + ToNumber(right(row, meter)),
        "-" => (row, meter) => ToNumber(left(row, meter)) - ToNumber(right(row, meter)),
        "*" => (row, meter) => ToNumber(left(row, meter)) * ToNumber(right(row, meter)),
        "/" => (row, meter) => Divide(ToNumber(left(row, meter)), ToNumber(right(row, meter))),
        "%" => (row, meter) => ToNumber(left(row, meter)) % ToNumber(right(row, meter)),
        _ => (row, meter) => Math.Pow(ToNumber(left(row, meter)), ToNumber(right(row, meter))),
    };

    private static double Divide(double dividend, double divisor) => divisor == 0 ? double.NaN : dividend / divisor;

    // What is not a number, such as 1/0, is neither below nor above anything.
    private static int? Order(PropertyValue left, PropertyValue right) => (left.Kind, right.Kind) switch
    {
        _ when double.IsNaN(left.Number) || double.IsNaN(right.Number) => null,
        (PropertyKind.Number, PropertyKind.Text) or (PropertyKind.Text, PropertyKind.Number) =>
            ToNumber(left).CompareTo(ToNumber(right)),
        _ => PropertyValue.Compare(left, right),
    };

    private static double ToNumber(PropertyValue value) => value.ToNumber()
        ?? throw new CommandException($"Could not convert `{Arguments.DecodeExcerpt(value.Text.Span)}` to a number");

    private static Expression Constant(PropertyValue value) => (_, meter) =>
    {
        meter.Charge(NanosecondsPerOperand + (value.Kind == PropertyKind.Text ? value.Text.Length : 0));
        return value;
    };

    private Expression ParseLevel(int level)
    {
        if (level == Operators.Length)
        {
            return _cursor.Nest(ParseOperand);
        }

        var left = ParseLevel(level + 1);
        while (Array.Find(Operators[level], _cursor.TryRead) is { } symbol)
        {
            left = Combine(symbol, left, symbol == "^" ? _cursor.Nest(() => ParseLevel(level)) : ParseLevel(level + 1));
        }

        return left;
    }

    private Expression ParseOperand()
    {
        if (++_operandCount > MaxOperands)
        {
            throw _cursor.Fail($"the expression has more than {MaxOperands} operands");
        }

        if (_cursor.TryRead("("))
        {
            var inner = ParseLevel(0);
            _cursor.Expect(")");
            return inner;
        }

        if (_cursor.Current is '!' or '-' or '+')
        {
            var symbol = _cursor.Current;
            _cursor.Position++;
            var operand = _cursor.Nest(ParseOperand);
            return symbol == '!'
                ? (row, meter) => !operand(row, meter).IsTrue
                : Combine("*", Constant(symbol == '-' ? -1 : 1), operand);
        }

        return _cursor.Current switch
        {
            '@' => ParseProperty(mayBeMissing: false),
            '"' or '\'' => Constant((ReadOnlyMemory<byte>)TextCursor.Unescape(_cursor.ReadQuoted()).ToArray()),
            (>= '0' and <= '9') or '.' => ParseNumber(),
            _ => ParseCall(),
        };
    }

    private Expression ParseNumber()
    {
        var start = _cursor.Position;
        _cursor.ReadUntil(next => next != '.' && !char.IsAsciiDigit(next));
        if (_cursor.Current is 'e' or 'E')
        {
            _cursor.Position += _cursor.Peek(1) is '+' or '-' ? 2 : 1;
            _cursor.ReadUntil(next => !char.IsAsciiDigit(next));
        }

        return Score.TryParse(text.Span[start.._cursor.Position], out var number)
            ? Constant(number)
            : throw _cursor.Fail("expected a number", start);
    }

    private Expression ParseProperty(bool mayBeMissing)
    {
        _cursor.Expect("@");
        var name = _cursor.ReadFieldName();
        var position = resolve(name);
        return (row, meter) =>
        {
            var value = row[position];
            meter.Charge(NanosecondsPerOperand + (value.Bytes / 4));
            return value.Kind != PropertyKind.Missing || mayBeMissing
                ? value
                : throw new CommandException(
                    $"Property `{Command.Truncate(name)}` has no value, consider using EXISTS");
        };
    }

    private Expression ParseCall()
    {
        var start = _cursor.Position;
        var name = _cursor.ReadName().ToLowerInvariant();
        if (name is "null" or "inf")
        {
            return Constant(name == "null" ? PropertyValue.Null : double.PositiveInfinity);
        }

        _cursor.Expect("(");
        var arguments = new List<Expression>();
        while (!_cursor.TryRead(")"))
        {
            if (arguments.Count > 0)
            {
                _cursor.Expect(",");
            }

            var isTested = name == "exists" && arguments is [] && _cursor.SkipSpace() == '@';
            arguments.Add(isTested ? ParseProperty(mayBeMissing: true) : ParseLevel(0));
        }

        return Functions.Bind(name, [.. arguments])
            ?? throw _cursor.Fail($"no function has this name and takes {arguments.Count} arguments", start);
    }
}
