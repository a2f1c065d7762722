using KvStore.Resp;

namespace KvStore.Node.Redis.Commands.Strings;

/// <summary>A number of up to 64 bits at any place in a string, its highest bit first.</summary>
internal readonly record struct BitField(bool IsSigned, int Bits, long Offset)
{
    private const string NoOffset = "ERR bit offset is not an integer or out of range";

    private const string NoType =
        "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.";

    /// <summary>The first byte behind it.</summary>
    public int End => (int)((Offset + Bits + 7) / 8);

    public Int128 Max => (Int128.One << (IsSigned ? Bits - 1 : Bits)) - 1;

    public Int128 Min => IsSigned ? -Max - 1 : 0;

    /// <summary>A single bit.</summary>
    public static BitField Bit(ReadOnlySpan<byte> offset) => new(IsSigned: false, 1, OffsetOf(offset, unit: 1));

    /// <summary>From a type such as <c>u8</c>, and a place: in bits, or behind a # in such numbers.</summary>
    public static BitField Of(ReadOnlySpan<byte> type, ReadOnlySpan<byte> offset)
    {
        var isSigned = type is [(byte)'i', ..];
        var isType = (isSigned || type is [(byte)'u', ..])
            & Arguments.TryParseInteger(type.IsEmpty ? type : type[1..], out var bits);
        CommandException.ThrowIf(!isType || bits < 1 || bits > (isSigned ? 64 : 63), NoType);
        var isCounted = offset is [(byte)'#', ..];
        return new BitField(isSigned, (int)bits, OffsetOf(isCounted ? offset[1..] : offset, isCounted ? bits : 1));
    }

    /// <summary>Reads it. Behind the end of the string are zeros.</summary>
    public long Read(ReadOnlySpan<byte> value)
    {
        var number = 0UL;
        for (var at = Offset; at < Offset + Bits; at++)
        {
            var bit = at / 8 < value.Length ? (value[(int)(at / 8)] >> (int)(7 - (at % 8))) & 1 : 0;
            number = (number << 1) | (uint)bit;
        }

        return IsSigned ? (long)(number << (64 - Bits)) >> (64 - Bits) : (long)number;
    }

    /// <summary>Writes the lowest bits of a number.</summary>
    public void Write(Span<byte> value, Int128 number)
    {
        for (var at = Offset + Bits - 1; at >= Offset; at--, number >>= 1)
        {
            var mask = 0x80 >> (int)(at % 8);
            ref var part = ref value[(int)(at / 8)];
            part = (byte)(Int128.IsOddInteger(number) ? part | mask : part & ~mask);
        }
    }

    private static long OffsetOf(ReadOnlySpan<byte> text, long unit) =>
        Arguments.TryParseInteger(text, out var number) && number >= 0 && number <= uint.MaxValue / unit ? number * unit
            : throw new CommandException(NoOffset);
}

/// <summary>One thing that <c>BITFIELD</c> does.</summary>
/// <param name="Verb"><c>GET</c>, <c>SET</c> or <c>INCRBY</c>.</param>
/// <param name="Number">What is written, or added.</param>
/// <param name="Overflow">What becomes of a number that has no room. With <c>WRAP</c> its highest bits are lost, with
/// <c>SAT</c> the nearest one that has takes its place, and with <c>FAIL</c> nothing is written.</param>
internal readonly record struct BitOperation(string Verb, BitField Field, long Number, string Overflow = "WRAP")
{
    /// <summary>Reads all that a request asks for.</summary>
    public static List<BitOperation> Parse(Arguments request)
    {
        var operations = new List<BitOperation>();
        var overflow = "WRAP";
        foreach (var (verb, at) in request.ParseOptions(2, "GET 2", "SET 3", "INCRBY 3", "OVERFLOW 1").All)
        {
            if (verb == "OVERFLOW")
            {
                overflow = request.GetString(at).ToUpperInvariant();
                CommandException.ThrowIf(
                    overflow is not ("WRAP" or "SAT" or "FAIL"), "ERR Invalid OVERFLOW type specified");
                continue;
            }

            var field = BitField.Of(request[at].Span, request[at + 1].Span);
            operations.Add(new BitOperation(verb, field, verb == "GET" ? 0 : request.GetInteger(at + 2), overflow));
        }

        return operations;
    }

    /// <summary>Carries it out on a string that is long enough.</summary>
    /// <returns>What was there before, or the sum; null when that has no room and nothing changes.</returns>
    public long? Run(Span<byte> value)
    {
        var old = Field.Read(value);
        if (Verb == "GET")
        {
            return old;
        }

        var wanted = Verb == "INCRBY" ? (Int128)old + Number : Field.IsSigned ? Number : (ulong)Number;
        var nearest = Int128.Clamp(wanted, Field.Min, Field.Max);
        if (wanted != nearest && Overflow == "FAIL")
        {
            return null;
        }

        Field.Write(value, Overflow == "SAT" ? nearest : wanted);
        return Verb == "INCRBY" ? Field.Read(value) : old;
    }
}
