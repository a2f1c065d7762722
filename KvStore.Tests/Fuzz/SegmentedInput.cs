using System.Buffers;

namespace KvStore.Tests.Fuzz;

/// <summary>Presents input as a pipe does: each read has the unconsumed bytes, and one more segment.</summary>
internal static class SegmentedInput
{
    /// <summary>Consumes what it can, and returns whether it wants more.</summary>
    public delegate bool Parser(ref ReadOnlySequence<byte> input);

    /// <returns>The number of bytes that the parser has consumed.</returns>
    public static long Feed(IEnumerable<byte[]> pieces, Parser parse)
    {
        var last = new Segment([], previous: null);
        var start = new SequencePosition(last, 0);
        var consumedBytes = 0L;
        foreach (var piece in pieces)
        {
            last = new Segment(piece, last);
            var input = new ReadOnlySequence<byte>((Segment)start.GetObject()!, start.GetInteger(), last, piece.Length);
            input = input.Slice(0); // Skips the segments that are used up.
            var wantsMore = parse(ref input);
            consumedBytes = last.RunningIndex + piece.Length - input.Length;
            start = input.IsEmpty ? new SequencePosition(last, piece.Length) : input.Start;
            if (!wantsMore)
            {
                break;
            }
        }

        return consumedBytes;
    }

    private sealed class Segment : ReadOnlySequenceSegment<byte>
    {
        public Segment(byte[] bytes, Segment? previous)
        {
            Memory = bytes;
            if (previous is not null)
            {
                RunningIndex = previous.RunningIndex + previous.Memory.Length;
                previous.Next = this;
            }
        }
    }
}
