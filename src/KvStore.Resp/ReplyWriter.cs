using System.Buffers.Text;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace KvStore.Resp;

/// <summary>
/// Serializes replies as RESP2 or RESP3. It fills each buffer that the output provides before it asks for another, so
/// the items of an aggregate do not each cost two interface calls.
/// </summary>
public ref struct ReplyWriter(IBufferWriter<byte> output, bool isResp3)
{
    /// <summary>The maximum number of bytes that the protocol adds to the text of one reply or item.</summary>
    internal const int MaxFramingBytes = 32;

    /// <summary>A longer bulk string is always written by <see cref="WriteLarge"/>.</summary>
    public const int MaxCopiedBytes = 2 << 20;

    private const int MinSharedBytes = 256 << 10; // A copy of less costs less than the two further packets.
    private const int PieceBytes = 64 << 10;
    private const int CrLfBytes = 2;
    private const ushort CrLf = '\r' | ('\n' << 8); // Little-endian.

    private Span<byte> _buffer;
    private int _written;

    /// <summary>Encodes a bulk string at the start of a buffer.</summary>
    /// <returns>The number of bytes written.</returns>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    internal static int WriteBulk(Span<byte> buffer, ReadOnlySpan<byte> text)
    {
        var headerBytes = WriteHeader(buffer, ReplyKind.Bulk, text.Length);
        return headerBytes + WriteLine(buffer[headerBytes..], text);
    }

    /// <summary>Writes large content without asking the output for a buffer of its size.</summary>
    /// <param name="bytes">The content. It may be used without being copied, and must not change.</param>
    public static void WriteLarge(IBufferWriter<byte> output, ReadOnlyMemory<byte> bytes)
    {
        if (output is ISharingWriter sharing)
        {
            sharing.WriteShared(bytes);
            return;
        }

        for (; !bytes.IsEmpty; bytes = bytes[Math.Min(bytes.Length, PieceBytes)..])
        {
            var piece = bytes.Span[..Math.Min(bytes.Length, PieceBytes)];
            piece.CopyTo(output.GetSpan(piece.Length));
            output.Advance(piece.Length);
        }
    }

    /// <summary>Writes a reply and its items. The output has all of it only after <see cref="Commit"/>.</summary>
    public void Write(in Reply reply)
    {
        if (reply.Text.Length > MinSharedBytes && reply.Kind == ReplyKind.Bulk && CanShare(reply.Text))
        {
            WriteLargeBulk(reply.Text);
            return;
        }

        if (reply.Text.Length > MaxCopiedBytes && reply.Kind == ReplyKind.Serialized)
        {
            Commit();
            WriteLarge(output, reply.Text);
            return;
        }

        if (reply.Kind == ReplyKind.ByProtocol)
        {
            Write(reply.For(isResp3));
            return;
        }

        var isLarge = reply.HasEncodedItems && reply.Text.Length > MaxCopiedBytes;
        Reserve(MaxFramingBytes + (isLarge ? 0 : reply.Text.Length));
        _written += WriteWithoutItems(_buffer[_written..], reply);
        var nestsPairs = reply.Kind == (isResp3 ? ReplyKind.Pairs : ReplyKind.MapOrPairs);
        if (isLarge && !nestsPairs)
        {
            Commit();
            WriteLarge(output, reply.Text);
        }
        else if (reply.HasEncodedItems && !nestsPairs)
        {
            reply.Text.Span.CopyTo(_buffer[_written..]);
            _written += reply.Text.Length;
        }
        else if (reply.Items is { } items)
        {
            WriteItems(items, nestsPairs);
        }
    }

    /// <summary>Advances the output by what has been written.</summary>
    public void Commit()
    {
        if (_written > 0)
        {
            output.Advance(_written);
        }

        _buffer = default;
        _written = 0;
    }

    // A shorter text can be a part of a request, whose buffer is reused. One that has an array to itself is not.
    private static bool CanShare(ReadOnlyMemory<byte> text) => text.Length > MaxCopiedBytes
        || (MemoryMarshal.TryGetArray(text, out var slice) && slice.Array!.Length == slice.Count);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int WriteHeader(Span<byte> buffer, ReplyKind kind, long number)
    {
        buffer[0] = (byte)kind;
        var length = 1 + WriteNumber(buffer[1..], number);
        BinaryPrimitives.WriteUInt16LittleEndian(buffer[length..], CrLf);
        return length + CrLfBytes;
    }

    // Most numbers are the lengths of short strings, for which the general formatter costs more than the copy.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int WriteNumber(Span<byte> buffer, long number)
    {
        switch (number)
        {
            case >= 0 and < 10:
                buffer[0] = (byte)('0' + number);
                return 1;
            case >= 10 and < 100:
                buffer[0] = (byte)('0' + ((uint)number / 10));
                buffer[1] = (byte)('0' + ((uint)number % 10));
                return 2;
            default:
                Utf8Formatter.TryFormat(number, buffer, out var digits);
                return digits;
        }
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int WriteLine(Span<byte> buffer, ReadOnlySpan<byte> text)
    {
        text.CopyTo(buffer);
        BinaryPrimitives.WriteUInt16LittleEndian(buffer[text.Length..], CrLf);
        return text.Length + CrLfBytes;
    }

    // Writes a whole scalar, or the header of an aggregate.
    private readonly int WriteWithoutItems(Span<byte> buffer, in Reply reply)
    {
        switch (reply.Kind)
        {
            case ReplyKind.Null:
                return WriteLine(buffer, isResp3 ? "_"u8 : "$-1"u8);
            case ReplyKind.NullArray:
                return WriteLine(buffer, isResp3 ? "_"u8 : "*-1"u8);
            case ReplyKind.Integer or ReplyKind.ReceiverCount:
                return WriteHeader(buffer, ReplyKind.Integer, reply.Number);
            case ReplyKind.Status or ReplyKind.Error:
            case ReplyKind.Double when isResp3:
                buffer[0] = (byte)reply.Kind;
                return 1 + WriteLine(buffer[1..], reply.Text.Span);
            case ReplyKind.Verbatim when isResp3:
                var format = "txt:"u8;
                var offset = WriteHeader(buffer, reply.Kind, format.Length + reply.Text.Length);
                format.CopyTo(buffer[offset..]);
                offset += format.Length;
                return offset + WriteLine(buffer[offset..], reply.Text.Span);
            case ReplyKind.Bulk or ReplyKind.Verbatim or ReplyKind.Double:
                return WriteBulk(buffer, reply.Text.Span);
            case ReplyKind.Serialized:
                reply.Text.Span.CopyTo(buffer);
                return reply.Text.Length;
            case ReplyKind.Sequence:
                return 0;
            case ReplyKind.Map or ReplyKind.MapOrPairs when isResp3:
                return WriteHeader(buffer, ReplyKind.Map, reply.ItemCount / 2);
            case ReplyKind.MapOrPairs:
            case ReplyKind.Pairs when isResp3:
                return WriteHeader(buffer, ReplyKind.Array, reply.ItemCount / 2);
            default:
                return WriteHeader(buffer, isResp3 ? reply.Kind : ReplyKind.Array, reply.ItemCount);
        }
    }

    private void WriteLargeBulk(ReadOnlyMemory<byte> text)
    {
        Reserve(MaxFramingBytes);
        _written += WriteHeader(_buffer[_written..], ReplyKind.Bulk, text.Length);
        Commit();
        WriteLarge(output, text);
        Reserve(CrLfBytes);
        _written += WriteLine(_buffer, []);
    }

    private void WriteItems(Reply[] items, bool nestsPairs)
    {
        for (var i = 0; i < items.Length; i++)
        {
            if (nestsPairs && i % 2 == 0)
            {
                Reserve(MaxFramingBytes);
                _written += WriteHeader(_buffer[_written..], ReplyKind.Array, 2);
            }

            // Nearly all items are bulk strings, which are written here without a call.
            ref readonly var item = ref items[i];
            if (item.Kind == ReplyKind.Bulk && item.Text.Length <= MinSharedBytes)
            {
                var text = item.Text.Span;
                Reserve(MaxFramingBytes + text.Length);
                _written += WriteBulk(_buffer[_written..], text);
            }
            else
            {
                Write(item);
            }
        }
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Reserve(int bytes)
    {
        if (_buffer.Length - _written < bytes)
        {
            Commit();
            _buffer = output.GetSpan(bytes);
        }
    }
}
