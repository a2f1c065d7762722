using System.Numerics;
using System.Runtime.CompilerServices;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>An operation of <c>BITOP</c>, as a function of the first source and of what the others have set.</summary>
internal sealed class BitmapCombination(BitmapCombination.Formula combine)
{
    // Combining this many bytes takes about as long as reading a row; see ExecutionBudget.Steps.
    private const int BytesPerStep = 512;

    public delegate Vector<byte> Formula(Vector<byte> first, in Tally others);

    /// <exception cref="CommandException">The name is unknown, or the operation needs other sources.</exception>
    public static BitmapCombination Parse(string name, int sourceCount)
    {
        name = name.ToUpperInvariant();
        CommandException.ThrowIf(
            name == "NOT" && sourceCount > 1, "ERR BITOP NOT must be called with a single source key.");
        CommandException.ThrowIf(
            name is "DIFF" or "DIFF1" or "ANDOR" && sourceCount < 2,
            $"ERR BITOP {name} must be called with at least two source keys.");
        return new(name switch
        {
            "AND" => static (first, in others) => first & others.All,
            "OR" => static (first, in others) => first | others.Any,
            "XOR" => static (first, in others) => first ^ others.Odd,
            "NOT" => static (first, in _) => ~first,
            "DIFF" => static (first, in others) => first & ~others.Any,
            "DIFF1" => static (first, in others) => ~first & others.Any,
            "ANDOR" => static (first, in others) => first & others.Any,
            "ONE" => static (first, in others) => (first ^ others.Any) & ~others.Several,
            _ => throw new CommandException(),
        });
    }

    /// <summary>Returns the result. A source that is shorter than the longest counts as padded with zeros.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public byte[] Apply(Transaction txn, ReadOnlyMemory<byte>[] sources)
    {
        var result = new byte[sources.Max(static source => source.Length)];
        Span<byte> padded = stackalloc byte[Vector<byte>.Count];
        for (var offset = 0; offset < result.Length; offset += padded.Length)
        {
            if (offset % BytesPerStep == 0)
            {
                txn.Budget.Steps += sources.Length + 1;
            }

            var others = new Tally(Any: default, All: Vector<byte>.AllBitsSet, Odd: default, Several: default);
            for (var i = 1; i < sources.Length; i++)
            {
                var bits = Load(sources[i].Span, offset, padded);
                others = new Tally(
                    others.Any | bits, others.All & bits, others.Odd ^ bits, others.Several | (others.Any & bits));
            }

            var combined = combine(Load(sources[0].Span, offset, padded), others);
            if (!combined.TryCopyTo(result.AsSpan(offset)))
            {
                combined.CopyTo(padded);
                padded[..(result.Length - offset)].CopyTo(result.AsSpan(offset));
            }
        }

        return result;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Vector<byte> Load(ReadOnlySpan<byte> source, int offset, Span<byte> padded)
    {
        if (source.Length - offset >= Vector<byte>.Count)
        {
            return new Vector<byte>(source[offset..]);
        }

        padded.Clear();
        source[Math.Min(offset, source.Length)..].CopyTo(padded);
        return new Vector<byte>(padded);
    }

    /// <summary>The bits that are set in any of some sources, in all, in an odd number, and in more than one.</summary>
    public readonly record struct Tally(Vector<byte> Any, Vector<byte> All, Vector<byte> Odd, Vector<byte> Several);
}
