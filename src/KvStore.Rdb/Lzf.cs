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
    public static byte[] Decompress(ReadOnlyMemory<byte> compressed, int length)
    {
        RdbException.ThrowIf(length > compressed.Length * MaxExpansion);
        var input = new RdbReader(compressed);
        var output = new byte[length];
        var position = 0;
        while (input.HasBufferedData)
        {
            var control = input.ReadByte();
            if (control < MinBackReference)
            {
                var literal = input.Read(control + 1).Span;
                RdbException.ThrowIf(literal.Length > length - position);
                literal.CopyTo(output.AsSpan(position));
                position += literal.Length;
                continue;
            }

            var lengthBits = control >> 5;
            var count = 2 + lengthBits + (lengthBits == 7 ? input.ReadByte() : 0);
            var distance = 1 + (((control & 0x1F) << 8) | input.ReadByte());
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
}
