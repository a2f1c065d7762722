using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// Keeps the unread large replies of all clients within as much memory as the <see cref="LargeRequestBudget"/> has (the
/// Bounded Resources invariant). Thread-safe.
/// </summary>
internal sealed class LargeReplyBudget
{
    // Deferred commands execute after later ones. The replies of those stay below this limit, because they fill the
    // reply queue, so a command never waits for replies that can only be sent after its own.
    private const int MaxPipelinedReplyBytes = ReplyQueue.MaxPendingBytes + Limits.MaxRequestBytes;

    private static readonly TimeSpan ReplyPollInterval = TimeSpan.FromMilliseconds(5);

    // Longer than the stall timeout, so that the wait outlasts a client that has just stopped reading.
    private static readonly TimeSpan ReplyWaitTimeout = LargeRequestBudget.StallTimeout * 1.5;

    // Makes checking for room for a reply, and taking it, one step.
    private readonly Lock _gate = new();

    /// <summary>Waits until other clients have read enough of their replies for a large one to fit.</summary>
    /// <returns>The reply; or an error, with the writes discarded, if there was no room in time.</returns>
    /// <exception cref="ExecutionInterruptedException">There is no room, and the thread must not wait.</exception>
    public Reply Admit(RedisConnection connection, Transaction txn, in Reply reply)
    {
        var server = connection.Server;
        var bytes = reply.CountTextBytes();
        var startedAt = server.Time.GetTimestamp();
        while (bytes > Limits.LargeBytes && !TryAdmit(connection, bytes))
        {
            txn.Budget.RequireDedicatedThreadIfLarge(bytes);
            if (server.Time.GetElapsedTime(startedAt) > ReplyWaitTimeout
                || server.Stopping.WaitHandle.WaitOne(ReplyPollInterval))
            {
                txn.Rollback();
                return Reply.Error(server.RequestBudget.DescribeShortage("replies", bytes));
            }

            foreach (var other in GetOthers(connection).Where(other => other.Output.HasStoppedReading()))
            {
                other.Abort();
            }
        }

        return reply;
    }

    private static IEnumerable<RedisConnection> GetOthers(RedisConnection connection) =>
        connection.Server.Connections.Where(other => other != connection);

    // The client's own output does not count, because the transport limits that.
    private bool TryAdmit(RedisConnection connection, long bytes)
    {
        var server = connection.Server;
        lock (_gate)
        {
            var usedBytes = GetOthers(connection).Sum(other => other.Output.UnsentBytes);
            var fits = connection.Replies.LargeReplyBytes <= MaxPipelinedReplyBytes
                && (usedBytes <= Limits.LargeBytes || usedBytes + bytes <= server.RequestBudget.BudgetBytes);
            connection.Output.AdmittedReplyBytes = fits ? bytes : 0;
            return fits;
        }
    }
}
