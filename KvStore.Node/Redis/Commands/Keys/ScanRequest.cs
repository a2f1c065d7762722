using KvStore.Resp;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Keys;

/// <summary>The cursor and options of <c>SCAN</c>, <c>HSCAN</c>, <c>SSCAN</c> or <c>ZSCAN</c>.</summary>
/// <param name="Count">How many keys or elements a page examines, before filtering.</param>
/// <param name="TypeName">The <c>TYPE</c> filter in lower case, or null for all types.</param>
/// <param name="OmitsValues">The <c>NOVALUES</c> option of <c>HSCAN</c>.</param>
internal readonly record struct ScanRequest(
    long Cursor, ReadOnlyMemory<byte> Pattern, int Count, string? TypeName, bool OmitsValues)
{
    private const int DefaultCount = 10;
    private const int MaxCount = 10_000;

    /// <summary>Parses the cursor at an index and the options after it.</summary>
    /// <exception cref="CommandException">The cursor or an option is invalid.</exception>
    public static ScanRequest Parse(Arguments request, int cursorIndex)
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
            options.GetString("TYPE")?.ToLowerInvariant(),
            options.Has("NOVALUES"));
    }

    /// <summary>Executes <c>HSCAN</c>, <c>SSCAN</c> or <c>ZSCAN</c>.</summary>
    /// <param name="findCollection">Looks up the collection, or returns null if the key does not exist.</param>
    /// <param name="format">Converts an element's name and value to reply items.</param>
    /// <param name="rowPrefix">Restricts the scan to rows with this prefix, which is removed from their names.</param>
    public static Reply ScanCollection(
        Arguments request,
        Func<StoredCollection?> findCollection,
        Func<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>, Reply[]> format,
        ReadOnlyMemory<byte> rowPrefix = default)
    {
        // Redis validates the cursor, then the key's type, and the options only if the key exists.
        ScanCursor.Parse(request, 2);
        if (findCollection() is not { } collection)
        {
            return new Reply[] { "0", Array.Empty<Reply>() };
        }

        var scan = Parse(request, cursorIndex: 2);
        var start = ScanCursor.Resolve(scan.Cursor, collection.Elements(rowPrefix).Select(row => row.Element));
        return scan.CreatePage(
            collection.Elements(rowPrefix, start.IsEmpty ? null : start),
            scan.OmitsValues ? static (name, _) => [name] : format,
            rowPrefix.Length);
    }

    /// <summary>Builds the reply: the next cursor, and the items of this page that match the pattern.</summary>
    /// <param name="items">The items from the cursor's position onwards, ordered by name.</param>
    /// <param name="format">Converts an item to reply items. An empty result filters the item out.</param>
    /// <param name="prefixLength">The number of leading bytes to remove from each name.</param>
    public Reply CreatePage<T>(
        IEnumerable<(ReadOnlyMemory<byte> Name, T Value)> items,
        Func<ReadOnlyMemory<byte>, T, Reply[]> format,
        int prefixLength = 0)
    {
        // One extra item is read to find where the next page starts.
        var page = items.Take(Count + 1).ToList();
        var nextCursor = ScanCursor.Create(page.Count > Count ? page[Count].Name : default);
        var pattern = Pattern;
        var matches = page
            .Take(Count)
            .Select(item => (Name: item.Name[prefixLength..], item.Value))
            .Where(item => Glob.IsMatch(pattern.Span, item.Name.Span))
            .SelectMany(item => format(item.Name, item.Value));
        return new Reply[] { $"{nextCursor}", matches.ToArray() };
    }
}
