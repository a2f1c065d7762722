namespace KvStore.Rdb;

/// <summary>Writes values of any size to a growing buffer.</summary>
internal static class BufferWriterExtensions
{
    /// <summary>
    /// Appends bytes. A large value grows the buffer in one step, and leaves room for the short fields after it. With a
    /// plain write, the buffer would double again and again, and allocate four times the value's size.
    /// </summary>
    public static void WriteWithSpareRoom(this ArrayBufferWriter<byte> output, ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(output.GetSpan(bytes.Length + (bytes.Length / 64)));
        output.Advance(bytes.Length);
    }
}
