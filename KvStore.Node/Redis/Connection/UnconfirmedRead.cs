using KvStore.Node.Replication;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// The reply to a read, held back until it is known to be linearizable. The read is not executed again, so writes to
/// its keys cannot keep it from completing.
/// </summary>
/// <param name="reply">The reply, which must not refer to the connection's receive buffer.</param>
/// <param name="leaderTerm">The term in which the read began, or null if this node was not the leader.</param>
internal sealed class UnconfirmedRead(
    ClientReads reads, Reply reply, Task<ReadOutcome> confirmation, long? leaderTerm = null) : IPendingReply
{
    public Task Completion => confirmation;

    public bool IsPublished => confirmation.IsCompleted;

    public long Bytes { get; } = reply.EstimateMemoryBytes();

    public long HeldBytes => Bytes;

    public (long Term, Reply Reply)? Unconfirmed => leaderTerm is { } term ? (term, reply) : null;

    public void WhenPublished(Action callback) => confirmation.GetAwaiter().UnsafeOnCompleted(callback);

    public async ValueTask<Reply> GetReplyAsync()
    {
        var outcome = await confirmation;
        return outcome == ReadOutcome.Ready ? reply : reads.RefuseRead(outcome);
    }
}
