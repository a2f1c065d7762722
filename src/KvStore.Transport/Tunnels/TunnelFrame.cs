namespace KvStore.Transport;

/// <summary>
/// The kinds of frame in a <see cref="Tunnel"/>. A frame is this byte, a stream ID and a count, both as 4 bytes in
/// little-endian order. A frame for a stream that the receiver has closed is ignored.
/// </summary>
internal enum TunnelFrame : byte
{
    /// <summary>Starts a stream. Only the side that opened the tunnel sends it.</summary>
    Open = 1,

    /// <summary>Is followed by that many bytes of the stream, for which the sender must have credit.</summary>
    Data,

    /// <summary>The sender has read that many bytes of the stream, so the receiver may send as many more.</summary>
    Credit,

    /// <summary>The sender writes no more to the stream, but still reads it.</summary>
    End,

    /// <summary>The sender neither writes nor reads the stream any more. What it has sent can still be read.</summary>
    Close,

    /// <summary>
    /// Adds the count to the receiver's <see cref="TunnelStream.Acknowledged"/>. For stream 0, which is never opened,
    /// it is a heartbeat.
    /// </summary>
    Acknowledge,
}
