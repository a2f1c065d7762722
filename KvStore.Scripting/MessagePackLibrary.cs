using System.Runtime.CompilerServices;
using Lua;

namespace KvStore.Scripting;

/// <summary>The library <c>cmsgpack</c>.</summary>
internal static class MessagePackLibrary
{
    private const int DepthMax = 16; // What is deeper is packed as nil.

    public static readonly (LuaValue Name, LuaValue Value)[] Members = LuaCall.CreateFunctions(
        ("pack", Pack), ("unpack", static call => Unpack(call, 0, int.MaxValue, tellsEnd: false)),
        ("unpack_one", static call => Unpack(call, call.GetInt32(1, 0), 1, tellsEnd: true)),
        ("unpack_limit",
            static call => (call.GetInt32(2, 0), call.GetInt32(1)) is var (offset, limit) && (offset, limit) != (0, 0)
                ? Unpack(call, offset, limit, tellsEnd: true) : Unpack(call, 0, int.MaxValue, tellsEnd: false)));

    private static int Pack(LuaCall call)
    {
        var result = new StringBuilder();
        for (var i = 0; i < call.Count; i++)
        {
            Pack(call, result, call[i], depth: 0);
        }

        return call.ReturnText(call.Count > 0 ? result.ToString()
            : throw call.Error("bad argument #0 to 'pack' (MessagePack pack needs input.)"));
    }

    private static StringBuilder Pack(LuaCall call, StringBuilder to, LuaValue value, int depth)
    {
        call.CheckGrowing(to.Length);
        return value.Type switch
        {
            LuaValueType.String =>
                PackHead(to, value.Read<string>().Length, 0xA0, 32, [0xD9, 0xDA, 0xDB]).Append(value.Read<string>()),
            LuaValueType.Number => PackNumber(to, value.Read<double>()),
            LuaValueType.Boolean => to.AppendBytes(value.Read<bool>() ? 0xC3UL : 0xC2, 1),
            LuaValueType.Table when depth < DepthMax => PackTable(call, to, value.Read<LuaTable>(), depth + 1),
            _ => to.AppendBytes(0xC0, 1),
        };
    }

    private static StringBuilder PackTable(LuaCall call, StringBuilder to, LuaTable table, int depth)
    {
        call.ScriptRun.Charge(0);
        var count = table.Count();
        var isArray = count == TableLibrary.LengthOf(table);
        PackHead(to, count, isArray ? 0x90 : 0x80, 16, isArray ? [0, 0xDC, 0xDD] : [0, 0xDE, 0xDF]);
        foreach (var item in isArray ? Enumerable.Range(1, count).Select(i => table[i])
            : table.SelectMany(static pair => new[] { pair.Key, pair.Value }))
        {
            Pack(call, to, item, depth);
        }

        return to;
    }

    // The length stands in the first byte if it is short, else in one, two or four behind it.
    private static StringBuilder PackHead(
        StringBuilder to, int length, int shortSign, int shortEnd, ReadOnlySpan<byte> signs)
    {
        var size = length <= byte.MaxValue && signs[0] != 0 ? 0 : length <= ushort.MaxValue ? 1 : 2;
        return length < shortEnd ? to.AppendBytes((ulong)(shortSign | length), 1)
            : to.AppendBytes(signs[size], 1).AppendBytes((ulong)length, 1 << size);
    }

    private static StringBuilder PackNumber(StringBuilder to, double number)
    {
        var isWhole = number is >= -9.2233720368547758e18 and < 9.2233720368547758e18 && (long)number == number;
        var size = number switch
        {
            >= sbyte.MinValue and <= byte.MaxValue => 0,
            >= short.MinValue and <= ushort.MaxValue => 1,
            >= int.MinValue and <= uint.MaxValue => 2,
            _ => 3,
        };
        return isWhole && number is >= -32 and <= 127 ? to.AppendBytes((ulong)(long)number, 1)
            : isWhole
                ? to.AppendBytes((ulong)((number < 0 ? 0xD0 : 0xCC) + size), 1)
                    .AppendBytes((ulong)(long)number, 1 << size)
            : (float)number == number
                ? to.AppendBytes(0xCA, 1).AppendBytes(BitConverter.SingleToUInt32Bits((float)number), 4)
            : to.AppendBytes(0xCB, 1).AppendBytes(BitConverter.DoubleToUInt64Bits(number), 8);
    }

    private static int Unpack(LuaCall call, int offset, int limit, bool tellsEnd)
    {
        var text = call.GetString(0);
        var values = new List<LuaValue>();
        if (offset < 0 || limit < 0 || offset > text.Length)
        {
            throw call.Error(limit < 0 ? $"Invalid request to unpack with offset of {offset} and limit of {limit}."
                : $"Start offset {offset} greater than input length {text.Length}.");
        }

        var reader = new Reader(call, text) { At = offset };
        while (reader.At < text.Length && values.Count < limit)
        {
            values.Add(
                values.Count < BaseLibrary.ResultsMax ? reader.Read() : throw call.Error("too many results to unpack"));
        }

        return call.Return(
            [.. tellsEnd ? [reader.At == text.Length ? -1 : reader.At] : Array.Empty<LuaValue>(), .. values]);
    }

    private sealed class Reader(LuaCall call, string text)
    {
        public int At { get; set; }

        public LuaValue Read()
        {
            var sign = (int)Number(1);
            return sign switch
            {
                <= 0x7F => sign,
                <= 0x8F => Table((ulong)sign & 15, isMap: true),
                <= 0x9F => Table((ulong)sign & 15, isMap: false),
                <= 0xBF => Text((ulong)sign & 31),
                0xC0 => LuaValue.Nil,
                0xC2 or 0xC3 => sign == 0xC3,
                0xC4 or 0xC5 or 0xC6 => Text(Number(1 << (sign - 0xC4))),
                0xCA => BitConverter.UInt32BitsToSingle((uint)Number(4)),
                0xCB => BitConverter.UInt64BitsToDouble(Number(8)),
                >= 0xCC and <= 0xCF => Number(1 << (sign - 0xCC)),
                >= 0xD0 and <= 0xD3 => NumberFormat.Signed(Number(1 << (sign - 0xD0)), 1 << (sign - 0xD0)),
                >= 0xD9 and <= 0xDB => Text(Number(1 << (sign - 0xD9))),
                0xDC or 0xDD => Table(Number(2 << (sign - 0xDC)), isMap: false),
                0xDE or 0xDF => Table(Number(2 << (sign - 0xDE)), isMap: true),
                >= 0xE0 => sign - 256,
                _ => throw call.Error("Bad data format in input."),
            };
        }

        private string Text(ulong length)
        {
            if (length > (ulong)(text.Length - At))
            {
                throw call.Error("Missing bytes in input.");
            }

            At += (int)length;
            return text.Substring(At - (int)length, (int)length);
        }

        private ulong Number(int bytes) => NumberFormat.ReadBytes(Text((ulong)bytes));

        private LuaTable Table(ulong count, bool isMap)
        {
            RuntimeHelpers.EnsureSufficientExecutionStack();
            var table = new LuaTable(0, 0);
            for (var i = 1UL; i <= count; i++)
            {
                var key = isMap ? Read() : i;
                table[key] = Read();
            }

            return table;
        }
    }
}
