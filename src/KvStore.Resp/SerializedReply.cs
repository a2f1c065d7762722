using System.Buffers.Text;

namespace KvStore.Resp;

/// <summary>Reads the RESP that <see cref="ReplyWriter"/> has written. It does not validate other input.</summary>
public static class SerializedReply
{
    private const int CrLfBytes = 2;

    /// <summary>Returns the items of an array, each as a <see cref="ReplyKind.Serialized"/> slice of it.</summary>
    public static Reply[] SplitArray(ReadOnlyMemory<byte> array)
    {
        var offset = 0;
        var items = new Reply[ReadLine(array.Span, ref offset)];
        for (var i = 0; i < items.Length; i++)
        {
            var start = offset;
            Skip(array.Span, ref offset);
            items[i] = new Reply(ReplyKind.Serialized, Text: array[start..offset]);
        }

        return items;
    }

    private static void Skip(ReadOnlySpan<byte> bytes, ref int offset)
    {
        for (var remainingCount = 1L; remainingCount > 0; remainingCount--)
        {
            var kind = (ReplyKind)bytes[offset];
            var length = ReadLine(bytes, ref offset);
            if (length < 0)
            {
                continue;
            }

            offset += kind is ReplyKind.Bulk or ReplyKind.Verbatim ? length + CrLfBytes : 0;
            remainingCount += kind switch
            {
                ReplyKind.Array or ReplyKind.Set or ReplyKind.Push => length,
                ReplyKind.Map => 2L * length,
                _ => 0,
            };
        }
    }

    // Returns the number after the line's first byte, or 0 if there is none.
    private static int ReadLine(ReadOnlySpan<byte> bytes, ref int offset)
    {
        var line = bytes[(offset + 1)..];
        offset += 1 + line.IndexOf("\r\n"u8) + CrLfBytes;
        return Utf8Parser.TryParse(line, out int number, out _) ? number : 0;
    }
}
