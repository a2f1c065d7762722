using KvStore.Node.Redis.Commands.Server;
using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Keys;

/// <summary>What tools ask about a value: how Redis would keep it, and how much room it takes.</summary>
internal static class ObjectCommands
{
    private const int RowBytes = 48; // What a row takes up beside its key and its value, more or less.

    public static DataCommand[] All { get; } =
    [
        new("object", 3, "readonly", 2, Describe) { FirstKey = 2 },
        new("memory", -2, "readonly", 2, Measure) { FirstKey = 2 },
    ];

    private static Reply Describe(Transaction keys, Arguments request)
    {
        var subcommand = request.GetString(1).ToUpperInvariant();
        CommandException.ThrowIf(
            subcommand is not ("ENCODING" or "REFCOUNT" or "IDLETIME" or "FREQ"),
            ServerCommands.UnknownSubcommand(request).Message);
        return keys.Read(request[2].Span) is not { Value: { } value, Type: var kind } ? Reply.Null
            : subcommand == "REFCOUNT" ? 1
            : subcommand == "IDLETIME" ? throw new CommandException("ERR idle time is not tracked")
            : subcommand == "FREQ" ? throw new CommandException(
                "ERR An LFU maxmemory policy is not selected, access frequency not tracked.")
            : kind != DataType.String ? EncodingOf(keys, request[2], kind)
            : Arguments.TryParseInteger(value.Span, out _) ? "int"
            : value.Length <= 44 ? "embstr" : "raw";
    }

    // By the limits that Redis has when nobody changes them.
    private static string EncodingOf(Transaction keys, ReadOnlyMemory<byte> key, DataType kind)
    {
        var collection = StoredCollection.Find(keys, key, kind)!;
        return kind switch
        {
            DataType.Hash =>
                collection.Count <= 512
                        && collection.Elements().All(field => IsShort(field.Element) && IsShort(field.Value))
                    ? "listpack" : "hashtable",
            DataType.Set =>
                collection.Count <= 512
                        && CollectionElements.Enumerate(keys, key)
                            .All(member => Arguments.TryParseInteger(member.Span, out _))
                    ? "intset" : "hashtable",
            DataType.SortedSet =>
                collection.Count <= 128 && CollectionElements.Enumerate(keys, key).All(IsShort)
                    ? "listpack"
                    : "skiplist",
            DataType.List => "quicklist",
            _ => "stream",
        };

        static bool IsShort(ReadOnlyMemory<byte> element) => element.Length <= 64;
    }

    private static Reply DescribeMemory(Arguments request) => request.GetString(1).ToUpperInvariant() switch
    {
        "DOCTOR" => Reply.Verbatim(
            "All data is on disk, and memory holds what was written and read last: there is nothing to mend here. INFO memory says how "
            + "much this node uses.\n"),
        "STATS" => Reply.Map(
            "total.allocated", Environment.WorkingSet, "dataset.bytes", GC.GetTotalMemory(forceFullCollection: false)),
        "MALLOC-STATS" => Reply.Verbatim("The memory is .NET's: GET /metrics of this node has its figures.\n"),
        "PURGE" => Reply.Ok, // That happens by itself.
        _ => throw ServerCommands.UnknownSubcommand(request),
    };

    private static Reply Measure(Transaction keys, Arguments request)
    {
        if (request.Count == 2)
        {
            return DescribeMemory(request);
        }

        CommandException.ThrowIf(!request.Is(1, "USAGE"u8), ServerCommands.UnknownSubcommand(request).Message);
        var samples = request.ParseOptions(3, "SAMPLES 1").GetInteger("SAMPLES", CommandException.Syntax, min: 0) ?? 5;
        if (keys.Read(request[2].Span) is not { Value: { } value, Type: var kind })
        {
            return Reply.Null;
        }

        // All elements are taken to be like the first ones.
        var bytes = request[2].Length + value.Length + RowBytes;
        var collection = kind == DataType.String ? null : StoredCollection.Find(keys, request[2], kind);
        var average = collection?.Elements().Take(samples == 0 ? int.MaxValue : (int)Math.Min(samples, int.MaxValue))
            .Select(row => row.Element.Length + row.Value.Length + RowBytes).DefaultIfEmpty().Average();
        return bytes + (long)((average ?? 0) * (collection?.Count ?? 0));
    }
}
