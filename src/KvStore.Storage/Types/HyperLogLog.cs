using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// A HyperLogLog cardinality estimator (P. Flajolet, É. Fusy, O. Gandouet and F. Meunier, 2007) with 16,384 registers
/// and a standard error of 0.8 %. Each register holds the highest rank (trailing zeros plus one) among its hashes.
/// </summary>
/// <remarks>
/// The hash function and the dense and sparse encodings are those of Redis, so a value can move between the two systems
/// and keep growing in either.
/// </remarks>
public sealed class HyperLogLog
{
    private const int IndexBits = HyperLogLogSummary.IndexBits;
    private const int RegisterCount = 1 << IndexBits;
    private const int RegisterBits = 6;
    private const int RegisterMask = (1 << RegisterBits) - 1;
    private const int DenseBytes = RegisterCount * RegisterBits / 8;
    private const int GroupBytes = 3; // The dense encoding has four registers in them, from the lowest bit on.
    private const byte MaxSparseRank = 32;
    private const int MaxValueRun = 4; // How many registers that are not empty fit into one sparse opcode.

    // From this size on, the dense encoding is used. Redis's default is 3,000 bytes, but a change to a sparse value
    // shifts its bytes, so all of them are logged.
    private const int MaxSparseBytes = StoredString.MaxRewrittenBytes - HeaderBytes;

    // The header is the magic, the encoding, three bytes that Redis does not use, and a cached cardinality.
    private const int HeaderBytes = 16;
    private const int EncodingOffset = 4;
    private const int CardinalityOffset = 8;
    private const byte DenseEncoding = 0;
    private const byte SparseEncoding = 1;
    private const byte CacheInvalidFlag = 0x80;

    private readonly byte[] _registers = new byte[RegisterCount];

    /// <summary>The serialized value to which nothing has been added.</summary>
    public static ReadOnlyMemory<byte> Empty { get; } = new HyperLogLog().ToBytes();

    private static ReadOnlySpan<byte> Magic => "HYLL"u8;

    private static ReadOnlySpan<byte> SparseHeader =>
        [(byte)'H', (byte)'Y', (byte)'L', (byte)'L', SparseEncoding, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, CacheInvalidFlag];

    /// <summary>
    /// Adds an element to a stored dense value without decoding it, and keeps the value's summary up to date.
    /// </summary>
    /// <returns>True if a register changed.</returns>
    public static bool AddInPlace(StoredString dense, HyperLogLogSummary summary, ReadOnlySpan<byte> element)
    {
        var (register, rank) = HashElement(element);
        var (offset, shift) = Math.DivRem(register * RegisterBits, 8);
        Span<byte> window = stackalloc byte[sizeof(ushort)];
        dense.CopyTo(HeaderBytes + offset, window);
        var bits = BinaryPrimitives.ReadUInt16LittleEndian(window);
        var oldRank = (byte)((bits >> shift) & RegisterMask);
        if (rank <= oldRank)
        {
            return false;
        }

        BinaryPrimitives.WriteUInt16LittleEndian(window, (ushort)((bits & ~(RegisterMask << shift)) | (rank << shift)));
        dense.Write(HeaderBytes + offset, shift > 8 - RegisterBits ? window : window[..1]);
        summary.Raise(oldRank, rank);
        return true;
    }

    /// <summary>
    /// Adds an element to a sparse value without decoding it, in the common cases that its register stays as it is, or
    /// lies between two empty ones.
    /// </summary>
    /// <param name="stored">The value. It is replaced with a new array if a register has changed.</param>
    /// <returns>False if the value has to be decoded instead.</returns>
    public static bool TryAddToSparse(ref ReadOnlyMemory<byte> stored, ReadOnlySpan<byte> element)
    {
        if (stored.Length < HeaderBytes || !stored.Span.StartsWith(SparseHeader[..CardinalityOffset]))
        {
            return false;
        }

        var body = stored.Span[HeaderBytes..];
        var (register, rank) = HashElement(element);
        if (FindRun(body, register) is not var (offset, first))
        {
            return false;
        }

        var (opcodeBytes, runLength, oldRank) = ReadRun(body, offset);
        var (before, after) = (register - first, first + runLength - register - 1);
        if (oldRank > 0 || before == 0 || after == 0 || rank > MaxSparseRank)
        {
            return rank <= oldRank;
        }

        Span<byte> opcodes = stackalloc byte[5];
        var length = WriteRun(opcodes, before, rank: 0);
        length += WriteRun(opcodes[length..], runLength: 1, rank);
        length += WriteRun(opcodes[length..], after, rank: 0);
        if (body.Length - opcodeBytes + length >= MaxSparseBytes)
        {
            return false;
        }

        stored = (byte[])[.. SparseHeader, .. body[..offset], .. opcodes[..length], .. body[(offset + opcodeBytes)..]];
        return true;
    }

