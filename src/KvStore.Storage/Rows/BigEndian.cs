namespace KvStore.Storage;

/// <summary>The encoding of numbers in keys, in which those that are not negative sort by value.</summary>
internal static class BigEndian
{
    /// <summary>Returns the eight bytes of a number, with other bytes before and after them.</summary>
    public static byte[] Encode(long number, ReadOnlySpan<byte> before = default, ReadOnlySpan<byte> after = default)
    {
        var bytes = new byte[before.Length + sizeof(long) + after.Length];
        before.CopyTo(bytes);
        BinaryPrimitives.WriteInt64BigEndian(bytes.AsSpan(before.Length), number);
        after.CopyTo(bytes.AsSpan(before.Length + sizeof(long)));
        return bytes;
    }
}
