using Lua;

namespace KvStore.Scripting;

/// <summary>The <c>struct</c> library, which packs values into the binary layout of a C structure.</summary>
/// <remarks>
/// The format codes are <c>b h i l</c> (signed integers), <c>B H I L T</c> (unsigned integers), <c>f d</c> (floats),
/// <c>s</c> (a NUL-terminated string), <c>c</c> (a fixed-length string) and <c>x</c> (a padding byte).
/// </remarks>
internal static class StructLibrary
{
    private const int MaxIntegerBytes = 32;
    private const int DefaultAlignment = 8; // For "!" without a number.

    public static readonly (LuaValue Name, LuaValue Value)[] Members =
        LuaFactory.CreateFunctions(("pack", Pack), ("unpack", Unpack), ("size", Size));

    private static int Pack(LuaCall call)
    {
        var output = new StringBuilder();
        var argumentIndex = 1;
        foreach (var field in ParseFormat(call, call.GetString(0)))
        {
            output.Append('\0', field.GetPadding(output.Length));
            switch (field.Code)
            {
                case 'x':
                    output.Append('\0');
                    break;
                case 's':
                    call.Append(output, call.GetString(argumentIndex++));
                    output.Append('\0');
                    break;
                case 'c':
                    // "c0" packs the whole string.
                    var text = call.GetString(argumentIndex++);
                    var size = field.Size == 0 ? text.Length : field.Size;
                    call.ThrowIf(size > text.Length, "string too short");
                    call.Append(output, text.AsSpan(0, size));
                    break;
                default:
                    var bits = EncodeNumber(field, call.GetNumber(argumentIndex++));
                    output.AppendInteger(bits, field.Size, field.IsLittleEndian);
                    break;
            }

            call.CheckStringLength(output.Length);
        }

        return call.Return(call.CreateString(output));
    }

    private static ulong EncodeNumber(Field field, double number) => field.Code switch
    {
        'f' => BitConverter.SingleToUInt32Bits((float)number),
        'd' => BitConverter.DoubleToUInt64Bits(number),
        _ => LuaConvert.ToUInt64(number),
    };

    /// <summary>Returns the unpacked values, followed by the position of the first unread byte.</summary>
    private static int Unpack(LuaCall call)
    {
        var data = call.GetString(1);
        var offset = call.GetInt32(2, 1) - 1;
        var values = new List<LuaValue>();
        foreach (var field in ParseFormat(call, call.GetString(0)))
        {
            offset += field.GetPadding(offset);
            var size = field switch
            {
                { Code: 'c', Size: 0 } => PopLength(call, values),
                { Code: 's' } => MeasureTerminatedString(call, data, offset),
                _ => field.Size,
            };
            call.ThrowIf(
                offset < 0 || size < 0 || size > data.Length - offset || values.Count == BaseLibrary.MaxResults,
                "data string too short");
            if (field.Code != 'x')
            {
                values.Add(Decode(call, field, data.AsSpan(offset, size)));
            }

            offset += size;
        }

        return call.Return([.. values, offset + 1]);
    }

    // When unpacking, "c0" consumes the previous value as its length.
    private static int PopLength(LuaCall call, List<LuaValue> values)
    {
        if (values.Count == 0 || call.ConvertToNumber(values[^1]) is not { } length)
        {
            throw call.Error("format 'c0' needs a previous size");
        }

        values.RemoveAt(values.Count - 1);
        return (int)Math.Clamp(LuaConvert.ToInt64(length), int.MinValue, int.MaxValue);
    }

    /// <summary>Returns the length of the string at an offset, including its NUL.</summary>
    private static int MeasureTerminatedString(LuaCall call, string data, int offset)
    {
        var terminator = offset >= 0 && offset <= data.Length ? data.IndexOf('\0', offset) : -1;
        return terminator >= 0 ? terminator - offset + 1 : throw call.Error("unfinished string in data");
    }

    private static LuaValue Decode(LuaCall call, Field field, ReadOnlySpan<char> bytes)
    {
        if (field.Code is 'c' or 's')
        {
            return call.CreateString(field.Code == 's' ? bytes[..^1] : bytes);
        }

        var bits = BinaryString.ReadInteger(bytes, field.IsLittleEndian);
        return field.Code switch
        {
            'f' => (double)BitConverter.UInt32BitsToSingle((uint)bits),
            'd' => BitConverter.UInt64BitsToDouble(bits),
            'B' or 'H' or 'I' or 'L' or 'T' => bits,
            _ => BinaryString.SignExtend(bits, Math.Min(field.Size, sizeof(long))),
        };
    }

    private static int Size(LuaCall call)
    {
        var size = 0;
        foreach (var field in ParseFormat(call, call.GetString(0)))
        {
            call.ThrowIf(field.Size == 0, "variable-size format in 'size'");
            size += field.GetPadding(size) + field.Size;
        }

        return call.Return(size);
    }

    private static IEnumerable<Field> ParseFormat(LuaCall call, string format)
    {
        var isLittleEndian = true;
        var maxAlignment = 1;
        var position = 0;
        var context = call.Context;
        while (position < format.Length)
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
            var code = format[position];
            position++;
            var number = code is 'i' or 'I' or 'c' or '!' ? ReadNumber(call, format, ref position) : null;
            switch (code)
            {
                case ' ':
                    break;
                case '<' or '>' or '=':
                    isLittleEndian = code != '>';
                    break;
                case '!':
                    maxAlignment = number ?? DefaultAlignment;
                    break;
                default:
                    yield return new Field(code, GetFieldSize(call, code, number), isLittleEndian, maxAlignment);
                    break;
            }
        }
    }

    /// <summary>Reads the digits that follow a format code. Returns null if there are none.</summary>
    private static int? ReadNumber(LuaCall call, string format, ref int position)
    {
        var digits = StringFormatter.ReadRun(format, ref position, "0123456789");
        if (digits.IsEmpty)
        {
            return null;
        }

        return int.TryParse(digits, out var number) ? number : throw call.Error("integral size overflow");
    }

    private static int GetFieldSize(LuaCall call, char code, int? number) => code switch
    {
        'x' or 'b' or 'B' => 1,
        'h' or 'H' => 2,
        'f' => 4,
        'l' or 'L' or 'T' or 'd' => 8,
        's' => 0,
        'c' => number ?? 1,
        'i' or 'I' when number is < 1 or > MaxIntegerBytes =>
            throw call.Error($"integral size {number} is larger than limit of {MaxIntegerBytes}"),
        'i' or 'I' => number ?? 4,
        _ => throw call.Error($"invalid format option '{code}'"),
    };

    /// <param name="Size">The size in bytes, or 0 if it depends on the data.</param>
    private readonly record struct Field(char Code, int Size, bool IsLittleEndian, int MaxAlignment)
    {
        /// <summary>Returns the number of bytes needed to align this field at an offset.</summary>
        public int GetPadding(int offset)
        {
            var alignment = Math.Min(Size, MaxAlignment);
            return Code is 'c' or 's' || alignment <= 1 ? 0 : -offset & (alignment - 1);
        }
    }
}
