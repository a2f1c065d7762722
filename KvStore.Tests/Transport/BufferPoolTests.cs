using KvStore.Transport;

namespace KvStore.Tests.Transport;

/// <summary>Tests the sizes that <see cref="BufferPool"/> lends, and how much it keeps.</summary>
public sealed class BufferPoolTests
{
    [Theory]
    [InlineData(1 << 14, 1 << 14)]
    [InlineData((1 << 14) + 1, 1 << 15)]
    [InlineData(1 << 22, 1 << 22)]
    [InlineData((1 << 22) + 1, (1 << 22) + 1)]
    public void A_size_is_rounded_up_only_if_the_buffer_can_be_kept(int requested, int expected)
    {
        var buffer = BufferPool.Rent(requested);

        Assert.Equal(expected, buffer.Length);
        BufferPool.Return(buffer);
    }

    [Fact]
    public void Few_of_the_large_buffers_of_a_burst_are_kept()
    {
        var burst = RentBurst();
        burst.ForEach(BufferPool.Return);

        Assert.InRange(RentBurst().Intersect(burst).Count(), 0, 8); // Other tests use the pool at the same time.

        static List<byte[]> RentBurst() => [.. Enumerable.Range(0, 32).Select(_ => BufferPool.Rent(2 << 20))];
    }
}
