using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Keys;

/// <summary><c>SORT</c>: the elements of a list or a set, by themselves or by what other keys say of them.</summary>
internal static class SortCommands
{
    private const int LookUpsMax = 1_000_000;

    private static readonly string[] Words = ["ASC", "DESC", "ALPHA", "LIMIT 2", "BY 1", "GET 1", "STORE 1"];

    public static DataCommand[] All { get; } =
    [
        new("sort", -2, "write denyoom movablekeys", 1, (keys, request) => Sort(keys, request, mayStore: true))
        {
            FindMoreKeys =
                static request => new RequestOptions(request, 2, Words)["STORE"] is { } target ? [target] : [],
        },
        new("sort_ro", -2, "readonly movablekeys", 1, (keys, request) => Sort(keys, request, mayStore: false)),
    ];

    private static Reply Sort(Transaction keys, Arguments request, bool mayStore)
    {
        var options = request.ParseOptions(2, Words);
        CommandException.ThrowIf(options.Has("STORE") && !mayStore);
        CommandException.ThrowIfInvalidKey((options["STORE"] ?? request[1]).Span);
        var (from, count) = options.ArgumentIndex("LIMIT") is > 0 and var limit
            ? (request.GetInteger(limit), request.GetInteger(limit + 1))
            : (0, -1);
        var by = options["BY"];
        var isDescending = options.ArgumentIndex("DESC") > options.ArgumentIndex("ASC");
        var patterns = options.All.Where(option => option.Word == "GET").Select(option => request[option.At]).ToList();

        // Who wants them so names a pattern that is none.
        var isInOrder = by is { } pattern && !pattern.Span.Contains((byte)'*');
        var isLimited = AclSession.Of(keys)?.User?.CanReadAllKeys == false; // Nobody knows which keys the patterns are.
        CommandException.ThrowIf(
            isLimited && ((by is not null && !isInOrder) || patterns.Count > 0),
            $"ERR {(by is null || isInOrder ? "GET" : "BY")} option of SORT denied due to insufficient ACL permissions.");

        var elements = CollectionElements.Enumerate(keys, request[1], isReverse: isDescending).ToList();
        var lookUps = (long)elements.Count * (patterns.Count + (by is null ? 0 : 1));
        CommandException.ThrowIf(
            lookUps > LookUpsMax, $"ERR SORT looks up at most {LookUpsMax} values: sort fewer elements");
        keys.Steps += lookUps;

        var sorted = isInOrder ? elements : Order(keys, elements, by, isDescending, isText: options.Has("ALPHA"));
        var wanted = sorted.Skip((int)Math.Clamp(from, 0, int.MaxValue))
            .Take(count < 0 ? int.MaxValue : (int)Math.Min(count, int.MaxValue));
        var shown = patterns.Count == 0 ? wanted.Select(element => (ReadOnlyMemory<byte>?)element)
            : wanted.SelectMany(element => patterns.Select(pattern => LookUp(keys, pattern, element)));
        if (options["STORE"] is not { } target)
        {
            return Reply.Array(shown.Select(value => (Reply)value));
        }

        var values = shown.Select(value => value ?? default).ToList(); // The target may be among what is read.
        keys.Delete(target);
        var list = RedisList.FindOrCreate(keys, target);
        values.ForEach(value => list.Push(value, isLeft: false));
        return values.Count;
    }

    private static List<ReadOnlyMemory<byte>> Order(
        Transaction keys, List<ReadOnlyMemory<byte>> elements, ReadOnlyMemory<byte>? by, bool isDescending, bool isText)
    {
        var weighed = elements.ConvertAll(element => (Element: element, Weight: WeightOf(element)));
        var sorted = isDescending ? weighed.OrderByDescending(one => one.Weight) : weighed.OrderBy(one => one.Weight);
        return [.. sorted.Select(one => one.Element)];

        ScoredMember WeightOf(ReadOnlyMemory<byte> element)
        {
            var weight = by is { } pattern ? LookUp(keys, pattern, element) : element;
            return isText ? new ScoredMember(weight ?? default, 0)
                : weight is not { } text ? new ScoredMember(element, 0)
                : Score.TryParse(text.Span, out var number) ? new ScoredMember(element, number)
                : throw new CommandException("ERR One or more scores can't be converted into double");
        }
    }

    // By a pattern such as weight_* for a key, or user_*->age for a field of a hash; # is the element itself.
    private static ReadOnlyMemory<byte>? LookUp(
        Transaction keys, ReadOnlyMemory<byte> pattern, ReadOnlyMemory<byte> element)
    {
        var text = pattern.Span;
        var star = text.IndexOf((byte)'*');
        if (star < 0)
        {
            return text.SequenceEqual("#"u8) ? element : (ReadOnlyMemory<byte>?)null;
        }

        var arrow = text[star..].IndexOf("->"u8);
        var hasField = arrow > 0 && star + arrow + 2 < text.Length;
        byte[] key = [.. text[..star], .. element.Span, .. text[(star + 1)..(hasField ? star + arrow : text.Length)]];
        return !Limits.IsValidKey(key) ? null
            : keys.Read(key) is not { Value: { } value, Type: var kind } ? null
            : kind == DataType.Hash && hasField
                ? StoredCollection.Find(keys, key, kind)!.Get(text[(star + arrow + 2)..])
            : kind == DataType.String && !hasField ? value
            : (ReadOnlyMemory<byte>?)null;
    }
}
