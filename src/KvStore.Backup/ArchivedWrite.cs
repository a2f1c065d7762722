using System.Text.Unicode;
using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>A log entry, as an operator would recognize it.</summary>
/// <param name="Index">The entry's log index.</param>
/// <param name="Time">When the entry was proposed.</param>
/// <param name="IsFlush">Whether the entry flushes or swaps databases.</param>
/// <param name="Change">One line, such as <c>FLUSHALL</c> or <c>delete "orders"</c>. It never has a value.</param>
public sealed record ArchivedWrite(long Index, DateTimeOffset Time, bool IsFlush, string Change)
{
    private const int MaxNamedKeys = 3;
    private const int MaxKeyLength = 60;

    /// <summary>The databases that the entry flushes or swaps.</summary>
    public IReadOnlyList<int> Databases { get; private init; } = [];

    /// <summary>Describes an entry for which <see cref="Entry.IsWrite"/> holds.</summary>
    internal static ArchivedWrite From(Entry entry, ClockSteps clock) => new(
        entry.Index, clock.ToDateAsOfThen(entry.TimeMs), entry.AffectsUnlistedKeys, Describe(entry))
    {
        Databases = entry.AffectsUnlistedKeys ? entry.GetReplacedDatabases() : [],
    };

    /// <summary>Whether an entry writes a client's key that equals a pattern, or matches it.</summary>
    /// <remarks>Of a large write, only the first key is known.</remarks>
    internal static bool HasKey(Entry entry, ReadOnlyMemory<byte> pattern) =>
        GetStoredKeys(entry).Select(stored => StoredKey.Decode(stored)).Any(key =>
            key.Span.SequenceEqual(pattern.Span)
            || Glob.IsMatch(pattern.Span, key.Span, new MatchBudget(long.MaxValue)));

    private static IEnumerable<ReadOnlyMemory<byte>> GetStoredKeys(Entry entry) => entry.Fragment switch
    {
        null => Enumerable.Range(0, entry.KeyCount).Select(position => entry.GetRow(position).Key),
        { FirstKey: { IsEmpty: false } key } when !ElementRow.IsElementKey(key.Span) => [key.Memory],
        _ => [],
    };

    // The log holds effects rather than commands, so only a flush can be named by its command.
    private static string Describe(Entry entry)
    {
        if (entry.SlotChange != SlotChange.None)
        {
            return "move slots";
        }

        if (entry.AffectsUnlistedKeys)
        {
            return entry.GetReplacedDatabases() switch
            {
                { Length: DatabaseCatalog.DatabaseCount } => "FLUSHALL",
                [var database] => $"FLUSHDB in database {database}",
                var databases => $"SWAPDB or FLUSHDB in databases {string.Join(", ", databases)}",
            };
        }

        if (entry.Fragment is not null)
        {
            return string.Join(' ', ["large write", .. GetStoredKeys(entry).Select(Quote)]);
        }

        var rows = Enumerable.Range(0, Math.Min(entry.KeyCount, MaxNamedKeys)).Select(entry.GetRow);
        var changes = string.Join(", ", rows.Select(row => $"{GetVerb(row)} {Quote(row.Key)}"));
        return entry.KeyCount switch
        {
            0 => "change users, functions or other metadata",
            > MaxNamedKeys => $"{changes} and {entry.KeyCount - MaxNamedKeys:N0} more",
            _ => changes,
        };
    }

    private static string GetVerb(StateRow row) => row.IsExpiration ? "expire" : row.IsDeleted ? "delete" : "write";

    // Keys come from clients, and must not send control sequences to the operator's terminal.
    private static string Quote(ReadOnlyMemory<byte> storedKey)
    {
        var key = StoredKey.Decode(storedKey).Span;
        var isText = Utf8.IsValid(key);
        var text = (isText ? Encoding.UTF8 : Encoding.Latin1).GetString(key);
        var escaped = text.EnumerateRunes().Take(MaxKeyLength).Select(rune =>
            Rune.IsControl(rune) || (!isText && !rune.IsAscii) ? $"\\x{rune.Value:x2}" : $"{rune}");
        return $"\"{string.Concat(escaped)}{(text.EnumerateRunes().Count() > MaxKeyLength ? "…" : "")}\"";
    }
}
