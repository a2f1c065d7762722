using KvStore.Commands;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// Translates a <see cref="KeySpec"/> into the key specifications of <c>COMMAND INFO</c>, with which a client finds the
/// keys of a request. See https://redis.io/docs/latest/develop/reference/key-specs/.
/// </summary>
internal static class KeySpecifications
{
    private static readonly Reply Unknown = Search("unknown");

    /// <summary>Returns the positions of the first and the last key and their distance; all 0 if they vary.</summary>
    public static (int First, int Last, int Step) GetPositions(string name, KeySpec keys) => name switch
    {
        // Shard channels are no keys, but cluster clients route by them.
        "spublish" => (1, 1, 1),
        "ssubscribe" or "sunsubscribe" => (1, -1, 1),
        _ => keys is { HasFixedKeys: true, IsCounted: false } ? (keys.First, keys.Last, keys.Step) : default,
    };

    /// <summary>Returns the specifications of a command or a subcommand, in the order of its keys.</summary>
    public static IEnumerable<Reply> Describe(string name, KeySpec keys) =>
        DescribePositional(name, keys).Concat(DescribeOthers(name, keys));

    private static IEnumerable<Reply> DescribePositional(string name, KeySpec keys)
    {
        if (!keys.HasFixedKeys)
        {
            yield break;
        }

        // If the options decide the access, the specification has to cover all of them.
        var accesses = keys.Accesses.DefaultIfEmpty(KeyAccess.ReadWrite).ToList();
        foreach (var (offset, access) in accesses.Index())
        {
            var flags = KeyFlags.ForCommand(name, access);
            var first = keys.First + offset;
            var last = offset == accesses.Count - 1 ? keys.Last : first;
            yield return keys.IsCounted
                ? Create(flags, AtIndex(first - 1), Counted(keys.Step))
                : Create(flags, AtIndex(first), Range(last < 0 ? last : last - first, keys.Step));
        }
    }

    // A KeyFinder is code, so its keys have to be described here.
    private static Reply[] DescribeOthers(string name, KeySpec keys)
    {
        var flags = KeyFlags.ForCommand(name, keys.FinderAccess);
        return name switch
        {
            _ when keys.FinderCountIndex is { } index => [Create(flags, AtIndex(index), Counted(step: 1))],
            "xread" => [Streams(startFrom: 1)],
            "xreadgroup" => [Streams(startFrom: 4)],
            "georadius" => Destinations(startFrom: 6),
            "georadiusbymember" => Destinations(startFrom: 5),
            "sort" => [SortPatterns(), Create(flags, Unknown, Unknown)],
            "sort_ro" => [SortPatterns()],
            "spublish" => [Create(KeyFlags.NotKey, AtIndex(1), Range(lastKey: 0))],
            "ssubscribe" or "sunsubscribe" => [Create(KeyFlags.NotKey, AtIndex(1), Range(lastKey: -1))],
            _ => keys.HasFinder ? [Create(flags, Unknown, Unknown)] : [],
        };

        // The keys are the first half of the remaining arguments.
        Reply Streams(int startFrom) => Create(flags, AfterKeyword("STREAMS", startFrom), Range(lastKey: -1, limit: 2));

        Reply[] Destinations(int startFrom) =>
        [
            Create(flags, AfterKeyword("STORE", startFrom), Range(lastKey: 0)),
            Create(flags, AfterKeyword("STOREDIST", startFrom), Range(lastKey: 0)),
        ];

        Reply SortPatterns() => Create(KeyFlags.ForCommand(name, KeyAccess.Read), Unknown, Unknown);
    }

    private static Reply Create(Reply flags, Reply beginSearch, Reply findKeys) =>
        Reply.Map("flags", flags, "begin_search", beginSearch, "find_keys", findKeys);

    private static Reply AtIndex(int index) => Search("index", "index", index);

    private static Reply AfterKeyword(string keyword, int startFrom) =>
        Search("keyword", "keyword", keyword, "startfrom", startFrom);

    // The last key is relative to the first or, if it is negative, to the end of the request.
    private static Reply Range(int lastKey, int step = 1, int limit = 0) =>
        Search("range", "lastkey", lastKey, "keystep", step, "limit", limit);

    private static Reply Counted(int step) => Search("keynum", "keynumidx", 0, "firstkey", 1, "keystep", step);

    private static Reply Search(string type, params Reply[] spec) => Reply.Map("type", type, "spec", Reply.Map(spec));
}
