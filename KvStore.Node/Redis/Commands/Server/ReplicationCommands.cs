using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using static KvStore.Node.Redis.Metadata.CommandFlags;

namespace KvStore.Node.Redis.Commands.Server;

/// <summary>The commands that report a node's role and wait for replication.</summary>
internal static class ReplicationCommands
{
    // The upper limit for WAIT and WAITAOF, even if the client asks to wait forever.
    private static readonly TimeSpan MaxWaitTimeout = TimeSpan.FromMinutes(1);

    public static ExecutableCommand[] All { get; } =
    [
        new ConnectionCommand(
            "role", arity: 1, NoScript | Loading | Stale | Fast | Sentinel, AclCategories.Admin, Role),
        new AsyncCommand("wait", arity: 3, NoScript | Blocking, AclCategories.Connection, KeySpec.None, WaitAsync),
        new AsyncCommand(
            "waitaof", arity: 4, NoScript | Blocking, AclCategories.Connection, KeySpec.None, WaitAofAsync),
    ];

    private static Reply Role(RedisConnection connection, Arguments request)
    {
        var loop = connection.Listener.Loop;
        var status = ReplicationView.GetStatusForClient(connection);
        if (status.IsWritableLeader)
        {
            var followers = ReplicationView.GetConnectedPeers(loop, status).Select(follower =>
                (Reply)new Reply[] { follower.Url.IdnHost, $"{follower.Url.Port}", $"{follower.Status.MatchIndex}" });
            return new Reply[] { "master", status.LastIndex, followers.ToArray() };
        }

        var leaderUrl = ReplicationView.FindLeaderUrl(loop, status);
        var linkState = leaderUrl is null ? "connect" : "connected";
        return new Reply[] { "slave", leaderUrl?.IdnHost ?? "", leaderUrl?.Port ?? 0, linkState, status.LastIndex };
    }

    // Returns the number of followers that have acknowledged the connection's last write.
    private static async Task<Reply> WaitAsync(RedisConnection connection, Arguments request)
    {
        var requiredFollowers = request.GetInteger(1);
        var timeoutMs = request.GetInteger(2, "ERR timeout is not an integer or out of range");
        var loop = connection.Listener.Loop;
        CommandException.ThrowIf(timeoutMs < 0, "ERR timeout is negative");
        CommandException.ThrowIf(!loop.Status.IsWritableLeader, "ERR WAIT cannot be used with replica instances.");

        var (index, replicatedTo) = connection.LastWrite;
        if (replicatedTo >= requiredFollowers)
        {
            return replicatedTo; // The write itself has already waited for enough followers.
        }

        var timeout = timeoutMs == 0 || timeoutMs > MaxWaitTimeout.TotalMilliseconds
            ? MaxWaitTimeout
            : TimeSpan.FromMilliseconds(timeoutMs);
        return await loop.ReadWhenAsync(
            raft => raft.CountAcknowledgements(index) >= requiredFollowers,
            timeout,
            replica => replica.Raft.CountAcknowledgements(index));
    }

    // A completed write is on the leader's disk, and a follower acknowledges only what is on its own disk. So the local
    // count is always 1, and WAIT computes the replica count from the arguments that follow numlocal.
    private static async Task<Reply> WaitAofAsync(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(
            request.GetInteger(1) is not (0 or 1), "ERR value is out of range, value must between 0 and 1");
        _ = request.GetInteger(2, CommandException.NotPositive, min: 0);
        return new Reply[] { 1, await WaitAsync(connection, request.Slice(1)) };
    }
}
