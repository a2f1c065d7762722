namespace KvStore.Resp;

/// <summary>The kinds of pub/sub messages between nodes. The values are frame types of the peer protocol.</summary>
public enum PublicationKind : byte
{
    /// <summary>A node's own question to the others, its notice to them, or an answer.</summary>
    Query = 251,

    /// <summary>A message from <c>PUBLISH</c>.</summary>
    Plain,

    /// <summary>A message from <c>SPUBLISH</c>. Shard channels are separate from regular ones of that name.</summary>
    Sharded,

    /// <summary>Asks a node for its subscriber counts.</summary>
    CountRequest,

    /// <summary>A node's response to a <see cref="CountRequest"/>.</summary>
    CountResponse,
}
