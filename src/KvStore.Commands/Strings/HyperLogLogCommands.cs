using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The cardinality estimation commands. As in Redis, a HyperLogLog is stored as a string value.</summary>
internal static class HyperLogLogCommands
{
    // Each element goes through the whole of a sparse value, so more of them are cheaper to add to the decoded one.
    private const int MaxSparseAdds = 4;
    private const int MaxSparseAddBytes = 1 << 10;
    private const int SparseBytesPerStep = 256;

    // The fixed and the proportional cost of merging one HyperLogLog; see ExecutionBudget.Steps.
    private const int StepsPerMerge = 4;
    private const int BytesPerStep = 512;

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
        if (!AddElements(txn, request))
        {
            return 0;
        }

        txn.Notify(KeyspaceEventFlags.String, "pfadd", request[1]);
        return 1;
    }

    // Returns whether the key was created or a register has changed.
    private static bool AddElements(Transaction txn, Arguments request)
    {
        var stored = StoredString.Open(txn, request[1]);
        var isChanged = !stored.Exists;
        if (stored.HyperLogLogSummary is { HasOldHash: false } summary)
        {
            for (var i = 2; i < request.Count; i++)
            {
                isChanged |= HyperLogLog.AddInPlace(stored, summary, request[i].Span);
            }

            stored.Save(summary);
            return isChanged;
        }

        if (TryAddToSparse(txn, stored, request) is { } hasChanged)
        {
            return hasChanged;
        }

        var sketch = new HyperLogLog();
        Merge(txn, stored, sketch);
        for (var i = 2; i < request.Count; i++)
        {
            isChanged |= sketch.Add(request[i].Span);
        }

        if (isChanged)
        {
            sketch.Save(txn, request[1], stored.ExpiresAtMs);
        }

        return isChanged;
    }

    // Returns what AddElements does, or null if the value has to be decoded.
    private static bool? TryAddToSparse(Transaction txn, StoredString stored, Arguments request)
    {
        if (request.Count is 2 or > 2 + MaxSparseAdds || stored.Length > MaxSparseAddBytes)
        {
            return null;
        }

        var original = stored.Exists ? stored.Read(0, stored.Length) : HyperLogLog.Empty;
        var value = original;
        for (var i = 2; i < request.Count; i++)
        {
            txn.Budget.Steps += value.Length / SparseBytesPerStep;
            if (!HyperLogLog.TryAddToSparse(ref value, request[i].Span))
            {
                return null;
            }
        }

        var isChanged = !stored.Exists || !value.Equals(original);
        if (isChanged)
        {
            txn.Put(request[1], value, stored.ExpiresAtMs);
        }

        return isChanged;
    }

    /// <summary><c>PFCOUNT key [key ...]</c></summary>
    private static Reply PfCount(Transaction txn, Arguments request)
    {
        var first = StoredString.Open(txn, request[1]);
        return request.Count == 2 && first.HyperLogLogSummary is { } summary
            ? summary.Estimate()
            : ReadUnion(txn, first, request).Estimate();
    }

    /// <summary><c>PFMERGE destination [source ...]</c></summary>
    private static Reply PfMerge(Transaction txn, Arguments request)
    {
        var destination = StoredString.Open(txn, request[1]);
        ReadUnion(txn, destination, request).Save(txn, request[1], destination.ExpiresAtMs);
        txn.Notify(KeyspaceEventFlags.String, "pfadd", request[1]);
        return Reply.Ok;
    }

    // Merges all keys of a request, of which the caller has opened the first.
    private static HyperLogLog ReadUnion(Transaction txn, StoredString first, Arguments request)
    {
        var union = new HyperLogLog();
        Merge(txn, first, union);
        for (var i = 2; i < request.Count; i++)
        {
            Merge(txn, StoredString.Open(txn, request[i]), union);
        }

        return union;
    }

    private static void Merge(Transaction txn, StoredString source, HyperLogLog union)
    {
        txn.Budget.Steps += StepsPerMerge + (source.Length / BytesPerStep);
        CommandException.ThrowIf(
            source.Exists && !union.TryMerge(source.Read(0, source.Length).Span),
            "WRONGTYPE Key is not a valid HyperLogLog string value.");
    }
}
