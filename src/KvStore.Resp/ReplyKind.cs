namespace KvStore.Resp;

/// <summary>
/// The kinds of replies. A kind that is a RESP3 type has that type's prefix byte as its value. RESP2 has only the first
/// five; the others are sent as their nearest RESP2 equivalent.
/// </summary>
internal enum ReplyKind : byte
{
    Status = (byte)'+',
    Error = (byte)'-',
    Integer = (byte)':',
    Bulk = (byte)'$',
    Array = (byte)'*',
    Map = (byte)'%',
    Set = (byte)'~',
    Verbatim = (byte)'=',
    Double = (byte)',',
    Push = (byte)'>',

    /// <summary>Null in RESP3, and a null bulk string in RESP2.</summary>
    Null = (byte)'_',

    /// <summary>Null in RESP3, and a null array in RESP2.</summary>
    NullArray = 0,

    /// <summary>Alternating names and values: an array of pairs in RESP3, and a flat array in RESP2.</summary>
    Pairs = 1,

    /// <summary>Alternating names and values: a map in RESP3, and an array of pairs in RESP2.</summary>
    MapOrPairs = 2,

    /// <summary>Zero or more top-level replies to one command, as for <c>SUBSCRIBE</c> with several channels.</summary>
    Sequence = 3,

    /// <summary>
    /// A placeholder for the integer reply of <c>PUBLISH</c>. The number of receivers on this node is known only after
    /// <see cref="Reply.Publications"/> has been delivered.
    /// </summary>
    ReceiverCount = 4,
}
