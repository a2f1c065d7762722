using System.Numerics.Tensors;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;

namespace KvStore.Search;

/// <summary>Measures how far the vectors in slots are from one vector.</summary>
/// <param name="usesSketches">Whether to read a <see cref="Sketch"/> where that will do.</param>
internal sealed class Probe(VectorSlots slots, byte[] vector, bool usesSketches)
{
    private const int CacheLineBytes = 64;
    private const int MaxPrefetchedBytes = 2 << 10; // The processor goes on by itself from there.
    private const int MaxStartedCount = 32;
    private const int PrefetchDistance = 3;

    // The actual error is far below its bound, because the errors of the dimensions cancel out.
    private const double MaxRelativeError = 0.25;

    private readonly float[]? _buffer = usesSketches && slots.HasSketches ? new float[slots.Space.Dimensions] : null;
    private double? _norm;

    private double Norm => _norm ??= TensorPrimitives.Norm(MemoryMarshal.Cast<byte, float>(vector));

    public double Measure(int slot) => slots.Space.Distance(vector, slots[slot]);

    /// <summary>Returns a distance that is close enough to choose a path through the graph.</summary>
    public double Estimate(int slot) =>
        _buffer is not null && ReadSketch(slot, out var error) is var distance && error < MaxRelativeError * distance
            ? distance
            : Measure(slot);

    /// <summary>Returns true if a sketch proves that its vector is beyond a distance.</summary>
    public bool IsBeyond(int slot, double maxDistance) =>
        _buffer is not null && ReadSketch(slot, out var error) - error > maxDistance;

    /// <summary>Starts to load what is read next, so that the waits for main memory overlap.</summary>
    /// <param name="position">That of the slot that is about to be read. Each must have its turn, in order.</param>
    public void Prefetch(ReadOnlySpan<int> sequence, int position)
    {
        if (position == 0)
        {
            foreach (var slot in sequence[..Math.Min(sequence.Length, MaxStartedCount)])
            {
                Prefetch(slot, maxBytes: CacheLineBytes);
            }
        }

        var end = Math.Min(sequence.Length, position + PrefetchDistance + 1);
        for (var i = position == 0 ? 0 : position + PrefetchDistance; i < end; i++)
        {
            Prefetch(sequence[i], MaxPrefetchedBytes);
        }
    }

    private unsafe void Prefetch(int slot, int maxBytes)
    {
        var bytes = _buffer is null ? slots[slot] : slots.GetSketch(slot);
        for (var i = 0; Sse.IsSupported && i < Math.Min(bytes.Length, maxBytes); i += CacheLineBytes)
        {
            Sse.Prefetch1(Unsafe.AsPointer(ref bytes[i]));
        }
    }

    // The bound follows from the triangle inequality, or from that of Cauchy and Schwarz. An overflow makes it
    // infinite or NaN, and the callers then measure.
    private double ReadSketch(int slot, out double error)
    {
        double radius = Sketch.Read(slots.GetSketch(slot), _buffer);
        var distance = slots.Space.Distance(vector, MemoryMarshal.AsBytes(_buffer.AsSpan()));
        error = (radius * (slots.Space.IsL2 ? (2 * Math.Sqrt(distance)) + radius : Norm))
            + (Sketch.Rounding * Math.Abs(distance));
        return distance;
    }
}
