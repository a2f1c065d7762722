namespace KvStore.Rdb;

/// <summary>A decompressor for Marc Lehmann's LZF, which Redis uses for long strings.</summary>
internal static class Lzf
{
    // A control byte below this value starts a literal run, and is the run's length minus one.
    private const int MinBackReference = 32;

    // The longest back reference takes three bytes, and stands for 264.
    private const long MaxExpansion = 88;

    /// <param name="length">The expected size of the output.</param>
    /// <exception cref="RdbException">The input is malformed or decompresses to a different size.</exception>
    public static byte[] Decompress(ReadOnlySpan<byte> input, int length)
    {
        RdbException.ThrowIf(length > input.Length * MaxExpansion);
        var output = new byte[length];
        var position = 0;
        while (!input.IsEmpty)
        {
            var control = Read(ref input, 1)[0];
            if (control < MinBackReference)
            {
                var literal = Read(ref input, control + 1);
                RdbException.ThrowIf(literal.Length > length - position);
                literal.CopyTo(output.AsSpan(position));
                position += literal.Length;
                continue;
            }

            var lengthBits = control >> 5;
            var count = 2 + lengthBits + (lengthBits == 7 ? Read(ref input, 1)[0] : 0);
            var distance = 1 + (((control & 0x1F) << 8) | Read(ref input, 1)[0]);
            RdbException.ThrowIf(distance > position || count > length - position);

            // Copy byte by byte, because a back reference may overlap its own output.
            for (var end = position + count; position < end; position++)
            {
                output[position] = output[position - distance];
            }
        }

        RdbException.ThrowIf(position < length);
        return output;
    }

    private static ReadOnlySpan<byte> Read(ref ReadOnlySpan<byte> input, int count)
    {
        RdbException.ThrowIf(count > input.Length);
        var bytes = input[..count];
        input = input[count..];
        return bytes;
    }
}
