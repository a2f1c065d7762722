using KvStore.Commands;
using KvStore.Node.ExactlyOnce;
using KvStore.Resp;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The commands that report a node's role and wait for replication.</summary>
internal static class ReplicationCommands
{
    private delegate (long Followers, TimeSpan Timeout) WaitParser(Arguments request);

    public static Command[] All { get; } =
    [
        new ConnectionCommand(
            "role", arity: 1, NoScript | Loading | Stale | Fast | Sentinel, AclCategories.Admin, GetRole),
        new WaitCommand("wait", arity: 3, ParseWait, static followers => followers),

        // A completed write is on the leader's disk, and a follower acknowledges only what is on its own disk. So the
        // local count is always 1, and the number of replicas is that of WAIT.
        new WaitCommand("waitaof", arity: 4, ParseWaitAof, static followers => new Reply[] { 1, followers }),
    ];

    private static Reply GetRole(RedisConnection connection, Arguments request)
    {
        var peers = connection.Server.Peers;
        var status = ReplicationView.GetStatusForClient(connection);
        if (status.IsWritableLeader)
        {
            var followers = ReplicationView.GetConnectedVoters(peers, status).Select(follower =>
                (Reply)new Reply[] { follower.Url.IdnHost, $"{follower.Url.Port}", $"{follower.Status.MatchIndex}" });
            return new Reply[] { "master", status.LastIndex, followers.ToArray() };
        }

        var leaderUrl = ReplicationView.FindMasterUrl(connection, status);
        var linkState = leaderUrl is null ? "connect" : "connected";
        return new Reply[] { "slave", leaderUrl?.IdnHost ?? "", leaderUrl?.Port ?? 0, linkState, status.LastIndex };
    }

    private static (long Followers, TimeSpan Timeout) ParseWait(Arguments request)
    {
        var followers = request.GetInteger(1);
        var timeoutMs = request.GetInteger(2, "ERR timeout is not an integer or out of range");
        CommandException.ThrowIf(timeoutMs < 0, "ERR timeout is negative");
        return (followers, KeyWait.ToTimeout(timeoutMs / 1e3));
    }

    private static (long Followers, TimeSpan Timeout) ParseWaitAof(Arguments request)
    {
        CommandException.ThrowIf(
            request.GetInteger(1) is not (0 or 1), "ERR value is out of range, value must between 0 and 1");
        _ = request.GetInteger(2, CommandException.NotPositive, min: 0);
        return ParseWait(request.Slice(1));
    }

    // In a transaction or a script, the command counts for the last write that had completed before.
    private static DataHandler WithoutWaiting(WaitParser parse, Func<int, Reply> format) => (txn, request) =>
    {
        parse(request);
        return format(IRedisCaller.Require(txn).CountAcknowledgements());
    };

    // Replies with the number of followers that have acknowledged the connection's last write.
    private sealed class WaitCommand(string name, int arity, WaitParser parse, Func<int, Reply> format)
        : DataCommand(name, arity, Blocking, AclCategories.Connection, KeySpec.None, WithoutWaiting(parse, format)),
            IExecutableCommand
    {
        public ValueTask ExecuteAsync(RedisConnection connection, Arguments request) =>
            connection.ExecuteInOrderAsync(WaitAsync, request);

        private async Task<Reply> WaitAsync(RedisConnection connection, Arguments request)
        {
            var (requiredFollowers, timeout) = parse(request);
            var replicatedTo = connection.CountAcknowledgements();
            if (replicatedTo >= requiredFollowers)
            {
                return format(replicatedTo); // The write itself has already waited for enough followers.
            }

            connection.Calls.RecordBlockingCall(request);
            var index = connection.LastWrite.Index;
            var disconnected = connection.Disconnected;
            var unblocking = connection.WaitUnblocking = new TaskCompletionSource<Reply>();
            var (count, isInterrupted) = await connection.Server.Loop.ReadWhenAsync(
                raft => raft.CountAcknowledgements(index) >= requiredFollowers
                    || IsInterrupted(raft)
                    || unblocking.Task.IsCompleted
                    || disconnected.IsCancellationRequested,
                timeout,
                replica => (replica.Raft.CountAcknowledgements(index), IsInterrupted(replica.Raft)));
            if (!unblocking.TrySetResult(default) && await unblocking.Task is { Kind: ReplyKind.Error } error)
            {
                return error;
            }

            if (connection.IsKilled)
            {
                return Reply.None;
            }

            if (disconnected.IsCancellationRequested)
            {
                return connection.CloseAfter(format(count)); // The commands pipelined behind this one are dropped.
            }

            if (count >= requiredFollowers || !isInterrupted)
            {
                return format(count);
            }

            return connection.RequiresLeader
                ? throw new LeadershipLostException()
                : Reply.Error(
                    "UNBLOCKED The leader has changed or the connection is closing, and the write may have reached "
                    + $"only {count} followers.");

            bool IsInterrupted(RaftStatus raft) => raft.Role != Role.Leader || connection.IsCloseRequested;
        }
    }
}
