using System.Numerics;
using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// A HyperLogLog cardinality estimator (P. Flajolet, É. Fusy, O. Gandouet and F. Meunier, 2007) with 16,384 registers
/// and a standard error of 0.8 %. Each register holds the highest rank (trailing zeros plus one) among its hashes.
/// </summary>
/// <remarks>
/// The hash function and the dense and sparse encodings are those of Redis, so a value can move between the two systems
/// and keep growing in either. Values created in format 0 keep their own hash; see <see cref="LegacyHyperLogLog"/>.
/// </remarks>
public sealed class HyperLogLog
{
    internal const int IndexBits = HyperLogLogSummary.IndexBits;
    internal const int RegisterCount = 1 << IndexBits;

    private const int RegisterBits = 6;
    private const int RegisterMask = (1 << RegisterBits) - 1;
    private const int DenseBytes = RegisterCount * RegisterBits / 8;
    private const byte MaxSparseRank = 32;

    // From this size on, the dense encoding is used. Redis's default is 3,000 bytes, but a change to a sparse value
    // shifts its bytes, so all of them are logged.
    private const int MaxSparseBytes = StoredString.MaxRewrittenBytes - HeaderBytes;

    // The header is the magic, the encoding, three bytes that Redis does not use, and a cached cardinality.
    private const int HeaderBytes = 16;
    private const int EncodingOffset = 4;
    private const int HashKindOffset = 5;
    private const byte DenseEncoding = 0;
    private const byte SparseEncoding = 1;
    private const byte LegacyHashKind = 1;
    private const byte CacheInvalidFlag = 0x80;

    private readonly byte[] _registers = new byte[RegisterCount];

    // Null until a merged value determines the hash function. Redis's function is the default.
    private bool? _usesLegacyHash;

    private static ReadOnlySpan<byte> Magic => "HYLL"u8;

