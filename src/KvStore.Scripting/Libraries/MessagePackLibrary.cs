using Lua;

namespace KvStore.Scripting;

/// <summary>The <c>cmsgpack</c> library. The constants are the format codes of the MessagePack specification.</summary>
/// <remarks>The codes of one family are consecutive, and each doubles the width of the field that follows it.</remarks>
internal static class MessagePackLibrary
{
    private const int MaxDepth = 16; // Tables that are nested deeper are packed as nil.

    private const int FixMap = 0x80;
    private const int FixArray = 0x90;
    private const int FixStr = 0xA0;
    private const int Nil = 0xC0;
    private const int False = 0xC2;
    private const int True = 0xC3;
    private const int Bin8 = 0xC4;
    private const int Bin32 = 0xC6;
    private const int Float32 = 0xCA;
    private const int Float64 = 0xCB;
    private const int UInt8 = 0xCC;
    private const int UInt64 = 0xCF;
    private const int Int8 = 0xD0;
    private const int Int64 = 0xD3;
    private const int Str8 = 0xD9;
    private const int Str16 = 0xDA;
    private const int Str32 = 0xDB;
    private const int Array16 = 0xDC;
    private const int Array32 = 0xDD;
    private const int Map16 = 0xDE;
    private const int Map32 = 0xDF;
    private const int NegativeFixInt = 0xE0;

    public static readonly (LuaValue Name, LuaValue Value)[] Members = LuaFactory.CreateFunctions(
        ("pack", Pack),
        ("unpack", UnpackAll),
        ("unpack_one", static call => Unpack(call, offset: call.GetInt32(1, 0), limit: 1, returnsOffset: true)),
        ("unpack_limit", UnpackLimit));

    private static int Pack(LuaCall call)
    {
        call.ThrowIf(call.Count == 0, "bad argument #0 to 'pack' (MessagePack pack needs input.)");
        var output = new StringBuilder();
        for (var i = 0; i < call.Count; i++)
        {
            PackValue(call, output, call[i], depth: 0);
        }

        return call.Return(call.CreateString(output));
    }

    private static void PackValue(LuaCall call, StringBuilder output, LuaValue value, int depth)
    {
        call.CheckStringLength(output.Length);
        call.Context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
        switch (value.Type)
        {
            case LuaValueType.String:
                PackString(call, output, value.Read<string>());
                break;
            case LuaValueType.Number:
                PackNumber(output, value.Read<double>());
                break;
            case LuaValueType.Boolean:
                output.AppendByte(value.Read<bool>() ? True : False);
                break;
            case LuaValueType.Table when depth < MaxDepth:
                PackTable(call, output, value.Read<LuaTable>(), depth + 1);
                break;
            default:
                output.AppendByte(Nil);
                break;
        }
    }

    private static void PackString(LuaCall call, StringBuilder output, string text)
    {
        var length = (ulong)text.Length;
        _ = length switch
        {
            < 32 => output.AppendByte(FixStr | text.Length),
            <= byte.MaxValue => output.AppendByte(Str8).AppendInteger(length, 1),
            <= ushort.MaxValue => output.AppendByte(Str16).AppendInteger(length, 2),
            _ => output.AppendByte(Str32).AppendInteger(length, 4),
        };
        call.Append(output, text);
    }

    private static void PackTable(LuaCall call, StringBuilder output, LuaTable table, int depth)
    {
        call.Context.Charge(0); // Enforces the script limits: tables that share subtables expand exponentially.
        var isArray = IsArray(table, out var count);
        _ = count switch
        {
            < 16 => output.AppendByte((isArray ? FixArray : FixMap) | count),
            <= ushort.MaxValue => output.AppendByte(isArray ? Array16 : Map16).AppendInteger((ulong)count, 2),
            _ => output.AppendByte(isArray ? Array32 : Map32).AppendInteger((ulong)count, 4),
        };

        if (isArray)
        {
            for (var i = 1; i <= count; i++)
            {
                PackValue(call, output, table[i], depth);
            }

            return;
        }

        foreach (var (key, value) in table)
        {
            PackValue(call, output, key, depth);
            PackValue(call, output, value, depth);
        }
    }

    /// <summary>Whether a table's keys are exactly the integers from 1 to their count.</summary>
    private static bool IsArray(LuaTable table, out int count)
    {
        count = 0;
        var maxIndex = 0.0;
        foreach (var (key, _) in table)
        {
            var isIndex = LuaConvert.IsNumber(key, out var index) && index >= 1 && double.IsInteger(index);
            maxIndex = Math.Max(maxIndex, isIndex ? index : double.PositiveInfinity);
            count++;
        }

        return maxIndex == count;
    }