    /// <summary>Adds an element.</summary>
    /// <returns>True if a register changed.</returns>
    public bool Add(ReadOnlySpan<byte> element)
    {
        var (register, rank) = HashElement(element);
        var isHigher = rank > _registers[register];
        Raise(register, rank);
        return isHigher;
    }

    /// <summary>Merges a serialized HyperLogLog into this one.</summary>
    /// <param name="stored">The output of <see cref="ToBytes"/>, or a value from Redis.</param>
    /// <returns>False if the bytes are not a valid HyperLogLog.</returns>
    public bool TryMerge(ReadOnlySpan<byte> stored)
    {
        // Development builds used the unused bytes for values with another layout and hash.
        if (!stored.StartsWith(Magic)
            || stored.Length < HeaderBytes
            || stored[(EncodingOffset + 1)..CardinalityOffset].ContainsAnyExcept((byte)0))
        {
            return false;
        }

        return stored[EncodingOffset] switch
        {
            DenseEncoding => TryMergeDense(stored[HeaderBytes..]),
            SparseEncoding => TryMergeSparse(stored[HeaderBytes..]),
            _ => false,
        };
    }

    /// <summary>Serializes the registers, in the sparse encoding if they fit and in the dense one otherwise.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    internal byte[] ToBytes()
    {
        if (EncodeSparse() is { } sparse)
        {
            return [.. SparseHeader, .. sparse];
        }

        var bytes = new byte[HeaderBytes + DenseBytes];
        SparseHeader.CopyTo(bytes);
        bytes[EncodingOffset] = DenseEncoding;
        var body = bytes.AsSpan(HeaderBytes);
        foreach (var ranks in MemoryMarshal.Cast<byte, uint>(_registers.AsSpan()))
        {
            var bits = (ranks & 0x3F) | ((ranks >> 2) & 0xFC0) | ((ranks >> 4) & 0x3F000) | ((ranks >> 6) & 0xFC0000);
            BinaryPrimitives.WriteUInt16LittleEndian(body, (ushort)bits);
            body[sizeof(ushort)] = (byte)(bits >> 16);
            body = body[GroupBytes..];
        }

        return bytes;
    }

    /// <summary>
    /// Sets a key to the serialized registers. A dense value is stored with its summary, for <see cref="AddInPlace"/>.
    /// </summary>
    /// <param name="expiresAtMs">The expiry in cluster time, or 0 for no TTL.</param>
    public void Save(Transaction txn, ReadOnlyMemory<byte> key, long expiresAtMs)
    {
        var bytes = ToBytes();
        if (bytes[EncodingOffset] != DenseEncoding)
        {
            txn.Put(key, bytes, expiresAtMs);
            return;
        }

        txn.DeleteElements(key.Span);
        var chunked = ChunkedString.Create(txn, bytes);
        chunked.Metadata.HyperLogLog = Summarize();
        chunked.Save(key, expiresAtMs);
    }

    /// <summary>Estimates the number of distinct elements.</summary>
    public long Estimate() => Summarize().Estimate();

    private static (int Register, byte Rank) HashElement(ReadOnlySpan<byte> element)
    {
        var hash = MurmurHash64A(element);
        var zeros = BitOperations.TrailingZeroCount((hash >> IndexBits) | (1UL << (64 - IndexBits)));
        return ((int)(hash % RegisterCount), (byte)(zeros + 1));
    }

    // Austin Appleby's MurmurHash64A, with the seed that Redis uses.
    private static ulong MurmurHash64A(ReadOnlySpan<byte> data)
    {
        const ulong Seed = 0xADC83B19;
        const ulong Multiplier = 0xC6A4A7935BD1E995;
        const int Shift = 47;
        var hash = Seed ^ ((ulong)data.Length * Multiplier);
        for (; data.Length >= sizeof(ulong); data = data[sizeof(ulong)..])
        {
            var block = BinaryPrimitives.ReadUInt64LittleEndian(data) * Multiplier;
            hash = (hash ^ ((block ^ (block >> Shift)) * Multiplier)) * Multiplier;
        }

        if (!data.IsEmpty)
        {
            Span<byte> tail = stackalloc byte[sizeof(ulong)];
            tail.Clear();
            data.CopyTo(tail);
            hash = (hash ^ BinaryPrimitives.ReadUInt64LittleEndian(tail)) * Multiplier;
        }

        hash = (hash ^ (hash >> Shift)) * Multiplier;
        return hash ^ (hash >> Shift);
    }

