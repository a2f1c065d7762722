namespace KvStore.Tests.Harness;

/// <summary>The emulated network conditions between two hosts.</summary>
/// <param name="Loss">The fraction of packets that are dropped, from 0 to 1.</param>
/// <param name="BitsPerSecond">The bandwidth in each direction.</param>
internal readonly record struct LinkProperties(double RoundTripMs, double Loss = 0, double BitsPerSecond = 1e9)
{
    /// <summary>Returns the link between two hosts that lie on a line. Co-located hosts are 1 ms apart.</summary>
    /// <param name="positionsMs">Each host's round-trip time from the start of the line.</param>
    public static LinkProperties Between(int[] positionsMs, int from, int to) =>
        new(Math.Max(1, Math.Abs(positionsMs[from] - positionsMs[to])));
}
