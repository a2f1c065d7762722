using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>Describes the file of an <see cref="RdbExport"/>. It starts the reply to the command <c>EXPORT</c>.</summary>
/// <param name="Index">The log index whose values the file has.</param>
/// <param name="KeyCount">The number of keys, if the file has all; otherwise 0.</param>
/// <param name="Slots">The slots that the shard owned at that index; null without shards.</param>
public sealed record ExportHeader(long Index, RdbFormat Format, long KeyCount, SlotSet? Slots)
{
    /// <summary>The index after which the next changes start; see <see cref="ChangedKeys.Index"/>.</summary>
    public long ResumeIndex { get; init; } = Index;

    /// <summary>Whether the file has the function libraries. One with changes lacks them if they are unchanged.</summary>
    public bool HasFunctions { get; init; } = true;

    /// <inheritdoc cref="ChangedKeys.UnlistedDatabases"/>
    public IReadOnlyList<int> UnlistedDatabases { get; init; } = [];

    /// <summary>The changed keys that no longer exist.</summary>
    public IReadOnlyList<DatabaseKey> DeletedKeys { get; init; } = [];

    /// <summary>Describes an export of all keys of a view, or of its changed ones.</summary>
    public static ExportHeader Create(StateView view, RdbExport export, ChangedKeys? changes = null)
    {
        var slots = view.Catalog.Slots is { } map ? new SlotSet(map.Owns) : null;
        var header = new ExportHeader(view.Index, export.Format, export.KeyCount, slots);
        return changes is null ? header : header with
        {
            ResumeIndex = changes.Index,
            HasFunctions = changes.HasFunctionChanges,
            UnlistedDatabases = [.. changes.UnlistedDatabases],
            DeletedKeys = [.. changes.Deleted()],
        };
    }

    /// <summary>Decodes the result of <see cref="ToReply"/>. A later release may add items.</summary>
    /// <exception cref="RdbException">The reply is no header, or names an unknown format.</exception>
    public static ExportHeader Parse(Reply reply)
    {
        if (reply.Items is not [var index, var name, var keyCount, var slots, var resumeIndex, var hasFunctions,
                { Items: { } unlisted }, { Items: { } deleted }, ..]
            || RdbFormat.Find(name.ToText()) is not { } format)
        {
            throw new RdbException("The node's export is in an unknown format. Use the tool of the node's release");
        }

        var slotSet = slots.Kind == ReplyKind.Null ? null : SlotSet.Parse(slots.ToText());
        return new(index.Number, format, keyCount.Number, slotSet)
        {
            ResumeIndex = resumeIndex.Number,
            HasFunctions = hasFunctions.Number != 0,
            UnlistedDatabases = [.. unlisted.Select(database => (int)database.Number)],
            DeletedKeys = [.. deleted.Chunk(2).Select(pair => new DatabaseKey((int)pair[0].Number, pair[1].Text))],
        };
    }

    /// <summary>Encodes the header as an array.</summary>
    public Reply ToReply() => new Reply[]
    {
        Index,
        Format.Name,
        KeyCount,
        Slots is null ? Reply.Null : Slots.ToString(),
        ResumeIndex,
        HasFunctions ? 1 : 0,
        Reply.Array(UnlistedDatabases.Select(database => (Reply)database)),
        Reply.Array(DeletedKeys.SelectMany(key => new Reply[] { key.Database, key.Key })),
    };
}
