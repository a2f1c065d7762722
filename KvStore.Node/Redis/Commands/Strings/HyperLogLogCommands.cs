using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;
using static KvStore.Node.Redis.Metadata.CommandFlags;

namespace KvStore.Node.Redis.Commands.Strings;

/// <summary>The cardinality estimation commands. As in Redis, a HyperLogLog is stored as a string value.</summary>
internal static class HyperLogLogCommands
{
    // Merging one HyperLogLog takes about as long as reading this many rows; see Transaction.Steps.
    private const int StepsPerMerge = 4;

    public static DataCommand[] All { get; } =
    [
        new("pfadd", arity: -2, Write | DenyOom | Fast, AclCategories.HyperLogLog, KeySpec.One(KeyAccess.Write), PfAdd),
        new("pfcount", arity: -2, ReadOnly, AclCategories.HyperLogLog, KeySpec.Range(1, -1, KeyAccess.Read), PfCount),
        new("pfmerge", arity: -2, Write | DenyOom, AclCategories.HyperLogLog,
            KeySpec.Range(1, -1, KeyAccess.ReadWrite, KeyAccess.Read), PfMerge),
    ];

    /// <summary><c>PFADD key [element ...]</c></summary>
    private static Reply PfAdd(Transaction txn, Arguments request)
    {
        var old = txn.Read(request[1].Span, DataType.String);
        var sketch = ReadUnion(txn, [request[1]]);
        var changedRegisters = request.Rest.Skip(1).Count(element => sketch.Add(element.Span));
        if (changedRegisters == 0 && old.Value is not null)
        {
            return 0;
        }

        txn.Put(request[1], sketch.ToBytes(), old.ExpiresAtMs);
        return 1;
    }

    /// <summary><c>PFCOUNT key [key ...]</c></summary>
    private static Reply PfCount(Transaction txn, Arguments request) => ReadUnion(txn, request.Rest).Estimate();

    /// <summary><c>PFMERGE destination [source ...]</c></summary>
    private static Reply PfMerge(Transaction txn, Arguments request)
    {
        var union = ReadUnion(txn, request.Rest);
        txn.Put(request[1], union.ToBytes(), txn.Read(request[1].Span, DataType.String).ExpiresAtMs);
        return Reply.Ok;
    }

    private static HyperLogLog ReadUnion(Transaction txn, IEnumerable<ReadOnlyMemory<byte>> keys)
    {
        var union = new HyperLogLog(useLegacyFormat: txn.Format < 1);
        foreach (var key in keys)
        {
            if (txn.Read(key.Span, DataType.String).Value is { } stored && !union.TryMerge(stored.Span))
            {
                throw new CommandException("WRONGTYPE Key is not a valid HyperLogLog string value.");
            }

            txn.Steps += StepsPerMerge;
        }

        return union;
    }
}