    private static void PackNumber(StringBuilder output, double number)
    {
        if (number is >= long.MinValue and < long.MaxValue && (long)number == number)
        {
            PackInteger(output, (long)number);
        }
        else if ((float)number == number)
        {
            output.AppendByte(Float32).AppendInteger(BitConverter.SingleToUInt32Bits((float)number), 4);
        }
        else
        {
            output.AppendByte(Float64).AppendInteger(BitConverter.DoubleToUInt64Bits(number), 8);
        }
    }

    private static void PackInteger(StringBuilder output, long number)
    {
        // A fixint is its own format code.
        if (number is >= -32 and <= 127)
        {
            output.AppendByte((int)number);
            return;
        }

        var log2Bytes = number switch
        {
            >= sbyte.MinValue and <= byte.MaxValue => 0,
            >= short.MinValue and <= ushort.MaxValue => 1,
            >= int.MinValue and <= uint.MaxValue => 2,
            _ => 3,
        };
        var family = number < 0 ? Int8 : UInt8;
        output.AppendByte(family + log2Bytes).AppendInteger((ulong)number, 1 << log2Bytes);
    }

    private static int UnpackAll(LuaCall call) => Unpack(call, offset: 0, limit: int.MaxValue, returnsOffset: false);

    private static int UnpackLimit(LuaCall call)
    {
        var offset = call.GetInt32(2, 0);
        var limit = call.GetInt32(1);
        return offset == 0 && limit == 0 ? UnpackAll(call) : Unpack(call, offset, limit, returnsOffset: true);
    }

    /// <param name="returnsOffset">Whether the first result is the next offset, or -1 at the end of the input.</param>
    private static int Unpack(LuaCall call, int offset, int limit, bool returnsOffset)
    {
        var input = call.GetString(0);
        if (limit < 0)
        {
            throw call.Error($"Invalid request to unpack with offset of {offset} and limit of {limit}.");
        }

        if (offset < 0 || offset > input.Length)
        {
            throw call.Error($"Start offset {offset} greater than input length {input.Length}.");
        }

        var values = new List<LuaValue>();
        var reader = new Reader(call, input) { Position = offset };
        while (reader.Position < input.Length && values.Count < limit)
        {
            call.ThrowIf(values.Count == BaseLibrary.MaxResults, "too many results to unpack");
            values.Add(reader.ReadValue());
        }

        if (returnsOffset)
        {
            values.Insert(0, reader.Position == input.Length ? -1 : reader.Position);
        }

        return call.Return([.. values]);
    }

    private sealed class Reader(LuaCall call, string input)
    {
        private const int MaxPresizedCount = 16; // The input may not have the items that it announces.

        private readonly ScriptContext _context = call.Context;

        public int Position { get; set; }

        public LuaValue ReadValue()
        {
            _context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
            var code = (int)ReadUnsigned(1);
            return code switch
            {
                < FixMap => code,
                < FixArray => ReadTable((ulong)(code - FixMap), isMap: true),
                < FixStr => ReadTable((ulong)(code - FixArray), isMap: false),
                < Nil => ReadString((ulong)(code - FixStr)),
                Nil => LuaValue.Nil,
                False or True => code == True,
                >= Bin8 and <= Bin32 => ReadString(ReadUnsigned(1 << (code - Bin8))),
                Float32 => BitConverter.UInt32BitsToSingle((uint)ReadUnsigned(4)),
                Float64 => BitConverter.UInt64BitsToDouble(ReadUnsigned(8)),
                >= UInt8 and <= UInt64 => ReadUnsigned(1 << (code - UInt8)),
                >= Int8 and <= Int64 => ReadSigned(1 << (code - Int8)),
                >= Str8 and <= Str32 => ReadString(ReadUnsigned(1 << (code - Str8))),
                Array16 or Array32 => ReadTable(ReadUnsigned(2 << (code - Array16)), isMap: false),
                Map16 or Map32 => ReadTable(ReadUnsigned(2 << (code - Map16)), isMap: true),
                >= NegativeFixInt => code - 256,
                _ => throw call.Error("Bad data format in input."),
            };
        }

        private ReadOnlySpan<char> ReadBytes(ulong length)
        {
            call.ThrowIf(length > (ulong)(input.Length - Position), "Missing bytes in input.");
            call.ChargeCopy((long)length);
            Position += (int)length;
            return input.AsSpan(Position - (int)length, (int)length);
        }

        private string ReadString(ulong length) => new(ReadBytes(length));

        private ulong ReadUnsigned(int byteCount) => BinaryString.ReadInteger(ReadBytes((ulong)byteCount));

        private long ReadSigned(int byteCount) => BinaryString.SignExtend(ReadUnsigned(byteCount), byteCount);

        private LuaTable ReadTable(ulong count, bool isMap)
        {
            call.EnsureStack();
            var table = new LuaTable(0, isMap ? (int)Math.Min(count, MaxPresizedCount) : 0);
            for (var i = 1UL; i <= count; i++)
            {
                var key = isMap ? ReadValue() : i;
                call.SetField(table, key, ReadValue());
            }

            return table;
        }
    }
}
