using System.IO.Hashing;
using KvStore.Resp;

namespace KvStore.Commands;

/// <summary>
/// A compare-and-set condition of <c>SET</c> or <c>DELEX</c>: <c>IFEQ</c> or <c>IFNE</c> on the value itself,
/// <c>IFDEQ</c> or <c>IFDNE</c> on its digest.
/// </summary>
/// <param name="Operand">The value or digest to compare with.</param>
/// <param name="IsDigest">Whether <paramref name="Operand"/> is a digest.</param>
/// <param name="RequiresMatch">True if the condition is met by equality, false if by inequality.</param>
internal readonly record struct ValueCondition(ReadOnlyMemory<byte> Operand, bool IsDigest, bool RequiresMatch)
{
    private const int DigestLength = 16;

    /// <summary>Parses the option at an index. Returns null if it is not a condition followed by an operand.</summary>
    /// <exception cref="CommandException">A digest has the wrong length.</exception>
    public static ValueCondition? FromOption(Arguments request, int index)
    {
        var option = index + 1 < request.Count ? request.GetExcerpt(index).ToUpperInvariant() : null;
        var isDigest = option is "IFDEQ" or "IFDNE";
        if (!isDigest && option is not ("IFEQ" or "IFNE"))
        {
            return null;
        }

        var operand = request[index + 1];
        CommandException.ThrowIf(
            isDigest && operand.Length != DigestLength, "ERR must be exactly 16 hexadecimal characters");
        return new ValueCondition(operand, isDigest, RequiresMatch: option is "IFEQ" or "IFDEQ");
    }

    /// <summary>Returns the digest that Redis uses: the 64-bit XXH3 hash in hexadecimal.</summary>
    public static string ComputeDigest(ReadOnlyMemory<byte> value) => $"{XxHash3.HashToUInt64(value.Span):x16}";

    /// <summary>Whether two conditions come from the same option keyword, whatever their operands.</summary>
    public bool IsSameOption(in ValueCondition other) =>
        IsDigest == other.IsDigest && RequiresMatch == other.RequiresMatch;

    /// <summary>Evaluates the condition. A null value stands for a missing key, which matches no operand.</summary>
    public bool IsMet(ReadOnlyMemory<byte>? value) => RequiresMatch == (value is { } bytes && Matches(bytes));

    private bool Matches(ReadOnlyMemory<byte> value) =>
        IsDigest ? Ascii.EqualsIgnoreCase(Operand.Span, ComputeDigest(value)) : Operand.Span.SequenceEqual(value.Span);
}
