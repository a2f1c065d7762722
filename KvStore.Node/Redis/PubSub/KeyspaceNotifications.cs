using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// Publishes Redis's keyspace notifications. The leader records the events of a write in its log entry. Each node
/// publishes them to its own subscribers once the entry is committed and visible there.
/// </summary>
internal static class KeyspaceNotifications
{
    /// <summary>Publishes notifications until the node stops.</summary>
    public static async Task RunAsync(
        ReplicationLoop loop, NodeStore store, CatchUpTracker catchUp, PubSubBroker broker, CancellationToken stopping)
    {
        var hadCaughtUp = false;
        var nextIndex = long.MaxValue; // HasNewEvents replaces this sentinel with the next index to be published.
        while (true)
        {
            var readEntries = await loop.ReadWhenAsync(
                HasNewEvents, replica => replica.Views.CreateChangeReader(nextIndex), stopping);
            var entries = readEntries();

            // Entries that have been compacted away are skipped, as pub/sub delivers at most once.
            nextIndex = entries is [.., var last] ? last.Index + 1 : long.MaxValue;
            foreach (var publication in (entries ?? []).Where(TryReadEvents).SelectMany(GetPublications))
            {
                broker.DeliverLocally(publication);
            }
        }

        // The fragments of a large write are worth reading only if its events are among them.
        bool TryReadEvents(Entry entry) =>
            entry.Fragment is not { EventsBytes: > 0 } || store.Log.TryReadFragments(entry);

        // Without subscribers, nextIndex skips every entry, so a later subscriber does not receive old events. It
        // also skips those with which the node catches up, because one of them may lock a subscriber out.
        bool HasNewEvents(RaftStatus raft)
        {
            var upcomingIndex = raft.ApplicableIndex + 1;
            var isWanted =
                hadCaughtUp && broker.MayHaveKeyspaceSubscribers && store.State.LastEventIndex >= nextIndex;
            hadCaughtUp = catchUp.HasCaughtUp;
            nextIndex = isWanted ? Math.Min(nextIndex, upcomingIndex) : upcomingIndex;
            return nextIndex <= raft.ApplicableIndex;
        }
    }

    /// <summary>Returns whether a channel has the prefix of one that carries keyspace notifications.</summary>
    public static bool IsKeyspaceChannel(ReadOnlySpan<byte> channel) =>
        channel.StartsWith("__key"u8) || channel.StartsWith("__subkey"u8);

    /// <summary>Returns the messages for the events of a log entry, in Redis's order.</summary>
    public static IEnumerable<Publication> GetPublications(Entry entry)
    {
        if (entry.Events.IsEmpty)
        {
            return [];
        }

        var list = KeyspaceEventList.Parser.ParseFrom(entry.Events);
        return list.Events.SelectMany(item => GetPublications(item, (KeyspaceEventFlags)list.Flags));
    }

    private static IEnumerable<Publication> GetPublications(KeyspaceEvent item, KeyspaceEventFlags flags)
    {
        var name = Encoding.ASCII.GetBytes(item.Name);
        var key = item.Key.Memory;
        if (flags.HasFlag(KeyspaceEventFlags.KeyspaceChannel))
        {
            yield return Create("keyspace", key.Span, name);
        }

        if (flags.HasFlag(KeyspaceEventFlags.KeyeventChannel))
        {
            yield return Create("keyevent", name, key);
        }

        if (item.Fields.Count == 0)
        {
            yield break;
        }

        var fields = JoinWithLengths(item.Fields);
        if (flags.HasFlag(KeyspaceEventFlags.SubkeyspaceChannel))
        {
            yield return Create("subkeyspace", key.Span, Join(name, '|', fields));
        }

        if (flags.HasFlag(KeyspaceEventFlags.SubkeyeventChannel))
        {
            yield return Create("subkeyevent", name, Join(JoinWithLengths([item.Key]), '|', fields));
        }

        // As in Redis, a key that contains the separator has no such channels.
        if (flags.HasFlag(KeyspaceEventFlags.SubkeyspaceItemChannel) && !key.Span.Contains((byte)'\n'))
        {
            foreach (var field in item.Fields)
            {
                yield return Create("subkeyspaceitem", Join(key.Span, '\n', field.Span), name);
            }
        }

        if (flags.HasFlag(KeyspaceEventFlags.SubkeyspaceEventChannel))
        {
            yield return Create("subkeyspaceevent", Join(name, '|', key.Span), fields);
        }

        Publication Create(string kind, ReadOnlySpan<byte> subject, ReadOnlyMemory<byte> body)
        {
            var prefix = Encoding.ASCII.GetBytes($"__{kind}@{item.Database}__");
            return new Publication(PublicationKind.Plain, Join(prefix, ':', subject), body);
        }
    }

    private static byte[] Join(ReadOnlySpan<byte> first, char separator, ReadOnlySpan<byte> second) =>
        [.. first, (byte)separator, .. second];

    // For example, "1:a,2:bc".
    private static byte[] JoinWithLengths(IEnumerable<ByteString> names)
    {
        var text = new ArrayBufferWriter<byte>();
        foreach (var name in names)
        {
            Encoding.ASCII.GetBytes($"{(text.WrittenCount > 0 ? "," : "")}{name.Length}:", text);
            text.Write(name.Span);
        }

        return text.WrittenSpan.ToArray();
    }
}
