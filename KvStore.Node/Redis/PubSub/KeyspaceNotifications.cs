using KvStore.Node.Redis.Connection;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis.PubSub;

/// <summary>
/// Redis's keyspace notifications: which keys change, as messages on channels. Every node reads them from its own log,
/// for its own subscribers, and only while there are any.
/// </summary>
internal static class KeyspaceNotifications
{
    /// <summary>
    /// Whether a channel or a pattern is for these messages. Who subscribes to all channels does not get them.
    /// </summary>
    public static bool AreMeant(ReadOnlySpan<byte> name) => name.StartsWith("__key"u8);

    /// <summary>Tells the subscribers, until the node stops.</summary>
    public static async Task TellAsync(ReplicationLoop loop, PubSubBroker channels, CancellationToken stopping)
    {
        var next = long.MaxValue;
        while (true)
        {
            var read = await loop
                .ReadWhenAsync(HasCome, RedisListener.Forever, replica => replica.CreateChangeReader(next))
                .WaitAsync(stopping);
            var entries = read();
            // What the log no longer has is lost, as messages may be.
            next = entries is [.., var last] ? last.Index + 1 : long.MaxValue;
            foreach (var write in (entries ?? []).SelectMany(ElementRow.GetTopLevelWrites))
            {
                var name = (write.IsExpiration ? "expired"u8 : write.IsDelete ? "del"u8 : "set"u8).ToArray();
                channels.Hand(
                    new Publication(PublicationKind.Plain, (byte[])[.. "__keyspace@0__:"u8, .. write.Key.Span], name));
                channels.Hand(new Publication(
                    PublicationKind.Plain, (byte[])[.. "__keyevent@0__:"u8, .. name], write.Key.Memory));
            }
        }

        // While nobody listens, what comes is not to be told later.
        bool HasCome(RaftNode raft)
        {
            next = channels.HaveKeyListeners ? Math.Min(next, raft.ApplicableIndex + 1) : raft.ApplicableIndex + 1;
            return next <= raft.ApplicableIndex;
        }
    }
}
