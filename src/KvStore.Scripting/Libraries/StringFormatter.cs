namespace KvStore.Scripting;

/// <summary>Implements <c>string.format</c>. A specifier is <c>%[flags][width][.precision]conversion</c>.</summary>
internal static class StringFormatter
{
    private const int DefaultFloatPrecision = 6;
    private const int MaxWidthDigits = 2; // Also applies to the precision.

    private static readonly char[] FlagCharacters = ['-', '+', ' ', '#', '0'];
    private static readonly SearchValues<char> ModifierCharacters = SearchValues.Create("-+ #0123456789.");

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

                // If the format ends before a conversion character, NUL takes its place and is rejected as invalid.
                var rest = format.AsSpan(i + 1);
                var modifierLength = rest.IndexOfAnyExcept(ModifierCharacters);
                var specifier = modifierLength < 0
                    ? ParseSpecifier(call, modifiers: "", '\0')
                    : ParseSpecifier(call, rest[..modifierLength].ToString(), rest[modifierLength]);
                result.Append(Pad(FormatArgument(call, argumentIndex, specifier), specifier));
                argumentIndex++;
                i += modifierLength + 1;
            }

            call.CheckStringLength(result.Length);
        }

        return call.ReturnString(result.ToString());
    }

    /// <param name="modifiers">The text between the <c>%</c> and the conversion character.</param>
    private static Specifier ParseSpecifier(LuaCall call, string modifiers, char conversion)
    {
        var widthAndPrecision = modifiers.TrimStart(FlagCharacters);
        var numbers = widthAndPrecision.Split('.', 3);
        call.ThrowIf(
            numbers.Length > 2 || numbers.Any(static digits => digits.Length > MaxWidthDigits),
            "invalid format (width or precision too long)");
        return new Specifier(
            Flags: modifiers[..^widthAndPrecision.Length],
            Width: ParseDigits(numbers[0]),
            Precision: numbers.Length == 2 ? ParseDigits(numbers[1]) : null,
            conversion);

        static int ParseDigits(string digits) =>
            digits.Length == 0 ? 0 : int.Parse(digits, CultureInfo.InvariantCulture);
    }

    private static string FormatArgument(LuaCall call, int index, Specifier specifier)
    {
        var culture = CultureInfo.InvariantCulture;
        var conversion = specifier.Conversion;
        var precision = specifier.Precision;
        var floatPrecision = precision ?? DefaultFloatPrecision;
        return conversion switch
        {
            'd' or 'i' => call.GetInt64(index).ToString($"D{precision}", culture),
            'u' => ((ulong)call.GetInt64(index)).ToString($"D{precision}", culture),
            'o' => Convert.ToString(call.GetInt64(index), 8).PadLeft(precision ?? 0, '0'),
            'x' or 'X' when specifier.HasFlag('#') => $"0{conversion}{FormatHex(call.GetInt64(index), specifier)}",
            'x' or 'X' => FormatHex(call.GetInt64(index), specifier),
            'f' => NumberFormat.Fixed(call.GetNumber(index), floatPrecision),
            'e' => NumberFormat.Scientific(call.GetNumber(index), floatPrecision),
            'E' => NumberFormat.Scientific(call.GetNumber(index), floatPrecision).ToUpperInvariant(),
            'g' => NumberFormat.General(call.GetNumber(index), floatPrecision),
            'G' => NumberFormat.General(call.GetNumber(index), floatPrecision).ToUpperInvariant(),
            'c' => $"{(char)(byte)call.GetInt32(index)}",
            's' => Truncate(call.GetString(index), precision),
            'q' => Quote(call.Context, call.GetString(index)),
            _ => throw call.Error($"invalid option '%{conversion}' to 'format'"),
        };
    }

    private static string FormatHex(long number, Specifier specifier) =>
        number.ToString($"{specifier.Conversion}{specifier.Precision}", CultureInfo.InvariantCulture);

    private static string Truncate(string text, int? maxLength) =>
        maxLength < text.Length ? text[..maxLength.Value] : text;

    private static string Quote(ScriptContext context, string text)
    {
        var output = new StringBuilder().Append('"');
        foreach (var c in text)
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerCharacter);
            _ = c switch
            {
                '\\' or '"' or '\n' => output.Append('\\').Append(c),
                '\r' => output.Append(@"\r"),
                '\0' => output.Append(@"\000"),
                _ => output.Append(c),
            };
        }

        return output.Append('"').ToString();
    }

    /// <summary>Applies the sign flags and the minimum width.</summary>
    private static string Pad(string text, Specifier specifier)
    {
        var isNumber = specifier.Conversion is not ('c' or 's' or 'q');
        if (isNumber && text[0] != '-')
        {
            if (specifier.HasFlag('+'))
            {
                text = $"+{text}";
            }
            else if (specifier.HasFlag(' '))
            {
                text = $" {text}";
            }
        }

        if (specifier.HasFlag('-'))
        {
            return text.PadRight(specifier.Width);
        }

        if (isNumber && specifier.HasFlag('0'))
        {
            // The zeros go between the sign and the digits.
            var signLength = text is ['-' or '+' or ' ', ..] ? 1 : 0;
            return text[..signLength] + text[signLength..].PadLeft(Math.Max(specifier.Width - signLength, 0), '0');
        }

        return text.PadLeft(specifier.Width);
    }

    private readonly record struct Specifier(string Flags, int Width, int? Precision, char Conversion)
    {
        public bool HasFlag(char flag) => Flags.Contains(flag, StringComparison.Ordinal);
    }
}
