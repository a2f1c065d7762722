using System.Numerics;

namespace KvStore.Storage.Types;

/// <summary>
/// Estimates how many different elements it was given. It keeps for each of many registers how rare a hash has come
/// there, by the zeros that it ends with (P. Flajolet, É. Fusy, O. Gandouet, F. Meunier: HyperLogLog, 2007). The
/// standard error is 0.8 %.
/// </summary>
/// <remarks>It has the hash and the bytes of Redis, so one can go there and back, and grow in both.</remarks>
/// <param name="useLegacyFormat">
/// Whether nodes of version 1.0 must be able to read it, so that a new one begins as theirs.
/// </param>
internal sealed class HyperLogLog(bool useLegacyFormat = false)
{
    private const int IndexBits = 14;
    private const int Size = 1 << IndexBits;
    private const int RegisterBits = 6;
    private const int HeadBytes = 16;
    private const int RunsMax = 3_000; // From so many bytes on all registers are written.
    private const byte AllRegisters = 0;
    private const byte Runs = 1;
    private const byte OldHash = 1;

    private readonly byte[] _registers = new byte[Size];
    private bool? _hasOldHash = useLegacyFormat ? true : null; // Null while it is empty.

    private static ReadOnlySpan<byte> Mark => "HYLL"u8;

    /// <summary>Adds an element.</summary>
    /// <returns>Whether that changes anything.</returns>
    public bool Add(ReadOnlySpan<byte> element)
    {
        if (_hasOldHash == true)
        {
            return Raise(LegacyHyperLogLog.HashElement(element));
        }

        var hash = Hash(element);
        var zeros = BitOperations.TrailingZeroCount((hash >> IndexBits) | (1UL << (64 - IndexBits)));
        return Raise(((int)(hash % Size), (byte)(zeros + 1)));
    }

    /// <summary>Adds all that another one was given.</summary>
    /// <param name="stored">What <see cref="ToBytes"/> made of it, or Redis.</param>
    /// <returns>False when it is something else.</returns>
    public bool TryMerge(ReadOnlySpan<byte> stored)
    {
        var isStoredOld = LegacyHyperLogLog.Matches(stored);
        if (!stored.StartsWith(Mark) || (stored.Length < HeadBytes && !isStoredOld))
        {
            return false;
        }

        _hasOldHash = (isStoredOld || stored[Mark.Length + 1] == OldHash) && _hasOldHash != false;
        if (isStoredOld)
        {
            return LegacyHyperLogLog.TryRead(stored, Raise);
        }

        return stored[Mark.Length] switch
        {
            AllRegisters => TryAddRegisters(stored[HeadBytes..]),
            Runs => TryAddRuns(stored[HeadBytes..]),
            _ => false,
        };
    }

    /// <summary>All registers, or runs of equal ones: whichever is shorter.</summary>
    public byte[] ToBytes()
    {
        if (useLegacyFormat && _hasOldHash == true)
        {
            return LegacyHyperLogLog.Write(_registers);
        }

        // Behind the mark stands the form, and a byte that Redis leaves alone. The last one says that no estimate
        // stands before it.
        Span<byte> head = [.. Mark, Runs, _hasOldHash == true ? OldHash : (byte)0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x80];
        var runs = _registers.AsSpan().ContainsAnyExceptInRange((byte)0, (byte)32) ? null : WriteRuns();
        if (runs is not null)
        {
            return [.. head, .. runs];
        }

        head[Mark.Length] = AllRegisters;
        var bytes = new byte[HeadBytes + (Size * RegisterBits / 8)];
        head.CopyTo(bytes);
        for (var register = 0; register < Size; register++)
        {
            var at = HeadBytes + (register * RegisterBits / 8);
            var shift = register * RegisterBits % 8;
            bytes[at] |= (byte)(_registers[register] << shift);
            if (shift > 8 - RegisterBits)
            {
                bytes[at + 1] |= (byte)(_registers[register] >> (8 - shift));
            }
        }

        return bytes;
    }

