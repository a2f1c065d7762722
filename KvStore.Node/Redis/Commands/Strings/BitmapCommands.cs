using System.Numerics;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Strings;

/// <summary>The commands for the bits of a string. Bit 0 is the highest one of the first byte.</summary>
internal static class BitmapCommands
{
    private const string Writes = "write denyoom";
    private const int StepBytes = 4_096; // It takes about as long to combine them as to read a row.

    public static DataCommand[] All { get; } =
    [
        new("getbit", 3, StringCommands.Reads, 1, (keys, request) =>
            BitField.Bit(request[2].Span).Read(Read(keys, request[1]))),
        new("setbit", 4, Writes, 1, SetBit),
        new("bitcount", -2, "readonly", 1, Count),
        new("bitpos", -3, "readonly", 1, FindBit),
        new("bitop", -4, Writes, -1, Combine) { FirstKey = 2 },
        new("bitfield", -2, Writes, 1, (keys, request) => Run(keys, request, BitOperation.Parse(request))),
        new("bitfield_ro", -2, StringCommands.Reads, 1, RunReads),
    ];

    private static ReadOnlySpan<byte> Read(Transaction keys, ReadOnlyMemory<byte> key) =>
        keys.Read(key.Span, DataType.String).Value.GetValueOrDefault().Span;

    private static Reply SetBit(Transaction keys, Arguments request)
    {
        const string NoBit = "ERR bit is not an integer or out of range";
        var field = BitField.Bit(request[2].Span);
        var bit = request.GetInteger(3, NoBit);
        CommandException.ThrowIf(bit is not (0 or 1), NoBit);
        return Run(keys, request, [new BitOperation("SET", field, bit)]).Items![0];
    }

    private static Reply RunReads(Transaction keys, Arguments request)
    {
        var operations = BitOperation.Parse(request);
        CommandException.ThrowIf(
            operations.Exists(operation => operation.Verb != "GET"),
            "ERR BITFIELD_RO only supports the GET subcommand");
        return Run(keys, request, operations);
    }

    private static Reply Run(Transaction keys, Arguments request, List<BitOperation> operations)
    {
        var old = StringCommands.Text(keys, request);
        var value = old.Value ?? default;
        var end = operations.Max(operation => operation.Verb == "GET" ? null : (int?)operation.Field.End);
        if (end is null)
        {
            return operations.Select(operation => (Reply)operation.Field.Read(value.Span)).ToArray();
        }

        CommandException.ThrowIf(end > Limits.MaxValueBytes, CommandException.StringTooLong);
        var changed = new byte[Math.Max(value.Length, end.Value)];
        value.CopyTo(changed);
        var replies =
            operations.Select(operation => operation.Run(changed) is { } number ? number : Reply.Null).ToArray();
        if (old.Value is null || !value.Span.SequenceEqual(changed))
        {
            // It may be long, so it is sent to all nodes only if it is another one.
            keys.Put(request[1], changed, old.ExpiresAtMs);
        }

        return replies;
    }

    private static Reply Count(Transaction keys, Arguments request)
    {
        CommandException.ThrowIf(request.Count == 3);
        var range = BitRange.Parse(request, 2);
        var value = Read(keys, request[1]);
        var (from, to) = range.Within(value.Length);
        if (from > to || range.Places.IsInverted)
        {
            return 0;
        }

        // Without the bits before the range in its first byte, and those behind it in its last.
        var bytes = value[(int)(from / 8)..(int)((to / 8) + 1)];
        var count = -BitOperations.PopCount((uint)bytes[0] >> (int)(8 - (from % 8)))
            - BitOperations.PopCount(bytes[^1] & (0xFFu >> (int)((to % 8) + 1)));
        foreach (var part in bytes)
        {
            count += BitOperations.PopCount(part);
        }

        return count;
    }

    private static Reply FindBit(Transaction keys, Arguments request)
    {
        var bit = request.GetInteger(2);
        CommandException.ThrowIf(bit is not (0 or 1), "ERR The bit argument must be 1 or 0.");
        var range = BitRange.Parse(request, 3);
        var found = StringCommands.Text(keys, request).Value;
        var value = found.GetValueOrDefault().Span;
        var (from, to) = range.Within(value.Length);
        if (found is null)
        {
            return -bit;
        }

        // Where no end is given, zeros follow the last byte.
        var at = IndexOf(value, bit, from, to);
        return at < 0 && bit == 0 && request.Count < 5 && from <= to ? value.Length * 8L : at;
    }

