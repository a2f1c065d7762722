using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>The cursor and options of <c>SCAN</c>, <c>HSCAN</c>, <c>SSCAN</c> or <c>ZSCAN</c>.</summary>
/// <param name="Count">How many keys or elements a page examines, before filtering.</param>
/// <param name="TypeName">The <c>TYPE</c> filter in lower case, or null for all types.</param>
/// <param name="OmitsValues">True for <c>SSCAN</c>, and for <c>HSCAN</c> with <c>NOVALUES</c>.</param>
internal readonly record struct ScanRequest(
    long Cursor, ReadOnlyMemory<byte> Pattern, int Count, string? TypeName, bool OmitsValues, MatchBudget Budget)
{
    private const int DefaultCount = 10;
    private const int MaxCount = 10_000;

    /// <summary>Parses the cursor at an index and the options after it.</summary>
    /// <exception cref="CommandException">The cursor or an option is invalid.</exception>
    public static ScanRequest Parse(Transaction txn, Arguments request, int cursorIndex)
    {
        var cursor = ScanCursor.Parse(request, cursorIndex);
        var options = request.ParseOptions(cursorIndex + 1, "MATCH 1", "COUNT 1", "TYPE 1", "NOVALUES");
        var count = options.GetInteger("COUNT") ?? DefaultCount;
        var scansKeys = cursorIndex == 1;
        CommandException.ThrowIf(count < 1 || (options.Has("TYPE") && !scansKeys));
        CommandException.ThrowIf(
            options.Has("NOVALUES") && !request.Is(0, "HSCAN"u8), "ERR NOVALUES option can only be used in HSCAN");
        return new ScanRequest(
            cursor,
            options["MATCH"] ?? "*"u8.ToArray(),
            (int)Math.Min(count, MaxCount),
            options.GetExcerpt("TYPE")?.ToLowerInvariant(),
            options.Has("NOVALUES") || request.Is(0, "SSCAN"u8),
            new MatchBudget(txn));
    }

    /// <summary>Executes <c>HSCAN</c>, <c>SSCAN</c> or <c>ZSCAN</c>.</summary>
    /// <param name="findCollection">Looks up the collection, or returns null if the key does not exist.</param>
    public static Reply ScanCollection(Transaction txn, Arguments request, Func<ScannedCollection?> findCollection)
    {
        // Redis validates the cursor, then the key's type, and the options only if the key exists.
        ScanCursor.Parse(request, 2);
        if (findCollection() is not { } source)
        {
            return new Reply[] { "0", Array.Empty<Reply>() };
        }

        var scan = Parse(txn, request, cursorIndex: 2);
        if (scan.Cursor == 0 && source.IsSmall())
        {
            return new Reply[] { "0", source.GetAll().SelectMany(Format).ToArray() };
        }

        return scan.ReadPage(
            txn,
            source.Collection.Rows,
            KeyRange.WithPrefix(source.RowPrefix),
            source.Collection.Metadata.Count,
            row => source.Collection.IsLive(row) ? Format(source.Decode(row)) : []);

        Reply[] Format(Row element)
        {
            if (!scan.Matches(element.Key.Span))
            {
                return [];
            }

            return scan.OmitsValues ? [element.Key] : [element.Key, element.Value];
        }
    }

    /// <summary>Returns whether a key or an element's name matches the <c>MATCH</c> pattern.</summary>
    public bool Matches(ReadOnlySpan<byte> name) => Glob.IsMatch(Pattern.Span, name, Budget);

    /// <summary>Examines a page of rows from the cursor's position on.</summary>
    /// <param name="range">The whole range of the scan.</param>
    /// <param name="size">The number of rows in the range, or an upper bound.</param>
    /// <param name="format">Converts a row to reply items. An empty result filters the row out.</param>
    /// <returns>The reply: the next cursor, and the items.</returns>
    public Reply ReadPage(Transaction txn, OrderedRows rows, KeyRange range, long size, Func<Row, Reply[]> format)
    {
        var position = ScanCursor.Resolve(Cursor, rows, range, size, Count);
        var pageSize = ScanCursor.GetPageSize(Count, position.Level);
        var items = new List<Reply>();
        var examined = 0;
        var nextCursor = 0L;

        // One extra row is read to find where the next page starts. A page ends early rather than be too large.
        foreach (var row in rows.Scan(range with { Start = position.Name }, limit: pageSize + 1))
        {
            if (examined == pageSize || (examined > 0 && txn.Budget.RemainingReadBytes < txn.Budget.LimitBytes / 2))
            {
                nextCursor = ScanCursor.Create(rows, position with { Name = row.Key, Rank = position.Rank + examined });
                break;
            }

            items.AddRange(format(row));
            examined++;
        }

        return new Reply[] { $"{nextCursor}", items.ToArray() };
    }
}
