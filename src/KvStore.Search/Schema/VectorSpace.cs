using System.Numerics;
using System.Numerics.Tensors;
using System.Runtime.InteropServices;

namespace KvStore.Search;

/// <summary>The vectors of a field: their form, their distance, and the graph that a search uses.</summary>
/// <param name="Metric"><c>L2</c>, <c>IP</c> or <c>COSINE</c>.</param>
internal sealed record VectorSpace(int Dimensions, bool IsFloat64, string Metric)
{
    public const int MaxDimensions = 32_768;

    private readonly bool _isL2 = Metric == "L2";

    /// <summary>Whether the field is <c>HNSW</c>. A <c>FLAT</c> one is always searched exactly.</summary>
    public bool HasGraph { get; init; }

    /// <summary>The neighbors of a vector in the graph. More of them find more, and take time and memory.</summary>
    public int M { get; init; }

    /// <summary>The candidates from which those neighbors are chosen.</summary>
    public int EfConstruction { get; init; }

    /// <summary>The candidates that a search keeps, unless the query says otherwise.</summary>
    public int EfRuntime { get; init; }

    /// <summary>How far a search for a range looks beyond it, as a fraction of the radius.</summary>
    public double Epsilon { get; init; }

    public int VectorBytes { get; } = Dimensions * (IsFloat64 ? sizeof(double) : sizeof(float));

    /// <summary>An estimate of the time for one distance, which mostly waits for memory.</summary>
    public int DistanceNanoseconds => 20 + (VectorBytes / 8);

    /// <summary>Converts numbers to a vector's bytes.</summary>
    public byte[] Encode(double[] numbers) => IsFloat64
        ? MemoryMarshal.AsBytes(numbers.AsSpan()).ToArray()
        : MemoryMarshal.AsBytes(Array.ConvertAll(numbers, number => (float)number).AsSpan()).ToArray();

    /// <summary>Returns a copy for <see cref="Distance"/>, or null unless it is a finite vector of that size.</summary>
    public byte[]? Prepare(ReadOnlySpan<byte> vector)
    {
        var copy = vector.Length == VectorBytes ? vector.ToArray() : null;
        return copy is not null && (IsFloat64 ? TryPrepare<double>(copy) : TryPrepare<float>(copy)) ? copy : null;
    }

    /// <summary>Returns the distance as Redis defines it: the squared one for L2, else 1 minus the product.</summary>
    public double Distance(ReadOnlySpan<byte> left, ReadOnlySpan<byte> right) =>
        IsFloat64 ? Distance<double>(left, right) : Distance<float>(left, right);

    // With a length of 1, the cosine is the product.
    private bool TryPrepare<T>(byte[] vector)
        where T : unmanaged, IFloatingPointIeee754<T>
    {
        var numbers = MemoryMarshal.Cast<byte, T>(vector.AsSpan());
        if (!TensorPrimitives.IsFiniteAll<T>(numbers))
        {
            return false;
        }

        if (Metric == "COSINE" && T.Abs(TensorPrimitives.MaxMagnitude<T>(numbers)) is var largest && largest > T.Zero)
        {
            TensorPrimitives.Divide(numbers, largest, numbers); // The squares could overflow otherwise.
            TensorPrimitives.Divide(numbers, TensorPrimitives.Norm<T>(numbers), numbers);
        }

        return true;
    }

    private T Distance<T>(ReadOnlySpan<byte> leftBytes, ReadOnlySpan<byte> rightBytes)
        where T : unmanaged, IFloatingPointIeee754<T>
    {
        var left = MemoryMarshal.Cast<byte, T>(leftBytes);
        var right = MemoryMarshal.Cast<byte, T>(rightBytes);
        return _isL2 ? SquareDistance(left, right) : T.One - TensorPrimitives.Dot(left, right);
    }

    // Squaring TensorPrimitives.Distance would round, and so miss a vector on the edge of a range.
    private static T SquareDistance<T>(ReadOnlySpan<T> left, ReadOnlySpan<T> right)
        where T : unmanaged, IFloatingPointIeee754<T>
    {
        Span<T> buffer = stackalloc T[Math.Min(left.Length, 512)];
        var sum = T.Zero;
        for (var start = 0; start < left.Length; start += buffer.Length)
        {
            var difference = buffer[..Math.Min(buffer.Length, left.Length - start)];
            TensorPrimitives.Subtract(
                left.Slice(start, difference.Length), right.Slice(start, difference.Length), difference);
            sum += TensorPrimitives.SumOfSquares<T>(difference);
        }

        return sum;
    }
}