    // The sparse encoding is run-length coded with three opcodes. Every number is stored minus one.
    //   ZERO   00rrrrrr           up to 64 empty registers
    //   XZERO  01rrrrrr rrrrrrrr  up to 16,384 empty registers
    //   VAL    1vvvvvrr           up to 4 registers with the same rank of up to 32
    // An opcode that is cut off ends beyond the body.
    private static (int OpcodeBytes, int Length, byte Rank) ReadRun(ReadOnlySpan<byte> body, int offset) =>
        body[offset] switch
        {
            >= 0x80 and var opcode => (1, (opcode & 3) + 1, (byte)(((opcode >> 2) & 0x1F) + 1)),
            < 0x40 and var opcode => (1, opcode + 1, 0),
            var opcode => (2, (((opcode & 0x3F) << 8) | body[Math.Min(offset + 1, body.Length - 1)]) + 1, 0),
        };

    // Returns the number of bytes written.
    private static int WriteRun(Span<byte> destination, int runLength, byte rank)
    {
        if (rank == 0 && runLength > 0x40)
        {
            BinaryPrimitives.WriteUInt16BigEndian(destination, (ushort)(0x4000 | (runLength - 1)));
            return 2;
        }

        destination[0] = (byte)((rank == 0 ? 0 : 0x80 | ((rank - 1) << 2)) | (runLength - 1));
        return 1;
    }

    // Returns the offset and the first register of the run that holds a register, or null if the body is invalid.
    private static (int Offset, int First)? FindRun(ReadOnlySpan<byte> body, int register)
    {
        var (offset, first) = (0, 0);
        var found = (offset, first);
        while (offset < body.Length && first < RegisterCount)
        {
            if (first <= register)
            {
                found = (offset, first);
            }

            var run = ReadRun(body, offset);
            offset += run.OpcodeBytes;
            first += run.Length;
        }

        return first == RegisterCount && offset == body.Length ? found : null;
    }

    private HyperLogLogSummary Summarize()
    {
        var summary = new HyperLogLogSummary();

        // Counting is vectorized, and the ranks of a billion elements span only about thirty values.
        var remaining = RegisterCount - _registers.AsSpan().Count((byte)0);
        for (byte rank = 1; remaining > 0; rank++)
        {
            var count = _registers.AsSpan().Count(rank);
            summary.Raise(oldRank: 0, rank, count);
            remaining -= count;
        }

        return summary;
    }

    private void Raise(int register, byte rank) => _registers[register] = Math.Max(_registers[register], rank);

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private bool TryMergeDense(ReadOnlySpan<byte> body)
    {
        if (body.Length != DenseBytes)
        {
            return false;
        }

        Span<uint> groups = stackalloc uint[DenseBytes / GroupBytes];
        foreach (ref var ranks in groups)
        {
            var bits = (uint)(body[0] | (body[1] << 8) | (body[2] << 16));
            ranks = (bits & 0x3F) | ((bits & 0xFC0) << 2) | ((bits & 0x3F000) << 4) | ((bits & 0xFC0000) << 6);
            body = body[GroupBytes..];
        }

        var merged = MemoryMarshal.Cast<uint, Vector<byte>>(groups);
        var own = MemoryMarshal.Cast<byte, Vector<byte>>(_registers.AsSpan());
        for (var i = 0; i < own.Length; i++)
        {
            own[i] = Vector.Max(own[i], merged[i]);
        }

        return true;
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private bool TryMergeSparse(ReadOnlySpan<byte> body)
    {
        var (offset, register) = (0, 0);
        while (offset < body.Length && register < RegisterCount)
        {
            var run = ReadRun(body, offset);
            for (var i = 0; run.Rank > 0 && i < Math.Min(run.Length, RegisterCount - register); i++)
            {
                Raise(register + i, run.Rank);
            }

            offset += run.OpcodeBytes;
            register += run.Length;
        }

        return register == RegisterCount && offset == body.Length;
    }

    /// <returns>Null if a rank is too high for the sparse encoding or the result would be too large.</returns>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private List<byte>? EncodeSparse()
    {
        var usedCount = RegisterCount - _registers.AsSpan().Count((byte)0);
        if (usedCount >= MaxSparseBytes * MaxValueRun
            || _registers.AsSpan().ContainsAnyExceptInRange((byte)0, MaxSparseRank))
        {
            return null;
        }

        var output = new List<byte>();
        Span<byte> opcode = stackalloc byte[2];
        var register = 0;
        while (register < RegisterCount && output.Count < MaxSparseBytes)
        {
            var rank = _registers[register];
            var remaining = _registers.AsSpan(register);
            var runEnd = remaining.IndexOfAnyExcept(rank);
            var runLength = runEnd >= 0 ? runEnd : remaining.Length;
            if (rank > 0)
            {
                runLength = Math.Min(runLength, MaxValueRun);
            }

            output.AddRange(opcode[..WriteRun(opcode, runLength, rank)]);
            register += runLength;
        }

        return output.Count < MaxSparseBytes ? output : null;
    }
}
