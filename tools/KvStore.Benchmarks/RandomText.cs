namespace KvStore.Benchmarks;

/// <summary>The source of all values. It is random to defeat compression, and valid in both JSON and base64.</summary>
internal static class RandomText
{
    private static readonly byte[] Text = new Random(1).GetItems(
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+/"u8, 8 << 20);

    /// <summary>Returns <paramref name="length"/> bytes of text, which must be fewer than 8 MiB.</summary>
    public static ReadOnlySpan<byte> Next(Random random, int length) =>
        Text.AsSpan(random.Next(Text.Length - length), length);
}
