namespace KvStore.Proxy;

/// <summary>Why a proxy could not tell a client what has become of its request.</summary>
internal enum UnknownOutcomeReason
{
    /// <summary>No leader that could commit was reached within <see cref="ProxyOptions.LeaderTimeout"/>.</summary>
    NoLeader,

    /// <summary>The log no longer reaches back to when the request was sent.</summary>
    LogCompacted,

    /// <summary>The request has taken effect, but no receipt has its reply.</summary>
    ReplyNotLogged,

    /// <summary>The client has a part of a large reply, which the next leader has not repeated.</summary>
    PartialReply,

    /// <summary>The proxy lacked the memory to keep the request.</summary>
    RequestNotKept,

    /// <summary>Too many leaders were lost with the request in flight.</summary>
    RepeatedLoss,

    /// <summary>The request is an administrative one, for which a leader logs no receipt.</summary>
    Unsupported,

    /// <summary>The next leader has refused the client, for example because its password has changed.</summary>
    Refused,
}
