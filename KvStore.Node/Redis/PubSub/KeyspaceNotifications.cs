using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis.PubSub;

/// <summary>
/// Publishes Redis's keyspace notifications. Each node derives them from its own log for its own subscribers, and only
/// while it has any. As in Redis, <c>FLUSHALL</c> publishes nothing.
/// </summary>
internal static class KeyspaceNotifications
{
    /// <summary>Publishes notifications until the node stops.</summary>
    public static async Task RunAsync(ReplicationLoop loop, PubSubBroker broker, CancellationToken stopping)
    {
        var nextIndex = long.MaxValue; // HasNewEntries replaces this sentinel with the next index to be published.
        while (true)
        {
            var readEntries = await loop.ReadWhenAsync(
                HasNewEntries, replica => replica.CreateChangeReader(nextIndex), stopping);
            var entries = readEntries();

            // Entries that have been compacted away are skipped, as pub/sub delivers at most once.
            nextIndex = entries is [.., var last] ? last.Index + 1 : long.MaxValue;
            foreach (var write in (entries ?? []).SelectMany(ElementRow.GetTopLevelWrites))
            {
                Notify(broker, write);
            }
        }

        // Without subscribers, nextIndex skips every entry, so a later subscriber does not receive old events.
        bool HasNewEntries(RaftNode raft)
        {
            var upcomingIndex = raft.ApplicableIndex + 1;
            nextIndex = broker.HasKeyspaceSubscribers ? Math.Min(nextIndex, upcomingIndex) : upcomingIndex;
            return nextIndex <= raft.ApplicableIndex;
        }
    }

    private static void Notify(PubSubBroker broker, Entry write)
    {
        var key = StoredKey.Decode(write.Key.Memory);
        var eventName = write switch
        {
            { IsExpiration: true } => "expired"u8.ToArray(),
            { IsDelete: true } => "del"u8.ToArray(),
            _ => "set"u8.ToArray(),
        };
        broker.DeliverLocally(
            new Publication(PublicationKind.Plain, KeyspaceChannel.ForKey(key.Span), eventName));
        broker.DeliverLocally(
            new Publication(PublicationKind.Plain, KeyspaceChannel.ForEvent(eventName), key));
    }
}
