using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>Describes the file of an <see cref="RdbExport"/>. It starts the reply to <c>EXPORT</c>.</summary>
/// <param name="Index">The log index whose values the file has.</param>
/// <param name="EstimatedKeyCount">About how many keys the file has, if it has all; otherwise 0.</param>
/// <param name="Slots">The slots that the shard owned at that index; null without shards.</param>
public sealed record ExportHeader(long Index, RdbFormat Format, long EstimatedKeyCount, SlotSet? Slots)
{
    private const int ItemCount = 8;

    /// <summary>The index after which the next changes start; see <see cref="ChangedKeys.Index"/>.</summary>
    public long ResumeIndex { get; init; } = Index;

    /// <summary>Whether the file has the function libraries. It lacks them if none has changed.</summary>
    public bool HasFunctions { get; init; } = true;

    /// <inheritdoc cref="ChangedKeys.UnlistedDatabases"/>
    public IReadOnlyList<int> UnlistedDatabases { get; init; } = [];

    /// <summary>The changed keys that no longer exist.</summary>
    public IReadOnlyList<DatabaseKey> DeletedKeys { get; init; } = [];

    /// <summary>The search indexes, which the file lacks. An export of changes lists none.</summary>
    public IReadOnlyList<IndexDefinition> SearchIndexes { get; init; } = [];

    /// <summary>Describes an export of all keys of a view, or of its changed ones.</summary>
    public static ExportHeader Create(StateView view, RdbExport export, ChangedKeys? changes = null)
    {
        var slots = view.Catalog.Slots is { } map ? new SlotSet(map.Owns) : null;
        var header = new ExportHeader(view.Index, export.Format, export.EstimatedKeyCount, slots);
        if (changes is null)
        {
            return header with { SearchIndexes = [.. IndexDefinition.FindAll(view.Catalog)] };
        }

        return header with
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
        if (reply.Items is not { Length: >= ItemCount } items || RdbFormat.Find(items[1].ToText()) is not { } format)
        {
            throw new RdbException("The node's export is in an unknown format. Use the tool of the node's release");
        }

        var slots = items[3].Kind == ReplyKind.Null ? null : SlotSet.Parse(items[3].ToText());
        var deleted = (items[7].Items ?? []).Chunk(2);
        var indexes = items.ElementAtOrDefault(ItemCount).Items ?? []; // An earlier release sends none.
        return new(Index: items[0].Number, format, EstimatedKeyCount: items[2].Number, slots)
        {
            ResumeIndex = items[4].Number,
            HasFunctions = items[5].Number != 0,
            UnlistedDatabases = [.. (items[6].Items ?? []).Select(database => (int)database.Number)],
            DeletedKeys = [.. deleted.Select(pair => new DatabaseKey((int)pair[0].Number, pair[1].Text))],
            SearchIndexes = [.. indexes.Select(IndexDefinition.Parse)],
        };
    }

    /// <summary>Encodes the header as an array.</summary>
    public Reply ToReply() => new Reply[]
    {
        Index,
        Format.Name,
        EstimatedKeyCount,
        Slots is null ? Reply.Null : Slots.ToString(),
        ResumeIndex,
        HasFunctions ? 1 : 0,
        Reply.Array(UnlistedDatabases.Select(database => (Reply)database)),
        Reply.Array(DeletedKeys.SelectMany(key => new Reply[] { key.Database, key.Key })),
        Reply.Array(SearchIndexes.Select(index => index.ToReply())),
    };
}
