using Lua;

namespace KvStore.Scripting;

/// <summary>The library <c>struct</c>: values as the fields of a C structure.</summary>
internal static class StructLibrary
{
    public static readonly (LuaValue Name, LuaValue Value)[] Members =
        LuaCall.CreateFunctions(("pack", Pack), ("unpack", Unpack), ("size", SizeOf));

    private static int Pack(LuaCall call)
    {
        var result = new StringBuilder();
        var next = 1;
        foreach (var field in FieldsOf(call, call.GetString(0)))
        {
            result.Append('\0', field.PaddingAt(result.Length));
            if (field.Kind is 's' or 'c')
            {
                var text = call.GetString(next++);
                var size = field.Kind == 's' || field.Size == 0 ? text.Length : field.Size;
                result.Append(text, 0, size <= text.Length ? size : throw call.Error("string too short"));
                result.Append(field.Kind == 's' ? "\0" : "");
            }
            else
            {
                var number = field.Kind == 'x' ? 0 : call.GetNumber(next++);
                var bits = field.Kind switch
                {
                    'f' => BitConverter.SingleToUInt32Bits((float)number),
                    'd' => BitConverter.DoubleToUInt64Bits(number),
                    _ => number < 0 ? (ulong)(long)number : (ulong)number,
                };
                result.AppendBytes(bits, field.Size, field.IsLittleEndian);
            }

            call.CheckGrowing(result.Length);
        }

        return call.ReturnText(result.ToString());
    }

    private static int Unpack(LuaCall call)
    {
        var text = call.GetString(1);
        var at = call.GetInt32(2, 1) - 1;
        var values = new List<LuaValue>();
        foreach (var field in FieldsOf(call, call.GetString(0)))
        {
            at += field.PaddingAt(at);
            var size = field.Size;
            if (field is { Kind: 'c', Size: 0 })
            {
                size = values.Count > 0 && values[^1].TryRead<int>(out var length) ? length
                    : throw call.Error("format 'c0' needs a previous size");
                values.RemoveAt(values.Count - 1);
            }
            else if (field.Kind == 's')
            {
                size = at >= 0 && at <= text.Length && text.IndexOf('\0', at) is >= 0 and var end ? end - at + 1
                    : throw call.Error("unfinished string in data");
            }

            if (at < 0 || size < 0 || size > text.Length - at || values.Count == BaseLibrary.ResultsMax)
            {
                throw call.Error("data string too short");
            }

            if (field.Kind != 'x')
            {
                values.Add(ValueOf(field, text.Substring(at, size)));
            }

            at += size;
        }

        return call.Return([.. values, at + 1]);
    }

    private static LuaValue ValueOf(Field field, string bytes) => field.Kind switch
    {
        'c' => bytes,
        's' => bytes[..^1],
        'f' => BitConverter.UInt32BitsToSingle((uint)NumberFormat.ReadBytes(bytes, field.IsLittleEndian)),
        'd' => BitConverter.UInt64BitsToDouble(NumberFormat.ReadBytes(bytes, field.IsLittleEndian)),
        _ when char.IsAsciiLetterUpper(field.Kind) => NumberFormat.ReadBytes(bytes, field.IsLittleEndian),
        _ => NumberFormat.Signed(NumberFormat.ReadBytes(bytes, field.IsLittleEndian), Math.Min(field.Size, 8)),
    };

    private static int SizeOf(LuaCall call) =>
        call.Return(FieldsOf(call, call.GetString(0)).Aggregate(0, (size, field) =>
            field.Size > 0
                ? size + field.PaddingAt(size) + field.Size
                : throw call.Error("variable-size format in 'size'")));

    private static IEnumerable<Field> FieldsOf(LuaCall call, string format)
    {
        var isLittleEndian = true;
        var alignment = 1;
        for (var i = 0; i < format.Length;)
        {
            var kind = format[i++];
            var digits = i;
            while (i < format.Length && char.IsAsciiDigit(format[i]) && kind is 'i' or 'I' or 'c' or '!')
            {
                i++;
            }

            int? number = i == digits ? null
                : int.TryParse(format.AsSpan(digits, i - digits), out var size) ? size
                : throw call.Error("integral size overflow");
            switch (kind)
            {
                case ' ':
                    break;
                case '<' or '>' or '=':
                    isLittleEndian = kind != '>';
                    break;
                case '!':
                    alignment = number ?? 8;
                    break;
                default:
                    yield return new Field(kind, SizeOf(call, kind, number), isLittleEndian, alignment);
                    break;
            }
        }
    }

    private static int SizeOf(LuaCall call, char kind, int? number) => kind switch
    {
        'x' or 'b' or 'B' => 1,
        'h' or 'H' => 2,
        'f' => 4,
        'l' or 'L' or 'T' or 'd' => 8,
        's' => 0,
        'c' => number ?? 1,
        'i' or 'I' => (number ?? 4) is >= 1 and <= 32 and var size ? size
            : throw call.Error($"integral size {number} is larger than limit of 32"),
        _ => throw call.Error($"invalid format option '{kind}'"),
    };

    private readonly record struct Field(char Kind, int Size, bool IsLittleEndian, int Alignment)
    {
        public int PaddingAt(int at) =>
            Kind is 'c' or 's' || Math.Min(Size, Alignment) <= 1 ? 0 : -at & (Math.Min(Size, Alignment) - 1);
    }
}