    /// <summary>
    /// Adds an element to a stored dense value without decoding it, and keeps the value's summary up to date.
    /// </summary>
    /// <returns>True if a register changed.</returns>
    public static bool AddInPlace(StoredString dense, HyperLogLogSummary summary, ReadOnlySpan<byte> element)
    {
        var (register, rank) = HashElement(element, summary.UsesLegacyHash);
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

    /// <summary>Adds an element.</summary>
    /// <returns>True if a register changed.</returns>
    public bool Add(ReadOnlySpan<byte> element)
    {
        var (register, rank) = HashElement(element, _usesLegacyHash == true);
        return UpdateRegister(register, rank);
    }

    /// <summary>Merges a serialized HyperLogLog into this one.</summary>
    /// <param name="stored">The output of <see cref="ToBytes"/>, or a value from Redis.</param>
    /// <returns>False if the bytes are not a valid HyperLogLog.</returns>
    public bool TryMerge(ReadOnlySpan<byte> stored)
    {
        var isLegacyFormat = LegacyHyperLogLog.Matches(stored);
        if (!stored.StartsWith(Magic) || (stored.Length < HeaderBytes && !isLegacyFormat))
        {
            return false;
        }

        // The legacy hash stays in use only while every merged value uses it.
        var storedUsesLegacyHash = isLegacyFormat || stored[HashKindOffset] == LegacyHashKind;
        _usesLegacyHash = storedUsesLegacyHash && _usesLegacyHash != false;
        if (isLegacyFormat)
        {
            return LegacyHyperLogLog.TryMerge(stored, _registers);
        }

        return stored[EncodingOffset] switch
        {
            DenseEncoding => TryMergeDense(stored[HeaderBytes..]),
            SparseEncoding => TryMergeSparse(stored[HeaderBytes..]),
            _ => false,
        };
    }

    /// <summary>Serializes the registers, in the sparse encoding if they fit and in the dense one otherwise.</summary>
    internal byte[] ToBytes()
    {
        var hashKind = _usesLegacyHash == true ? LegacyHashKind : (byte)0;
        Span<byte> header = [.. Magic, SparseEncoding, hashKind, 0, 0, 0, 0, 0, 0, 0, 0, 0, CacheInvalidFlag];
        if (EncodeSparse() is { } sparse)
        {
            return [.. header, .. sparse];
        }

        header[EncodingOffset] = DenseEncoding;
        var bytes = new byte[HeaderBytes + DenseBytes];
        header.CopyTo(bytes);
        for (var register = 0; register < RegisterCount; register++)
        {
            var offset = HeaderBytes + (register * RegisterBits / 8);
            var shift = register * RegisterBits % 8;
            bytes[offset] |= (byte)(_registers[register] << shift);
            if (shift > 8 - RegisterBits)
            {
                bytes[offset + 1] |= (byte)(_registers[register] >> (8 - shift));
            }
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

    private static (int Register, byte Rank) HashElement(ReadOnlySpan<byte> element, bool usesLegacyHash)
    {
        if (usesLegacyHash)
        {
            return LegacyHyperLogLog.HashElement(element);
        }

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

    private HyperLogLogSummary Summarize()
    {
        var summary = new HyperLogLogSummary { UsesLegacyHash = _usesLegacyHash == true };

        // Reading eight registers at a time skips quickly over the empty ones, which are most of a sparse value.
        foreach (var word in MemoryMarshal.Cast<byte, ulong>(_registers.AsSpan()))
        {
            for (var ranks = word; ranks != 0; ranks >>= 8)
            {
                if ((byte)ranks != 0)
                {
                    summary.Raise(oldRank: 0, (byte)ranks);
                }
            }
        }

        return summary;
    }

    private bool UpdateRegister(int register, byte rank)
    {
        if (rank <= _registers[register])
        {
            return false;
        }

        _registers[register] = rank;
        return true;
    }

    private bool TryMergeDense(ReadOnlySpan<byte> body)
    {
        if (body.Length != DenseBytes)
        {
            return false;
        }

        for (var register = 0; register < RegisterCount; register++)
        {
            var offset = register * RegisterBits / 8;
            var shift = register * RegisterBits % 8;
            var bits = (body[offset] >> shift) | (shift > 8 - RegisterBits ? body[offset + 1] << (8 - shift) : 0);
            UpdateRegister(register, (byte)(bits & RegisterMask));
        }

        return true;
    }

    // The sparse encoding is run-length coded with three opcodes. Every number is stored minus one.
    //   ZERO   00rrrrrr           up to 64 empty registers
    //   XZERO  01rrrrrr rrrrrrrr  up to 16,384 empty registers
    //   VAL    1vvvvvrr           up to 4 registers with the same rank of up to 32
    private bool TryMergeSparse(ReadOnlySpan<byte> body)
    {
        var register = 0;
        var offset = 0;
        for (; offset < body.Length && register < RegisterCount; offset++)
        {
            var opcode = body[offset];
            if (opcode >= 0x80)
            {
                var rank = (byte)(((opcode >> 2) & 0x1F) + 1);
                var runEnd = register + (opcode & 3) + 1;
                for (; register < runEnd && runEnd <= RegisterCount; register++)
                {
                    UpdateRegister(register, rank);
                }

                register = runEnd;
            }
            else if (opcode < 0x40)
            {
                register += opcode + 1;
            }
            else if (offset + 1 < body.Length)
            {
                offset++;
                register += (((opcode & 0x3F) << 8) | body[offset]) + 1;
            }
        }

        return register == RegisterCount && offset == body.Length;
    }

    /// <returns>Null if a rank is too high for the sparse encoding or the result would be too large.</returns>
    private List<byte>? EncodeSparse()
    {
        if (_registers.AsSpan().ContainsAnyExceptInRange((byte)0, MaxSparseRank))
        {
            return null;
        }

        var output = new List<byte>();
        var register = 0;
        while (register < RegisterCount && output.Count < MaxSparseBytes)
        {
            var rank = _registers[register];
            var remaining = _registers.AsSpan(register);
            var runEnd = remaining.IndexOfAnyExcept(rank);
            var runLength = runEnd >= 0 ? runEnd : remaining.Length;
            if (rank > 0)
            {
                runLength = Math.Min(runLength, 4);
                output.Add((byte)(0x80 | ((rank - 1) << 2) | (runLength - 1)));
            }
            else if (runLength <= 0x40)
            {
                output.Add((byte)(runLength - 1));
            }
            else
            {
                output.Add((byte)(0x40 | ((runLength - 1) >> 8)));
                output.Add((byte)(runLength - 1));
            }

            register += runLength;
        }

        return output.Count < MaxSparseBytes ? output : null;
    }
}
