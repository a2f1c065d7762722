using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Streams;

/// <summary>Builds the replies that several stream commands share.</summary>
internal static class StreamReplies
{
    /// <summary>Converts an entry to a flat array of its fields and values.</summary>
    public static Reply FormatFields(StreamEntry entry) =>
        entry.FieldsAndValues.Select(item => (Reply)item.Memory).ToArray();

    /// <summary>
    /// Converts entries to an array of ID and fields pairs. A null entry, which was deleted while it was pending, has
    /// nil in place of its fields.
    /// </summary>
    public static Reply FormatEntries(IEnumerable<(StreamId Id, StreamEntry? Entry)> entries) =>
        Reply.Array(entries.Select(item =>
            (Reply)new Reply[] { $"{item.Id}", item.Entry is null ? Reply.NullArray : FormatFields(item.Entry) }));

    /// <summary>Builds the reply of <c>XREAD</c> or <c>XREADGROUP</c>, which is nil if it has no streams.</summary>
    /// <param name="streams">
    /// The result for each stream. An empty result is omitted, unless it is a consumer's history of pending entries.
    /// The first error becomes the whole reply.
    /// </param>
    public static Reply FormatStreams(IEnumerable<(ReadOnlyMemory<byte> Key, Reply Entries, bool IsHistory)> streams)
    {
        var items = new List<Reply>();
        foreach (var (key, entries, isHistory) in streams)
        {
            if (entries.Kind == ReplyKind.Error)
            {
                return entries;
            }

            if (isHistory || entries.Items!.Length > 0)
            {
                items.Add(key);
                items.Add(entries);
            }
        }

        return items.Count == 0 ? Reply.NullArray : new Reply(ReplyKind.MapOrPairs, Items: [.. items]);
    }
}
