using System.Diagnostics.CodeAnalysis;

namespace KvStore.Resp;

/// <summary>
/// The kinds of replies. A kind that is a RESP3 type has that type's prefix byte as its value. RESP2 has only the first
/// five; the others are sent as their nearest RESP2 equivalent.
/// </summary>
[SuppressMessage("Naming", "CA1720", Justification = "These are the names of the types in RESP.")]
public enum ReplyKind : byte
{
    /// <summary>A simple string, such as <c>OK</c>.</summary>
    Status = (byte)'+',

    /// <summary>An error, whose text starts with a code such as <c>ERR</c>.</summary>
    Error = (byte)'-',

    /// <summary>A signed 64-bit integer.</summary>
    Integer = (byte)':',

    /// <summary>A string of arbitrary bytes.</summary>
    Bulk = (byte)'$',

    /// <summary>An ordered list of replies.</summary>
    Array = (byte)'*',

    /// <summary>Alternating keys and values. RESP2 sends a flat array.</summary>
    Map = (byte)'%',

    /// <summary>An unordered list of replies. RESP2 sends an array.</summary>
    Set = (byte)'~',

    /// <summary>Text for people to read. RESP2 sends a bulk string.</summary>
    Verbatim = (byte)'=',

    /// <summary>A floating-point number as text. RESP2 sends a bulk string.</summary>
    Double = (byte)',',

    /// <summary>A message that answers no request. RESP2 sends an array.</summary>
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

    /// <summary>A whole reply whose text is already in the client's protocol, and is sent as it is.</summary>
    Serialized = 5,

    /// <summary>Two items, of which the first is sent in RESP2 and the second in RESP3.</summary>
    ByProtocol = 6,
}
