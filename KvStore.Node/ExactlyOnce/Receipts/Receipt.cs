namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// The part of a log entry that says which relayed request wrote it, and what the client must be told. It is in the
/// same entry as the write, so a failover keeps both or neither. This type reads a receipt in place.
/// </summary>
/// <remarks>
/// A request is identified by its <i>position</i>: the number of bytes that the client has sent up to the request's
/// end. The proxy and every leader count the same bytes, so they agree on it without numbering the requests.
/// <para>
/// The format is on disk and must not change: the session's ID and the request's position, 8 bytes each, and then any
/// number of replies. A reply is the low 4 bytes of its request's position, its length in 4 bytes, and its RESP. All is
/// little-endian. <see cref="ReceiptWriter"/> explains why there can be more replies than the write's own.
/// </para>
/// <para>
/// A write that is logged in fragments can leave its own reply out. The reply is then in <i>pieces</i>, which are the
/// receipts of fragments: the session's ID, the position 0, the whole reply's length in 4 bytes, and its next bytes.
/// </para>
/// </remarks>
internal readonly ref struct Receipt(ReadOnlySpan<byte> bytes)
{
    public const int ReplyHeaderBytes = 2 * sizeof(int);

    private const int HeaderBytes = 2 * sizeof(long);

    private readonly ReadOnlySpan<byte> _bytes = bytes;

    /// <summary>The <see cref="Transport.RelayAttempt.SessionId"/>, which all attempts of a session share.</summary>
    public long SessionId => BinaryPrimitives.ReadInt64LittleEndian(_bytes);

    /// <summary>The session's requests up to this position have been executed.</summary>
    public long Position => BinaryPrimitives.ReadInt64LittleEndian(_bytes[sizeof(long)..]);

    /// <summary>The encoded replies to that request and to earlier ones, for <see cref="ReadReply"/>.</summary>
    public ReadOnlySpan<byte> Replies => _bytes[HeaderBytes..];

    /// <param name="ownReply">The reply to the request at that position, unless it is among the others.</param>
    public static ByteString Encode(
        long sessionId, long position, ReadOnlySpan<byte> replies = default, EncodedReply? ownReply = null)
    {
        var bytes = Allocate(sessionId, position, replies.Length + ((ReplyHeaderBytes + ownReply?.Length) ?? 0));
        replies.CopyTo(bytes.AsSpan(HeaderBytes));
        if (ownReply is not null)
        {
            var rest = bytes.AsSpan(HeaderBytes + replies.Length);
            WriteReplyHeader(rest, position, ownReply.Length);
            ownReply.CopyTo(offset: 0, rest[ReplyHeaderBytes..]);
        }

        return UnsafeByteOperations.UnsafeWrap(bytes);
    }

    /// <summary>Encodes a range of a reply as a piece.</summary>
    public static ByteString EncodePiece(long sessionId, EncodedReply reply, int offset, int length)
    {
        var bytes = Allocate(sessionId, position: 0, sizeof(int) + length);
        BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(HeaderBytes), reply.Length);
        reply.CopyTo(offset, bytes.AsSpan(HeaderBytes + sizeof(int)));
        return UnsafeByteOperations.UnsafeWrap(bytes);
    }

    /// <summary>Returns the bytes of a piece.</summary>
    /// <param name="replyBytes">The length of the whole reply.</param>
    public ReadOnlySpan<byte> ReadPiece(out int replyBytes)
    {
        replyBytes = BinaryPrimitives.ReadInt32LittleEndian(_bytes[HeaderBytes..]);
        return _bytes[(HeaderBytes + sizeof(int))..];
    }

    public static void WriteReplyHeader(Span<byte> destination, long position, int replyBytes)
    {
        BinaryPrimitives.WriteInt32LittleEndian(destination, (int)position);
        BinaryPrimitives.WriteInt32LittleEndian(destination[sizeof(int)..], replyBytes);
    }

    /// <summary>Removes the first of the encoded replies, and returns its RESP.</summary>
    /// <param name="nearPosition">Any position within 2 GiB of the reply's, which supplies the high bytes.</param>
    public static ReadOnlySpan<byte> ReadReply(
        scoped ref ReadOnlySpan<byte> replies, long nearPosition, out long position)
    {
        position = nearPosition + (BinaryPrimitives.ReadInt32LittleEndian(replies) - (int)nearPosition);
        var reply = replies.Slice(ReplyHeaderBytes, BinaryPrimitives.ReadInt32LittleEndian(replies[sizeof(int)..]));
        replies = replies[(ReplyHeaderBytes + reply.Length)..];
        return reply;
    }

    private static byte[] Allocate(long sessionId, long position, int contentBytes)
    {
        var bytes = new byte[HeaderBytes + contentBytes];
        BinaryPrimitives.WriteInt64LittleEndian(bytes, sessionId);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(sizeof(long)), position);
        return bytes;
    }
}
