namespace KvStore.Resp.Rdb;

/// <summary>The packing of long strings: LZF, by Marc Lehmann.</summary>
internal static class Lzf
{
    private const int CopiesFrom = 32; // Lower numbers say how many bytes follow as they are, less one.

    /// <exception cref="RdbException">It does not come to so many bytes.</exception>
    public static byte[] Decompress(ReadOnlySpan<byte> packed, int length)
    {
        var bytes = new byte[length];
        var at = 0;
        while (!packed.IsEmpty)
        {
            var code = Take(ref packed, 1)[0];
            if (code < CopiesFrom)
            {
                var plain = Take(ref packed, code + 1);
                RdbException.ThrowIf(plain.Length > length - at);
                plain.CopyTo(bytes.AsSpan(at));
                at += plain.Length;
                continue;
            }

            // Some bytes once more, which may reach into themselves.
            var count = 2 + (code >> 5) + (code >> 5 == 7 ? Take(ref packed, 1)[0] : 0);
            var from = at - 1 - (((code & 0x1F) << 8) | Take(ref packed, 1)[0]);
            RdbException.ThrowIf(from < 0 || count > length - at);
            for (; count > 0; count--)
            {
                bytes[at++] = bytes[from++];
            }
        }

        RdbException.ThrowIf(at < length);
        return bytes;
    }

    private static ReadOnlySpan<byte> Take(ref ReadOnlySpan<byte> packed, int count)
    {
        RdbException.ThrowIf(count > packed.Length);
        var taken = packed[..count];
        packed = packed[count..];
        return taken;
    }
}
