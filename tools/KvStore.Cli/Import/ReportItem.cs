using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Cli.Import;

/// <summary>A key, a database or a function library that a <see cref="CopyReport"/> lists.</summary>
/// <param name="Database">The number of the database, or null for something outside the databases.</param>
/// <param name="Reason">Why the item is listed.</param>
internal sealed record ReportItem(int? Database, string Reason)
{
    private const int MaxListedItems = 20;

    private static readonly Comparer<byte[]?> NameOrder =
        Comparer<byte[]?>.Create(static (first, second) => first.AsSpan().SequenceCompareTo(second));

    /// <summary>The name of a text key, or null for any other item.</summary>
    public string? Key => Name is { } name && Limits.IsTextKey(name) ? Encoding.UTF8.GetString(name) : null;

    /// <summary>The name of a key that is not text, or null for any other item.</summary>
    public string? KeyBase64 => Name is { } name && !Limits.IsTextKey(name) ? Convert.ToBase64String(name) : null;

    // A copy, because a name is a slice of a large read buffer.
    private byte[]? Name { get; init; }

    public static ReportItem ForKey(RdbKey key, string reason) => ForKey(key.Database, key.Name, reason);

    public static ReportItem ForKey(int database, ReadOnlyMemory<byte> name, string reason) =>
        new(database, reason) { Name = name.ToArray() };

    /// <summary>
    /// Orders items by database, then by the bytes of their names, so that a report does not depend on which of the
    /// parallel batches finished first.
    /// </summary>
    public static List<ReportItem> Sort(IEnumerable<ReportItem> items) =>
        [.. items.OrderBy(item => item.Database).ThenBy(item => item.Name, NameOrder)];

    /// <summary>Returns one line that is safe to print. A server's error can quote a key, so it is escaped.</summary>
    public override string ToString()
    {
        var reason = PrintableText.Escape(Encoding.UTF8.GetBytes(Reason));
        return (Name, Database) switch
        {
            (null, null) => reason,
            (null, _) => $"database {Database}: {reason}",
            (_, 0) => $"{PrintableText.QuoteKey(Name)}: {reason}",
            _ => $"{PrintableText.QuoteKey(Name)} in database {Database}: {reason}",
        };
    }

    /// <summary>Prints the first items under a heading, or nothing if there are none.</summary>
    public static void WriteList(TextWriter output, string heading, IReadOnlyList<ReportItem> items)
    {
        if (items.Count > 0)
        {
            output.WriteLine(heading);
        }

        foreach (var item in items.Take(MaxListedItems))
        {
            output.WriteLine($"  {item}");
        }

        if (items.Count > MaxListedItems)
        {
            output.WriteLine($"  ... and {items.Count - MaxListedItems:N0} more (--json lists all)");
        }
    }
}
