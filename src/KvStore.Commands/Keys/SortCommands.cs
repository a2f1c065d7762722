using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>
/// <c>SORT</c> and <c>SORT_RO</c>, which order the elements of a list, set or sorted set by their own values or by the
/// values of other keys.
/// </summary>
internal static class SortCommands
{
    private const int KeyBytesPerStep = 1 << 10;

    private const AclCategories Categories =
        AclCategories.Set | AclCategories.SortedSet | AclCategories.List | AclCategories.Dangerous;

    private static readonly string[] KnownOptions = ["ASC", "DESC", "ALPHA", "LIMIT 2", "BY 1", "GET 1", "STORE 1"];

    public static DataCommand[] All { get; } =
    [
        new("sort", arity: -2, Write | DenyOom, Categories,
            KeySpec.One(KeyAccess.Read).And(FindStoreKey, KeyAccess.Write),
            (txn, request) => Sort(txn, request, allowsStore: true)),
        new("sort_ro", arity: -2, ReadOnly | MovableKeys, Categories, KeySpec.One(KeyAccess.Read),
            (txn, request) => Sort(txn, request, allowsStore: false)),
    ];

    /// <summary>
    /// <c>SORT key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA] [STORE destination]</c>.
    /// <c>SORT_RO</c> cannot store.
    /// </summary>
    private static Reply Sort(Transaction txn, Arguments request, bool allowsStore)
    {
        var options = request.ParseOptions(2, KnownOptions);
        if (options["STORE"] is not { } destination)
        {
            return Reply.Array(GetSortedValues(txn, request, options).Select(value => (Reply)value));
        }

        CommandException.ThrowIf(!allowsStore);
        ArgumentLimits.ThrowIfInvalidKey(destination.Span);

        // All values are read before the destination is replaced, because it can be one of the source keys.
        var values = GetSortedValues(txn, request, options).ToList();
        return StoredCollection.Store(txn, destination, ValueKind.List, "sortstore", collection =>
        {
            var list = new RedisList(collection);
            values.ForEach(value => list.Push(value.GetValueOrDefault(), isLeft: false));
        });
    }

    private static IEnumerable<ReadOnlyMemory<byte>> FindStoreKey(Arguments request) =>
        new RequestOptions(request, 2, KnownOptions)["STORE"] is { } destination ? [destination] : [];

    // A value is null where a GET pattern finds nothing.
    private static IEnumerable<ReadOnlyMemory<byte>?> GetSortedValues(
        Transaction txn, Arguments request, RequestOptions options)
    {
        var limitIndex = options.ArgumentIndex("LIMIT");
        var offset = limitIndex > 0 ? Math.Max(request.GetInteger(limitIndex), 0) : 0;
        var count = limitIndex > 0 ? request.GetInteger(limitIndex + 1) : -1;
        var limit = count < 0 ? long.MaxValue : count;
        var isDescending = options.ArgumentIndex("DESC") > options.ArgumentIndex("ASC");
        var byPattern = options["BY"];
        var getPatterns = options.All
            .Where(option => option.Name == "GET")
            .Select(option => request[option.ArgumentIndex])
            .ToList();

        // A BY pattern without an asterisk, conventionally "nosort", keeps the stored order. For a set that is byte
        // order, which Redis guarantees in scripts and for STORE.
        var keepsOrder = byPattern is { } pattern && !pattern.Span.Contains((byte)'*');

        // The keys that a pattern expands to are not known in advance, so the user must be able to read every key.
        var readsWeights = byPattern is not null && !keepsOrder;
        if ((readsWeights || getPatterns.Count > 0) && !IDataCaller.Require(txn).CanReadAllKeys(request, txn))
        {
            throw new CommandException(
                $"ERR {(readsWeights ? "BY" : "GET")} option of SORT denied due to insufficient ACL permissions.");
        }

        // In the stored order, only the requested page has to be read.
        var elements = CollectionElements
            .Enumerate(txn, request[1], isDescending, keepsOrder ? offset : 0, keepsOrder ? limit : long.MaxValue)
            .ToList();
        var pageCount = keepsOrder ? elements.Count : Math.Clamp(elements.Count - offset, 0, limit);
        var lookups = (pageCount * getPatterns.Count) + (readsWeights ? elements.Count : 0);
        txn.Budget.RemainingReadBytes -= lookups * ExecutionBudget.ElementOverheadBytes;
        if (txn.Budget.IsTooLarge)
        {
            return [];
        }

        txn.Budget.Steps += Math.Max(lookups, elements.Count);

        var page = keepsOrder
            ? elements
            : Order(txn, elements, byPattern, isDescending, options.Has("ALPHA"))
                .Skip(int.CreateSaturating(offset))
                .Take(int.CreateSaturating(limit));
        return getPatterns.Count == 0
            ? page.Select(element => (ReadOnlyMemory<byte>?)element)
            : page.SelectMany(element => getPatterns.Select(getPattern => LookUp(txn, getPattern, element)));
    }

    private static List<ReadOnlyMemory<byte>> Order(
        Transaction txn,
        List<ReadOnlyMemory<byte>> elements,
        ReadOnlyMemory<byte>? byPattern,
        bool isDescending,
        bool isAlpha)
    {
        var keyed = elements.ConvertAll(element => (Element: element, SortKey: GetSortKey(element)));
        var sorted = isDescending ? keyed.OrderByDescending(item => item.SortKey) : keyed.OrderBy(item => item.SortKey);
        return [.. sorted.Select(item => item.Element)];

        // ScoredMember compares by number and then by bytes, which serves both numeric and ALPHA sorting.
        ScoredMember GetSortKey(ReadOnlyMemory<byte> element)
        {
            var weight = byPattern is { } pattern ? LookUp(txn, pattern, element) : element;
            if (isAlpha)
            {
                return new ScoredMember(weight.GetValueOrDefault(), 0);
            }

            var number = 0.0;
            if (weight is { } text && !Score.TryParse(text.Span, out number))
            {
                throw new CommandException("ERR One or more scores can't be converted into double");
            }

            return new ScoredMember(element, number);
        }
    }

    // Substitutes an element into a pattern and reads the result: "weight_*" names a string key, "user_*->age" a hash
    // field, and "#" the element itself. Returns null if there is no such value.
    private static ReadOnlyMemory<byte>? LookUp(
        Transaction txn, ReadOnlyMemory<byte> pattern, ReadOnlyMemory<byte> element)
    {
        var text = pattern.Span;
        if (text.SequenceEqual("#"u8))
        {
            return element;
        }

        txn.Budget.Steps += (text.Length + element.Length) / KeyBytesPerStep;
        var asterisk = text.IndexOf((byte)'*');
        if (asterisk < 0)
        {
            return null;
        }

        var suffix = text[(asterisk + 1)..];
        var arrow = suffix.IndexOf("->"u8);
        var field = arrow < 0 ? [] : suffix[(arrow + 2)..];
        byte[] key = [.. text[..asterisk], .. element.Span, .. field.IsEmpty ? suffix : suffix[..arrow]];
        if (key.Length > Limits.MaxKeyBytes || txn.Budget.IsTooLarge)
        {
            return null;
        }

        var row = txn.Use(key);
        if (field.IsEmpty)
        {
            return txn.GetString(row);
        }

        return row.Kind is HashKind ? new RedisHash(StoredCollection.Open(txn, key, row)).Get(field) : null;
    }
}
