namespace KvStore.Storage;

/// <content>The estimator. The serialized fields are in rows.proto.</content>
public sealed partial class HyperLogLogSummary
{
    /// <summary>How many bits of a hash select the register.</summary>
    internal const int IndexBits = 14;

    // With this scale, the sum over all registers fits into 64 bits. Integers make it exact under any order of changes.
    private const int ScaleBits = 64 - IndexBits;

    /// <summary>Accounts for a number of registers whose rank has risen.</summary>
    internal void Raise(byte oldRank, byte newRank, int count = 1)
    {
        if (oldRank == 0)
        {
            UsedRegisters += count;
        }

        ScaledSum += (ulong)count * (GetWeight(newRank) - GetWeight(oldRank));
    }

    /// <summary>
    /// Estimates the cardinality with O. Ertl's improved estimator (arXiv:1702.01284, 2017), which needs no bias
    /// correction for small cardinalities.
    /// </summary>
    public long Estimate()
    {
        const double Registers = 1 << IndexBits;
        var sum = (Sigma(1 - (UsedRegisters / Registers)) * Registers) + Math.ScaleB(ScaledSum, -ScaleBits);
        return (long)Math.Round(Registers * Registers / (2 * Math.Log(2) * sum));
    }

    private static ulong GetWeight(byte rank) => rank is > 0 and <= ScaleBits ? 1UL << (ScaleBits - rank) : 0;

    // Ertl's sigma function, the contribution of the empty registers. It is infinite for 1, so the estimate is then 0.
    private static double Sigma(double emptyFraction)
    {
        var power = emptyFraction;
        var sum = emptyFraction;
        var previousSum = -1.0;
        for (var factor = 1.0; sum > previousSum; factor *= 2)
        {
            power *= power;
            previousSum = sum;
            sum += power * factor;
        }

        return sum;
    }
}
