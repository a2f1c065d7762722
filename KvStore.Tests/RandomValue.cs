namespace KvStore.Tests;

/// <summary>Creates values for tests that measure disk space.</summary>
internal static class RandomValue
{
    /// <summary>Returns text that RocksDB cannot compress.</summary>
    /// <param name="length">The number of characters, which is a multiple of 4.</param>
    public static string Create(Random random, int length)
    {
        var bytes = new byte[length / 4 * 3];
        random.NextBytes(bytes);
        return Convert.ToBase64String(bytes);
    }
}
