namespace KvStore.Scripting;

/// <summary>Implements <c>string.format</c>. A specifier is <c>%[flags][width][.precision]conversion</c>.</summary>
internal static class StringFormatter
{
    private const int DefaultFloatPrecision = 6;
    private const int MaxWidthDigits = 2; // Also applies to the precision.
    private const int MinVerbatimLength = 100;
    private const string FlagCharacters = "-+ #0";

    public static int Format(LuaCall call)
    {
        var format = call.GetString(0);
        var result = new StringBuilder();
        var argumentIndex = 1;
        var context = call.Context;
        for (var i = 0; i < format.Length; i++)
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerCharacter);
            if (format[i] != '%')
            {
                result.Append(format[i]);
            }
            else if (format.AsSpan(i + 1).StartsWith('%'))
            {
                result.Append('%');
                i++;
            }
            else
            {
                context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
                call.CheckArgument(argumentIndex < call.Count, argumentIndex, "no value");
                i++;
                call.Append(result, FormatArgument(call, argumentIndex, ParseSpecifier(call, format, ref i)));
                argumentIndex++;
            }

            call.CheckStringLength(result.Length);
        }

        return call.Return(call.CreateString(result));
    }

    /// <summary>Reads a format string for as long as it has only the given characters.</summary>
    public static ReadOnlySpan<char> ReadRun(string format, scoped ref int position, string characters)
    {
        var rest = format.AsSpan(position);
        var run = rest.IndexOfAnyExcept(characters) is >= 0 and var length ? rest[..length] : rest;
        position += run.Length;
        return run;
    }

    /// <param name="position">The offset after the <c>%</c>, which advances to the conversion character.</param>
    private static Specifier ParseSpecifier(LuaCall call, string format, ref int position)
    {
        var flags = ReadRun(format, ref position, FlagCharacters);
        call.ThrowIf(flags.Length > FlagCharacters.Length, "invalid format (repeated flags)");
        var width = ReadNumber(call, format, ref position);
        int? precision = null;
        if (format.AsSpan(position).StartsWith('.'))
        {
            position++;
            precision = ReadNumber(call, format, ref position);
        }

        return position < format.Length
            ? new Specifier(flags.ToString(), width, precision, format[position])
            : throw call.Error("invalid option '%' to 'format'");
    }

    private static int ReadNumber(LuaCall call, string format, ref int position)
    {
        var digits = ReadRun(format, ref position, "0123456789");
        call.ThrowIf(digits.Length > MaxWidthDigits, "invalid format (width or precision too long)");
        return digits.IsEmpty ? 0 : int.Parse(digits, CultureInfo.InvariantCulture);
    }

    private static string FormatArgument(LuaCall call, int index, Specifier specifier) => specifier.Conversion switch
    {
        'd' or 'i' or 'u' or 'o' or 'x' or 'X' => FormatInteger(call.GetNumber(index), specifier),
        'f' or 'e' or 'E' or 'g' or 'G' => FormatFloat(call.GetNumber(index), specifier),
        'c' => CutAtNul(Pad($"{(char)(byte)call.GetWrappedInt32(index)}", specifier)),
        's' => FormatString(call.GetString(index), specifier),
        'q' => Quote(call, call.GetString(index)),
        _ => throw call.Error($"invalid option '%{specifier.Conversion}' to 'format'"),
    };

    private static string FormatInteger(double number, Specifier specifier)
    {
        var conversion = specifier.Conversion;
        var isSigned = conversion is 'd' or 'i';
        var bits = isSigned ? LuaConvert.ToInt64(number) : (long)LuaConvert.ToUInt64(number);
        var digits = conversion switch
        {
            _ when bits == 0 && specifier.Precision == 0 => "",
            'o' => Convert.ToString(bits, 8),
            'x' or 'X' => bits.ToString($"{conversion}", CultureInfo.InvariantCulture),
            _ => ((ulong)(isSigned && bits < 0 ? -bits : bits)).ToString(CultureInfo.InvariantCulture),
        };
        digits = digits.PadLeft(specifier.Precision ?? 0, '0');
        var prefix = conversion switch
        {
            _ when isSigned => GetSign(isNegative: bits < 0, specifier),
            'o' when specifier.HasFlag('#') && !digits.StartsWith('0') => "0",
            'x' or 'X' when specifier.HasFlag('#') && bits != 0 => $"0{conversion}",
            _ => "",
        };
        return PadNumber(prefix, digits, specifier, allowsZeros: specifier.Precision is null);
    }

    private static string FormatFloat(double number, Specifier specifier)
    {
        var magnitude = Math.Abs(number);
        var precision = specifier.Precision ?? DefaultFloatPrecision;
        var isAlternative = specifier.HasFlag('#') && double.IsFinite(number);
        var text = specifier.Conversion switch
        {
            _ when !double.IsFinite(number) => NumberFormat.General(magnitude, precision),
            'f' => NumberFormat.Fixed(magnitude, precision),
            'e' or 'E' => NumberFormat.Scientific(magnitude, precision),
            _ when isAlternative => NumberFormat.GeneralWithZeros(magnitude, Math.Max(precision, 1)),
            _ => NumberFormat.General(magnitude, precision),
        };
        if (isAlternative && !text.Contains('.', StringComparison.Ordinal))
        {
            var exponentIndex = text.IndexOf('e', StringComparison.Ordinal);
            text = text.Insert(exponentIndex >= 0 ? exponentIndex : text.Length, ".");
        }

        if (char.IsAsciiLetterUpper(specifier.Conversion))
        {
            text = text.ToUpperInvariant();
        }

        return PadNumber(GetSign(double.IsNegative(number), specifier), text, specifier, double.IsFinite(number));
    }

    private static string GetSign(bool isNegative, Specifier specifier) =>
        isNegative ? "-" : specifier.HasFlag('+') ? "+" : specifier.HasFlag(' ') ? " " : "";

    // Lua passes only a short string through C's printf, which stops at a NUL.
    private static string FormatString(string text, Specifier specifier) =>
        specifier.Precision is null && text.Length >= MinVerbatimLength
            ? text
            : Pad(CutAtNul(text[..Math.Min(text.Length, specifier.Precision ?? text.Length)]), specifier);

    private static string CutAtNul(string text) => text.IndexOf('\0') is >= 0 and var end ? text[..end] : text;

    private static string Quote(LuaCall call, string text)
    {
        var output = new StringBuilder().Append('"');
        foreach (var c in text)
        {
            call.Context.ChargeNanoseconds(ScriptContext.NanosecondsPerCharacter);
            _ = c switch
            {
                '\\' or '"' or '\n' => output.Append('\\').Append(c),
                '\r' => output.Append(@"\r"),
                '\0' => output.Append(@"\000"),
                _ => output.Append(c),
            };
        }

        return call.CreateString(output.Append('"'));
    }

    // The zeros go between the prefix and the digits.
    private static string PadNumber(string prefix, string digits, Specifier specifier, bool allowsZeros) =>
        allowsZeros && specifier.HasFlag('0') && !specifier.HasFlag('-')
            ? prefix + digits.PadLeft(Math.Max(specifier.Width - prefix.Length, 0), '0')
            : Pad(prefix + digits, specifier);

    private static string Pad(string text, Specifier specifier) =>
        specifier.HasFlag('-') ? text.PadRight(specifier.Width) : text.PadLeft(specifier.Width);

    private readonly record struct Specifier(string Flags, int Width, int? Precision, char Conversion)
    {
        public bool HasFlag(char flag) => Flags.Contains(flag, StringComparison.Ordinal);
    }
}
