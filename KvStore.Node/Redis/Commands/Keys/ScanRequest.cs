using System.IO.Hashing;
using KvStore.Resp;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Keys;

/// <summary>
/// What <c>SCAN</c>, <c>HSCAN</c>, <c>SSCAN</c> and <c>ZSCAN</c> are told: a cursor and options behind it.
/// </summary>
/// <param name="Type">Null for all.</param>
/// <param name="HasNamesOnly">Whether the client wants fields without their values.</param>
internal readonly record struct ScanRequest(
    long Cursor, ReadOnlyMemory<byte> Pattern, int Count, string? Type, bool HasNamesOnly)
{
    private const int CountMax = 10_000;

    /// <exception cref="CommandException">It is none.</exception>
    public static ScanRequest Parse(Arguments request, int cursorAt)
    {
        var cursor = CursorAt(request, cursorAt);
        var options = request.ParseOptions(cursorAt + 1, "MATCH 1", "COUNT 1", "TYPE 1", "NOVALUES");
        var count = options.GetInteger("COUNT") ?? 10;
        CommandException.ThrowIf(count < 1 || (options.Has("TYPE") && cursorAt != 1)); // Elements have no type.
        CommandException.ThrowIf(
            options.Has("NOVALUES") && !request.Is(0, "HSCAN"u8), "ERR NOVALUES option can only be used in HSCAN");
        return new(
            cursor,
            options["MATCH"] ?? "*"u8.ToArray(),
            (int)Math.Min(count, CountMax),
            options.GetString("TYPE")?.ToLowerInvariant(),
            options.Has("NOVALUES"));
    }

    private static long CursorAt(Arguments request, int at) => request.GetInteger(at, ScanCursor.Invalid, min: 0);

    /// <summary>Carries it out on the elements of a collection.</summary>
    /// <param name="find">Finds the collection; null for none.</param>
    /// <param name="tell">What the client is told of an element and its value.</param>
    /// <param name="prefix">Those elements alone whose names begin so; it is no part of what the client knows.</param>
    public static Reply Scan(
        Func<StoredCollection?> find, Arguments request, Func<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>, Reply[]> tell,
        ReadOnlyMemory<byte> prefix = default)
    {
        CursorAt(request, 2);
        if (find() is not { } collection)
        {
            return new Reply[] { "0", Array.Empty<Reply>() };
        }

        var scan = Parse(request, cursorAt: 2);
        var from = ScanCursor.Find(scan.Cursor, collection.Elements(prefix).Select(element => element.Element));
        return scan.Page(
            collection.Elements(prefix, from.IsEmpty ? null : from),
            scan.HasNamesOnly ? static (name, _) => [name] : tell,
            prefix.Length);
    }

    /// <summary>Replies with as many as it asks for, and with the cursor for the next ones.</summary>
    /// <param name="found">What comes from its cursor on, by name.</param>
    /// <param name="tell">What the client is told of one; nothing if it does not want it.</param>
    public Reply Page<T>(
        IEnumerable<(ReadOnlyMemory<byte> Name, T Value)> found,
        Func<ReadOnlyMemory<byte>, T, Reply[]> tell,
        int prefixLength = 0)
    {
        var pattern = Pattern;
        var page = found.Take(Count + 1).ToList();
        return new Reply[]
        {
            $"{ScanCursor.Note(page.Count > Count ? page[Count].Name : default)}",
            page.Take(Count).Select(one => (Name: one.Name[prefixLength..], one.Value))
                .Where(one => Glob.IsMatch(pattern.Span, one.Name.Span))
                .SelectMany(one => tell(one.Name, one.Value))
                .ToArray(),
        };
    }
}

/// <summary>Where scans go on: a number that stands for the name that comes next.</summary>
internal static class ScanCursor
{
    public const string Invalid = "ERR invalid cursor";

    private const int Bits = 53; // Some clients keep a cursor in a double.

    // By its cursor, the name that comes next. Another may take its place, and then it is looked for.
    private static readonly byte[]?[] Next = new byte[]?[1 << 14];

    /// <summary>The cursor for a name; 0 for none, which is the beginning and the end.</summary>
    public static long Note(ReadOnlyMemory<byte> next)
    {
        var cursor = next.IsEmpty ? 0 : Of(next.Span);
        Next[cursor % Next.Length] = next.ToArray();
        return cursor;
    }

    /// <summary>The name that a cursor stands for; empty for the beginning.</summary>
    /// <param name="all">Where it is looked for.</param>
    /// <exception cref="CommandException">It stands for none.</exception>
    public static ReadOnlyMemory<byte> Find(long cursor, IEnumerable<ReadOnlyMemory<byte>> all)
    {
        var name = cursor == 0 ? default
            : Next[cursor % Next.Length] is { } next && Of(next) == cursor ? next
            : all.FirstOrDefault(name => Of(name.Span) == cursor);
        CommandException.ThrowIf(cursor != 0 && name.IsEmpty, Invalid);
        return name;
    }

    private static long Of(ReadOnlySpan<byte> name) => (long)(XxHash3.HashToUInt64(name) >> (64 - Bits)) | 1;
}
