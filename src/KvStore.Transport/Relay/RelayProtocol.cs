using KvStore.Resp;

namespace KvStore.Transport;

/// <summary>The protocol between a proxy and the Redis listener of a node, on one tunnel stream per client.</summary>
/// <remarks>
/// <para>
/// The proxy sends plain RESP: a <see cref="RelayHandshake"/>, the commands that restore the client's session, and then
/// the client's own bytes. The node sends frames: a <see cref="RelayFrame"/> byte, the payload's length as 4 bytes in
/// little-endian order, and the payload. A node that rejects the connection sends a RESP error instead.
/// </para>
/// <para>
/// The frames tell the proxy which requests are answered and how to restore the session, so the proxy never parses a
/// reply, and parses requests only to reject them. A <i>position</i> counts the bytes that the client has sent.
/// </para>
/// <para>
/// With a <see cref="RelayAttempt"/>, the proxy also acknowledges on the stream by how much the answered position has
/// grown since the handshake, whenever it has further requests in flight. The node leaves the replies up to there out
/// of its receipts.
/// </para>
/// </remarks>
public static class RelayProtocol
{
    /// <summary>The name of the handshake request, with the protocol's version.</summary>
    public const string Name = "RELAY/1";

    /// <summary>
    /// The argument of a <see cref="Name"/> request among the commands that restore a session: the proxy has room for
    /// the client only if it is the operator.
    /// </summary>
    public const string Full = "FULL";

    /// <summary>
    /// The first argument of a <see cref="Name"/> request among the commands that restore a session. It is followed by
    /// the position of a blocked <c>XREAD</c>, and by the IDs to which that request's <c>$</c> were resolved.
    /// </summary>
    public const string StreamIds = "IDS";

    /// <summary>The size of a frame's kind and length.</summary>
    public const int HeaderBytes = 1 + sizeof(int);

    /// <summary>The size of the payload of a <see cref="RelayFrame.Checkpoint"/>.</summary>
    public const int CheckpointBytes = 2 * sizeof(long);

    internal static void WriteHeader(Span<byte> buffer, RelayFrame kind, int payloadBytes)
    {
        buffer[0] = (byte)kind;
        BinaryPrimitives.WriteInt32LittleEndian(buffer[1..], payloadBytes);
    }

    /// <summary>Serializes a command as a RESP array.</summary>
    public static void WriteCommand(this IBufferWriter<byte> output, params Reply[] arguments) =>
        ((Reply)arguments).WriteTo(output, isResp3: false);
}
