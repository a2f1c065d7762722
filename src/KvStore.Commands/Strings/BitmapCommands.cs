using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>
/// The commands that treat a string as an array of bits. Bit 0 is the most significant bit of the first byte.
/// </summary>
internal static class BitmapCommands
{
    public static DataCommand[] All { get; } =
    [
        new("getbit", arity: 3, ReadOnly | Fast, AclCategories.Bitmap, KeySpec.One(KeyAccess.Read), GetBit),
        new("setbit", arity: 4, Write | DenyOom, AclCategories.Bitmap, KeySpec.One(KeyAccess.ReadWrite), SetBit),
        new("bitcount", arity: -2, ReadOnly, AclCategories.Bitmap, KeySpec.One(KeyAccess.Read), BitCount),
        new("bitpos", arity: -3, ReadOnly, AclCategories.Bitmap, KeySpec.One(KeyAccess.Read), BitPos),
        new("bitop", arity: -4, Write | DenyOom, AclCategories.Bitmap,
            KeySpec.Range(2, -1, KeyAccess.Write, KeyAccess.Read), BitOp),
        new("bitfield", arity: -2, Write | DenyOom, AclCategories.Bitmap,
            KeySpec.One(GetKeyAccessOfBitField), BitFieldReadWrite),
        new("bitfield_ro", arity: -2, ReadOnly | Fast, AclCategories.Bitmap,
            KeySpec.One(KeyAccess.Read), BitFieldReadOnly),
    ];

    /// <summary><c>GETBIT key offset</c></summary>
    private static Reply GetBit(Transaction txn, Arguments request) =>
        BitField.ParseSingleBit(request[2].Span).Read(StoredString.Open(txn, request[1]));

    /// <summary><c>SETBIT key offset value</c></summary>
    private static Reply SetBit(Transaction txn, Arguments request)
    {
        const string InvalidBit = "ERR bit is not an integer or out of range";
        var field = BitField.ParseSingleBit(request[2].Span);
        var bit = request.GetInteger(3, InvalidBit);
        CommandException.ThrowIf(bit is not (0 or 1), InvalidBit);
        return ApplyOperations(txn, request[1], [new BitFieldOperation(BitFieldOpcode.Set, field, bit)])[0];
    }

    /// <summary><c>BITCOUNT key [start end [BYTE | BIT]]</c></summary>
    private static Reply BitCount(Transaction txn, Arguments request)
    {
        CommandException.ThrowIf(request.Count == 3);
        var range = BitRange.Parse(request, 2);
        var bitmap = StoredString.Open(txn, request[1]);
        var (firstBit, lastBit) = range.Resolve(bitmap.Length);
        if (firstBit > lastBit || range.Indexes.IsInverted)
        {
            return 0;
        }

        // Count whole bytes, then subtract the bits of the first and last byte that are outside the range.
        var firstByte = (int)(firstBit / 8);
        var lastByte = (int)(lastBit / 8);
        var count = bitmap.ReadBlocks(firstByte, lastByte - firstByte + 1).Sum(static block => CountBits(block.Span));
        var bitsBefore = (uint)bitmap.Read(firstByte, 1).Span[0] >> (int)(8 - (firstBit % 8));
        var bitsAfter = bitmap.Read(lastByte, 1).Span[0] & (0xFFu >> (int)((lastBit % 8) + 1));
        return count - BitOperations.PopCount(bitsBefore) - BitOperations.PopCount(bitsAfter);
    }

    /// <summary><c>BITPOS key bit [start [end [BYTE | BIT]]]</c></summary>
    private static Reply BitPos(Transaction txn, Arguments request)
    {
        var bit = request.GetInteger(2);
        CommandException.ThrowIf(bit is not (0 or 1), "ERR The bit argument must be 1 or 0.");
        var range = BitRange.Parse(request, 3);
        var bitmap = StoredString.Open(txn, request[1]);
        if (!bitmap.Exists)
        {
            return bit == 0 ? 0 : -1; // A missing key counts as an infinite run of zeros.
        }

        var (firstBit, lastBit) = range.Resolve(bitmap.Length);
        var position = firstBit <= lastBit ? IndexOfBit(bitmap, bit, firstBit, lastBit) : -1;

        // Without an explicit end, the string counts as padded with zeros on the right.
        var hasEnd = request.Count >= 5;
        var findsPadding = position < 0 && bit == 0 && !hasEnd && firstBit <= lastBit;
        return findsPadding ? bitmap.Length * 8L : position;
    }