    /// <summary>
    /// How many different elements there were, more or less: the same at any number (O. Ertl, arXiv:1702.01284, 2017).
    /// </summary>
    public long Estimate()
    {
        Span<int> counts = stackalloc int[byte.MaxValue + 1];
        foreach (var held in _registers)
        {
            counts[held]++;
        }

        // What the empty registers stand for; without end when all are.
        var power = counts[0] / (double)Size;
        var sum = power;
        var before = -1.0;
        for (var factor = 1.0; sum > before; factor *= 2)
        {
            power *= power;
            (sum, before) = (sum + (power * factor), sum);
        }

        sum *= Size;
        for (var held = 1; held < counts.Length; held++)
        {
            sum += Math.ScaleB(counts[held], -held);
        }

        return (long)Math.Round((double)Size * Size / (2 * Math.Log(2) * sum));
    }

    private bool Raise((int Register, byte Held) place)
    {
        var (register, held) = place;
        var isMore = held > _registers[register];
        _registers[register] = isMore ? held : _registers[register];
        return isMore;
    }

    private bool TryAddRegisters(ReadOnlySpan<byte> body)
    {
        if (body.Length != Size * RegisterBits / 8)
        {
            return false;
        }

        for (var register = 0; register < Size; register++)
        {
            var at = register * RegisterBits / 8;
            var shift = register * RegisterBits % 8;
            var bits = (body[at] >> shift) | (shift > 8 - RegisterBits ? body[at + 1] << (8 - shift) : 0);
            Raise((register, (byte)(bits & 0x3F)));
        }

        return true;
    }

    // 1vvvvvrr: up to 4 registers hold up to 32. 00rrrrrr, or 01rrrrrr and another byte: so many are empty. Each number
    // is less by one.
    private bool TryAddRuns(ReadOnlySpan<byte> body)
    {
        var register = 0;
        for (var at = 0; at < body.Length; at++)
        {
            var code = body[at];
            if (code >= 0x80)
            {
                for (var end = register + (code & 3) + 1; register < end && register < Size; register++)
                {
                    Raise((register, (byte)(((code >> 2) & 0x1F) + 1)));
                }
            }
            else if (code < 0x40)
            {
                register += code + 1;
            }
            else if (++at < body.Length)
            {
                register += (((code & 0x3F) << 8) | body[at]) + 1;
            }
        }

        return register == Size;
    }

    private List<byte>? WriteRuns()
    {
        var runs = new List<byte>();
        for (var register = 0; register < Size && runs.Count < RunsMax;)
        {
            var held = _registers[register];
            var rest = _registers.AsSpan(register);
            var length = rest.IndexOfAnyExcept(held) is var end and >= 0 ? end : rest.Length;
            length = held > 0 ? Math.Min(length, 4) : length;
            runs.AddRange(held > 0 ? [(byte)(0x80 | ((held - 1) << 2) | (length - 1))]
                : length <= 0x40 ? [(byte)(length - 1)]
                : [(byte)(0x40 | ((length - 1) >> 8)), (byte)(length - 1)]);
            register += length;
        }

        return runs.Count < RunsMax ? runs : null;
    }

    // MurmurHash64A, by Austin Appleby.
    private static ulong Hash(ReadOnlySpan<byte> element)
    {
        const ulong Factor = 0xC6A4A7935BD1E995;
        const int Shift = 47;
        var hash = 0xADC83B19 ^ ((ulong)element.Length * Factor);
        for (; element.Length >= sizeof(ulong); element = element[sizeof(ulong)..])
        {
            var part = BinaryPrimitives.ReadUInt64LittleEndian(element) * Factor;
            hash = (hash ^ ((part ^ (part >> Shift)) * Factor)) * Factor;
        }

        if (!element.IsEmpty)
        {
            Span<byte> rest = stackalloc byte[sizeof(ulong)];
            rest.Clear();
            element.CopyTo(rest);
            hash = (hash ^ BinaryPrimitives.ReadUInt64LittleEndian(rest)) * Factor;
        }

        hash = (hash ^ (hash >> Shift)) * Factor;
        return hash ^ (hash >> Shift);
    }
}
