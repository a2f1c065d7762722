using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>A reply that waits for the replication loop, while the client's later commands proceed.</summary>
internal interface IPendingReply
{
    /// <summary>A task that completes when the replication loop has produced a result.</summary>
    Task Completion { get; }

    /// <summary>Whether <see cref="Completion"/> has completed.</summary>
    bool IsPublished { get; }

    /// <summary>The memory that the reply counts for in the connection's <see cref="ReplyQueue"/>.</summary>
    long Bytes { get; }

    /// <summary>The memory for which the reply queue charges the client. It includes no guess at a reply.</summary>
    long HeldBytes { get; }

    /// <summary>
    /// After <see cref="Completion"/>: the reply that was computed, without writing anything, while this node was the
    /// leader of a term, and that could not be confirmed before the term ended. Null if there is no such reply.
    /// </summary>
    (long Term, Reply Reply)? Unconfirmed { get; }

    /// <summary>Calls back on any thread, once the reply <see cref="IsPublished"/>.</summary>
    void WhenPublished(Action callback);

    /// <summary>Waits for the result, and returns the reply for the client.</summary>
    /// <exception cref="ExactlyOnce.LeadershipLostException">
    /// The client requires the leader, which this node is not.
    /// </exception>
    ValueTask<Reply> GetReplyAsync();
}
