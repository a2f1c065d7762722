using System.Numerics;

namespace KvStore.Storage;

/// <summary>
/// Finds the decimal digits of a double with Grisu2, from Florian Loitsch, <em>Printing Floating-Point Numbers Quickly
/// and Accurately with Integers</em> (2010). Redis uses it, and for about one number in 700 its last digit is not that
/// of .NET. A member that a script made from such a number would not be found again after an import.
/// </summary>
internal static class Grisu
{
    private const int FractionBits = 52;
    private const int ExponentBias = 1_075;

    // The binary exponent of a scaled number is in this range, so that its integer part has at most 32 bits.
    private const int MinScaledExponent = -60;
    private const int MaxScaledExponent = -32;

    // The cached powers of ten are those of Redis, because another one can lead to other digits.
    private const int FirstPower = -348;
    private const int PowerStep = 8;
    private const int PowerCount = 87;

    private static readonly (ulong Significand, int Exponent)[] PowersOfTen =
        [.. Enumerable.Range(0, PowerCount).Select(static i => ComputePowerOfTen(FirstPower + (i * PowerStep)))];

    /// <summary>Returns digits such that <c>digits * 10^scale</c> rounds to a finite, positive number.</summary>
    public static ulong GetDigits(double number, out int scale)
    {
        var bits = BitConverter.DoubleToUInt64Bits(number);
        var biasedExponent = (int)(bits >> FractionBits);
        var fraction = bits & ((1UL << FractionBits) - 1);
        var significand = biasedExponent == 0 ? fraction : fraction | (1UL << FractionBits);

        // The number and the midpoints to its neighbours, with 64 bits each. Below a power of two the gap is smaller.
        var shift = BitOperations.LeadingZeroCount(significand);
        var exponent = Math.Max(biasedExponent, 1) - ExponentBias - shift;
        var value = significand << shift;
        var halfGap = 1UL << (shift - 1);
        var index = FindPower(exponent);
        var (power, powerExponent) = PowersOfTen[index];
        var upper = Multiply(value + halfGap, power) - 1;
        var lower = Multiply(value - (fraction == 0 ? halfGap / 2 : halfGap), power) + 1;

        scale = -(FirstPower + (index * PowerStep));
        var one = 1UL << -(exponent + powerExponent + 64);
        return GenerateDigits(upper, upper - lower, upper - Multiply(value, power), one, ref scale);
    }

    // Takes digits of the upper bound until the rest is within the width of the interval, and then moves the last one
    // toward the exact number, which is at a distance below the bound. All are fixed-point numbers in units of one.
    private static ulong GenerateDigits(ulong upper, ulong width, ulong distance, ulong one, ref int scale)
    {
        var digits = upper / one;
        var rest = upper % one;
        var unit = one;
        while (digits >= 10 && rest + (digits % 10 * unit) <= width)
        {
            rest += digits % 10 * unit;
            digits /= 10;
            unit *= 10;
            scale++;
        }

        for (var isDone = rest <= width; !isDone; isDone = rest < width)
        {
            digits = (digits * 10) + (rest * 10 / one);
            rest = rest * 10 % one;
            width *= 10;
            distance *= 10;
            scale--;
        }

        while (rest < distance
            && width - rest >= unit
            && (rest + unit < distance || distance - rest > rest + unit - distance))
        {
            digits--;
            rest += unit;
        }

        return digits;
    }

    private static int FindPower(int exponent)
    {
        const int Offset = 87; // Two powers can fit. Starting the search where Redis does finds the same one.
        var estimate = (int)(-(exponent + Offset) * Math.Log10(2));
        for (var index = (estimate - FirstPower) / PowerStep; ;)
        {
            var scaledExponent = exponent + PowersOfTen[index].Exponent + 64;
            if (scaledExponent is >= MinScaledExponent and <= MaxScaledExponent)
            {
                return index;
            }

            index += scaledExponent < MinScaledExponent ? 1 : -1;
        }
    }

    // Returns the upper half of the product, rounded.
    private static ulong Multiply(ulong a, ulong b) => Math.BigMul(a, b, out var low) + (low >> 63);

    // Returns 10^power as a rounded significand of 64 bits, and a binary exponent.
    private static (ulong Significand, int Exponent) ComputePowerOfTen(int power)
    {
        const int Precision = 1_280; // More bits than the smallest power has leading zeros, plus 65.
        var magnitude = BigInteger.Pow(10, Math.Abs(power));
        var scaled = power < 0 ? (BigInteger.One << Precision) / magnitude : magnitude << Precision;
        var shift = (int)scaled.GetBitLength() - 64;
        return ((ulong)(((scaled >> (shift - 1)) + 1) >> 1), shift - Precision);
    }
}