    private static long IndexOf(ReadOnlySpan<byte> value, long bit, long from, long to)
    {
        for (var at = from; at <= to; at++)
        {
            if (at % 8 == 0 && value[(int)(at / 8)] == (bit == 0 ? 0xFF : 0))
            {
                at += 7; // None of its bits is one.
            }
            else if (new BitField(IsSigned: false, 1, at).Read(value) == bit)
            {
                return at;
            }
        }

        return -1;
    }

    private static Reply Combine(Transaction keys, Arguments request)
    {
        // Of a byte so far and the next source's. The higher byte has the bits that were set before.
        var operation = request.GetString(1).ToUpperInvariant();
        Func<int, int, int> combine = operation switch
        {
            "AND" => static (a, b) => a & b,
            "OR" or "DIFF" or "DIFF1" or "ANDOR" => static (a, b) => a | b,
            "XOR" => static (a, b) => a ^ b,
            "NOT" => static (_, b) => ~b,
            "ONE" => static (a, b) => a | b | ((a & b & 0xFF) << 8),
            _ => throw new CommandException(),
        };
        Func<int, int, int> finish = operation switch // With the first source, which these hold against all others.
        {
            "DIFF" => static (a, first) => first & ~a,
            "DIFF1" => static (a, first) => a & ~first,
            "ANDOR" => static (a, first) => a & first,
            "ONE" => static (a, _) => a & ~(a >> 8),
            _ => static (a, _) => a,
        };
        var isOfFirst = operation is "DIFF" or "DIFF1" or "ANDOR";
        CommandException.ThrowIf(
            operation == "NOT" && request.Count > 4, "ERR BITOP NOT must be called with a single source key.");
        CommandException.ThrowIf(
            isOfFirst && request.Count == 4, $"ERR BITOP {operation} must be called with at least two source keys.");
        var sources = request.Rest
            .Skip(2)
            .Select(key => keys.Read(key.Span, DataType.String).Value ?? default)
            .ToList();
        var combined = new ushort[sources.Max(source => source.Length)];
        Array.Fill(combined, (ushort)(operation == "AND" ? 0xFF : 0));
        sources.Skip(isOfFirst ? 1 : 0).ToList().ForEach(source => Change(combine, source.Span));
        Change(finish, sources[0].Span);
        var result = Array.ConvertAll(combined, static bits => (byte)bits);
        if (result.Length > 0)
        {
            keys.Put(request[2], result);
        }
        else
        {
            keys.Delete(request[2]);
        }

        return result.Length;

        void Change(Func<int, int, int> change, ReadOnlySpan<byte> source)
        {
            for (var i = 0; i < combined.Length; i++)
            {
                // What is shorter ends in zeros.
                combined[i] = (ushort)change(combined[i], i < source.Length ? source[i] : 0);
            }

            keys.Steps += combined.Length / StepBytes;
        }
    }
}

/// <summary>Where a command looks for bits: from one byte to another, or from one bit to another.</summary>
internal readonly record struct BitRange(IndexRange Places, bool IsBits)
{
    public static BitRange Parse(Arguments request, int index)
    {
        var hasUnit = request.Count > index + 2;
        var isBits = hasUnit && request.Is(index + 2, "BIT"u8);
        CommandException.ThrowIf(request.Count > index + 3 || (hasUnit && !isBits && !request.Is(index + 2, "BYTE"u8)));
        var first = request.Count > index ? request.GetInteger(index) : 0;
        return new(new(first, request.Count > index + 1 ? request.GetInteger(index + 1) : -1), isBits);
    }

    /// <summary>The first bit and the last of a string; the last is before the first where there is none.</summary>
    public (long From, long To) Within(int bytes)
    {
        var (from, to) = Places.ResolveForString(IsBits ? bytes * 8L : bytes);
        return IsBits || from > to ? (from, to) : (from * 8, (to * 8) + 7);
    }
}
