using System.Numerics;
using System.Numerics.Tensors;
using System.Runtime.InteropServices;

namespace KvStore.Search;

/// <summary>
/// A vector with one byte for each dimension. A distance takes as long as main memory needs to deliver the vector, so
/// a search reads these first. Each knows how far it is from its vector, so an exact search stays exact.
/// </summary>
/// <remarks>The factor of the bytes and that distance as floats, then the bytes.</remarks>
internal static class Sketch
{
    private const int MinDimensions = 64; // A shorter vector takes only a few cache lines itself.
    private const int HeaderBytes = 2 * sizeof(float);

    /// <summary>An upper bound on the relative error of a sum of floats.</summary>
    public const float Rounding = 1e-4f;

    /// <summary>Returns the size of a sketch, or 0 if the space has none.</summary>
    public static int GetBytes(VectorSpace space) =>
        space is { IsFloat64: false, Dimensions: >= MinDimensions } ? HeaderBytes + space.Dimensions : 0;

    public static void Write(ReadOnlySpan<float> vector, Span<byte> sketch)
    {
        var header = MemoryMarshal.Cast<byte, float>(sketch[..HeaderBytes]);
        var numbers = new float[vector.Length];
        header[0] = Math.Max(float.Epsilon, Math.Abs(TensorPrimitives.MaxMagnitude(vector)) / sbyte.MaxValue);
        TensorPrimitives.Divide(vector, header[0], numbers);
        TensorPrimitives.Round<float>(numbers, numbers);
        var bytes = MemoryMarshal.Cast<byte, sbyte>(sketch[HeaderBytes..]);
        TensorPrimitives.ConvertSaturating<float, sbyte>(numbers, bytes);
        Read(sketch, numbers);
        header[1] = TensorPrimitives.Distance(vector, numbers) + (Rounding * TensorPrimitives.Norm(vector));
    }

    /// <summary>Writes the vector that a sketch stands for.</summary>
    /// <returns>An upper bound on its Euclidean distance from the real one.</returns>
    public static float Read(ReadOnlySpan<byte> sketch, Span<float> vector)
    {
        var header = MemoryMarshal.Cast<byte, float>(sketch[..HeaderBytes]);
        var bytes = MemoryMarshal.Cast<byte, sbyte>(sketch[HeaderBytes..]);
        var factor = header[0];

        // TensorPrimitives converts these one by one.
        var blocks = MemoryMarshal.Cast<sbyte, Vector<sbyte>>(bytes);
        var output = MemoryMarshal.Cast<float, Vector<float>>(vector);
        for (var i = 0; i < blocks.Length; i++)
        {
            Vector.Widen(blocks[i], out var low, out var high);
            output[4 * i] = Vector.ConvertToSingle(Vector.WidenLower(low)) * factor;
            output[(4 * i) + 1] = Vector.ConvertToSingle(Vector.WidenUpper(low)) * factor;
            output[(4 * i) + 2] = Vector.ConvertToSingle(Vector.WidenLower(high)) * factor;
            output[(4 * i) + 3] = Vector.ConvertToSingle(Vector.WidenUpper(high)) * factor;
        }

        for (var i = blocks.Length * Vector<sbyte>.Count; i < bytes.Length; i++)
        {
            vector[i] = bytes[i] * factor;
        }

        return header[1];
    }
}
