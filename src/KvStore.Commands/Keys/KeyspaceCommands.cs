using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that count or list the keys of a database. None of them reads a value.</summary>
internal static class KeyspaceCommands
{
    private const StringComparison IgnoringCase = StringComparison.OrdinalIgnoreCase;
    private const AclCategories DangerousKeyspace = AclCategories.Keyspace | AclCategories.Dangerous;

    public static DataCommand[] All { get; } =
    [
        new KeyspaceCommand("dbsize", arity: 1, ReadOnly | Fast, AclCategories.Keyspace, DbSize),
        new KeyspaceCommand("randomkey", arity: 1, ReadOnly, AclCategories.Keyspace, RandomKey),
        new KeyspaceCommand("keys", arity: 2, ReadOnly, DangerousKeyspace, Keys),
        new KeyspaceCommand("scan", arity: -2, ReadOnly, AclCategories.Keyspace, Scan),
    ];

    /// <summary><c>DBSIZE</c></summary>
    private static Reply DbSize(Transaction txn, Arguments request) => txn.Keyspace.CountOwnKeys();

    /// <summary><c>RANDOMKEY</c></summary>
    private static Reply RandomKey(Transaction txn, Arguments request) =>
        KeyspaceSampler.Sample(txn.Keyspace, Random.Shared);

    /// <summary><c>KEYS pattern</c></summary>
    private static Reply Keys(Transaction txn, Arguments request)
    {
        var pattern = request[1];
        var budget = new MatchBudget(txn);
        var keys = new BulkArrayBuilder();
        var range = GetCandidateRange(txn, pattern);
        foreach (var key in txn.Keyspace.Search(range, key => Glob.IsMatch(pattern.Span, key, budget)))
        {
            keys.Add(Keep(txn, key));
        }

        return keys.Build();
    }

    /// <summary><c>SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]</c></summary>
    private static Reply Scan(Transaction txn, Arguments request)
    {
        var scan = ScanRequest.Parse(txn, request, cursorIndex: 1);
        var keyspace = txn.Keyspace;
        return scan.ReadPage(txn, keyspace.Rows, GetCandidateRange(txn, scan.Pattern), keyspace.RowCount, Format);

        Reply[] Format(Row row)
        {
            var key = StoredKey.Decode(row.Key);
            var isListed = scan.Matches(key.Span)
                && keyspace.Resolve(row) is { Type: { } type }
                && (scan.TypeName is null || ValueKind.Of(type).Name.Equals(scan.TypeName, IgnoringCase));
            return isListed ? [Keep(txn, key)] : [];
        }
    }

    // A slice would keep the keys that do not match in memory too.
    private static byte[] Keep(Transaction txn, ReadOnlyMemory<byte> key)
    {
        txn.Budget.RemainingReadBytes -= ExecutionBudget.ElementOverheadBytes + key.Length;
        return key.ToArray();
    }

    // Only the keys that start with a pattern's literal prefix can match it.
    private static KeyRange GetCandidateRange(Transaction txn, ReadOnlyMemory<byte> pattern) =>
        txn.Keyspace.GetRange(Glob.GetLiteralPrefix(pattern));
}