    /// <summary><c>BITOP AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE destination key [key ...]</c></summary>
    private static Reply BitOp(Transaction txn, Arguments request)
    {
        var combination = BitmapCombination.Parse(request.GetExcerpt(1), sourceCount: request.Count - 3);
        var result = combination.Apply(txn, [.. request.Rest.Skip(2).Select(key => ReadBitmap(txn, key))]);
        if (result.Length > 0)
        {
            txn.SetString(request[2], result);
        }
        else
        {
            txn.Delete(request[2]);
        }

        return result.Length;
    }

    /// <summary>
    /// <c>BITFIELD key [GET encoding offset | SET encoding offset value | INCRBY encoding offset increment | OVERFLOW
    /// WRAP | SAT | FAIL] ...</c>
    /// </summary>
    private static Reply BitFieldReadWrite(Transaction txn, Arguments request) =>
        ApplyOperations(txn, request[1], BitFieldOperation.ParseAll(request));

    private static KeyAccess GetKeyAccessOfBitField(Arguments request)
    {
        var writes = request.Rest.Skip(1).Any(static argument =>
            Ascii.EqualsIgnoreCase(argument.Span, "SET"u8) || Ascii.EqualsIgnoreCase(argument.Span, "INCRBY"u8));
        return writes ? KeyAccess.ReadWrite : KeyAccess.Read;
    }

    /// <summary><c>BITFIELD_RO key [GET encoding offset ...]</c></summary>
    private static Reply BitFieldReadOnly(Transaction txn, Arguments request)
    {
        var operations = BitFieldOperation.ParseAll(request);
        CommandException.ThrowIf(
            operations.Exists(operation => operation.IsWrite), "ERR BITFIELD_RO only supports the GET subcommand");
        return ApplyOperations(txn, request[1], operations);
    }

    // A missing key reads as an empty bitmap.
    private static ReadOnlyMemory<byte> ReadBitmap(Transaction txn, ReadOnlyMemory<byte> key) =>
        txn.ReadString(key.Span).Value.GetValueOrDefault();

    // Returns one reply per operation.
    private static Reply[] ApplyOperations(
        Transaction txn, ReadOnlyMemory<byte> key, List<BitFieldOperation> operations)
    {
        var bitmap = StoredString.Open(txn, key);
        var replies = new Reply[operations.Count];
        var hasWritten = false;
        for (var i = 0; i < replies.Length; i++)
        {
            var operation = operations[i];
            ArgumentLimits.ThrowIfValueTooLong(operation.IsWrite ? operation.Field.RequiredBytes : 0);
            replies[i] = operation.Apply(bitmap) ?? Reply.Null;
            hasWritten |= operation.IsWrite && replies[i].Kind != ReplyKind.Null;
        }

        var isChanged = bitmap.IsModified && hasWritten;
        bitmap.Save();
        if (isChanged)
        {
            txn.Notify(KeyspaceEventFlags.String, "setbit", key);
        }

        return replies;
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private static long CountBits(ReadOnlySpan<byte> bytes)
    {
        var words = MemoryMarshal.Cast<byte, ulong>(bytes);
        var count = 0L;
        foreach (var word in words)
        {
            count += BitOperations.PopCount(word);
        }

        foreach (var value in bytes[(words.Length * sizeof(ulong))..])
        {
            count += BitOperations.PopCount(value);
        }

        return count;
    }

    private static long IndexOfBit(StoredString bitmap, long bit, long firstBit, long lastBit)
    {
        var byteWithoutBit = (byte)(bit == 0 ? 0xFF : 0);
        var offset = (int)(firstBit / 8);
        foreach (var block in bitmap.ReadBlocks(offset, (int)(lastBit / 8) - offset + 1))
        {
            var rest = block.Span;
            while (rest.IndexOfAnyExcept(byteWithoutBit) is >= 0 and var index)
            {
                // Only the first byte of the range can have matches that come too early.
                var byteStart = (offset + block.Length - rest.Length + index) * 8L;
                var matches = (rest[index] ^ byteWithoutBit) & (0xFF >> (int)Math.Max(0, firstBit - byteStart));
                if (matches != 0)
                {
                    var position = byteStart + byte.LeadingZeroCount((byte)matches);
                    return position <= lastBit ? position : -1;
                }

                rest = rest[(index + 1)..];
            }

            offset += block.Length;
        }

        return -1;
    }
}
