namespace KvStore.Transport;

/// <summary>The kinds of frame that a node sends to a proxy. See <see cref="RelayProtocol"/>.</summary>
public enum RelayFrame : byte
{
    /// <summary>The node is the leader and has restored the session. The proxy may now send requests.</summary>
    Attached = (byte)'A',

    /// <summary>Takes the place of <see cref="Attached"/> if the client has yet to authenticate.</summary>
    AttachedUnauthenticated = (byte)'a',

    /// <summary>The client has now authenticated. This precedes the reply to its login.</summary>
    Authenticated = (byte)'L',

    /// <summary>Takes the place of <see cref="Authenticated"/> for a client that knows the cluster secret.</summary>
    AuthenticatedOperator = (byte)'O',

    /// <summary>Bytes for the client: any part of its replies and pushes.</summary>
    Data = (byte)'D',

    /// <summary>
    /// Commits the frames before it. The payload is two positions in the client's requests, 8 bytes each: up to where
    /// they are answered, and from where they must be replayed to restore the session, such as an open <c>MULTI</c>.
    /// </summary>
    Checkpoint = (byte)'C',

    /// <summary>The commands that restore the session's settings. They replace the previous ones.</summary>
    Settings = (byte)'S',

    /// <summary>The command that restores a new subscription.</summary>
    Subscribed = (byte)'U',

    /// <summary>The payload of an earlier <see cref="Subscribed"/> frame that no longer applies.</summary>
    Unsubscribed = (byte)'N',

    /// <summary>
    /// The first unanswered request is blocked. The payload is a later <see cref="RelayAttempt.AfterIndex"/>, as
    /// 8 bytes: the log will not keep the previous one for as long as a client can block.
    /// </summary>
    Blocked = (byte)'B',

    /// <summary>
    /// The <see cref="RelayProtocol.StreamIds"/> command for the first unanswered request. It holds until that is
    /// answered.
    /// </summary>
    StreamIds = (byte)'I',

    /// <summary>A <see cref="RelayBroadcast"/>, in place of a reply to a client of the reader endpoint.</summary>
    Broadcast = (byte)'E',

    /// <summary>Final: the node does not lead, and has executed no request after the last checkpoint.</summary>
    Detached = (byte)'X',

    /// <summary>Final: a write after the last checkpoint is logged, but the node cannot commit it.</summary>
    InDoubt = (byte)'?',

    /// <summary>Final: the next request has been executed, but no receipt has its reply.</summary>
    ReplyNotLogged = (byte)'R',

    /// <summary>Final, in place of <see cref="Attached"/>: the receipts may be among the compacted entries.</summary>
    LogCompacted = (byte)'K',

    /// <summary>Final: a command that restores the session has failed, for example because of a new password.</summary>
    NotRestored = (byte)'F',

    /// <summary>Final: the proxy must disconnect the client.</summary>
    Closed = (byte)'Q',
}
