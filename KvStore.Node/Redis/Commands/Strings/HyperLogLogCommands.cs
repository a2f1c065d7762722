using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Strings;

/// <summary>
/// The commands that estimate how many different elements there were. What they need for it is a string.
/// </summary>
internal static class HyperLogLogCommands
{
    private const int StepsOfOne = 4; // It takes about as long to add one to another as to read so many rows.

    public static DataCommand[] All { get; } =
    [
        new("pfadd", -2, StringCommands.Writes, 1, Add),
        new("pfcount", -2, "readonly", -1, (keys, request) => Read(keys, request.Rest).Estimate()),
        new("pfmerge", -2, "write denyoom", -1, Merge),
    ];

    private static Reply Add(Transaction keys, Arguments request)
    {
        var old = StringCommands.Text(keys, request);
        var all = Read(keys, [request[1]]);
        var changes = request.Rest.Skip(1).Count(element => all.Add(element.Span));
        if (changes == 0 && old.Value is not null)
        {
            return 0;
        }

        keys.Put(request[1], all.ToBytes(), old.ExpiresAtMs);
        return 1;
    }

    private static Reply Merge(Transaction keys, Arguments request)
    {
        keys.Put(request[1], Read(keys, request.Rest).ToBytes(), StringCommands.Text(keys, request).ExpiresAtMs);
        return Reply.Ok;
    }

    private static HyperLogLog Read(Transaction keys, IEnumerable<ReadOnlyMemory<byte>> names)
    {
        var all = new HyperLogLog(useLegacyFormat: keys.Format < 1);
        foreach (var name in names)
        {
            CommandException.ThrowIf(
                keys.Read(name.Span, DataType.String).Value is { } value && !all.TryMerge(value.Span),
                "WRONGTYPE Key is not a valid HyperLogLog string value.");
            keys.Steps += StepsOfOne;
        }

        return all;
    }
}
