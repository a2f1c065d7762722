namespace KvStore.Resp;

/// <summary>What clients and their listeners tell one another, as it is named on the wire.</summary>
internal enum PublicationKind : byte
{
    Plain = 252,

    /// <summary>By <c>SPUBLISH</c>, whose channels are others, though they may have the same names.</summary>
    Sharded,

    /// <summary>How many subscribers do you have?</summary>
    CountRequest,

    /// <summary>So many.</summary>
    CountResponse,
}

/// <summary>Something for the clients of other nodes.</summary>
/// <param name="Channel">Of a question and its answer: the same number.</param>
internal sealed record Publication(PublicationKind Kind, ReadOnlyMemory<byte> Channel, ReadOnlyMemory<byte> Body)
    : Message
{
    private const int OverheadBytes = 200;

    /// <summary>The memory that it takes.</summary>
    public int SizeInBytes => Channel.Length + Body.Length + OverheadBytes;
}
