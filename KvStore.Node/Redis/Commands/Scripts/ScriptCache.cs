using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Storage.ScriptRow;

namespace KvStore.Node.Redis;

/// <summary>
/// The scripts that <c>EVALSHA</c> can run. They are rows of the state machine, so they are replicated and survive a
/// failover. A command that cannot write uses the node's <see cref="LocalScriptCache"/> instead.
/// </summary>
/// <remarks>
/// As in Redis, a script from <c>SCRIPT LOAD</c> stays until <c>SCRIPT FLUSH</c>, and those from <c>EVAL</c> make room
/// for each other, least recently used first. A use is not logged, so only the leader's own uses count.
/// </remarks>
internal static class ScriptCache
{
    // One SCRIPT FLUSH must be able to delete all loaded scripts.
    private const int MinLoadedBytes = 512;
    private const int MaxLoadedBytes = 512 << 20;

    // These names are part of the disk format. A row under EvictableTag holds a script's charge, and when it came.
    private static readonly byte[] EvictableBytesKey = [1];
    private static readonly byte[] LoadedBytesKey = [2];

    // The cluster time of each script's last use in this process, by the first digits of its SHA-1.
    private static readonly long[] LastUseMs = new long[1 << 16];

    /// <summary>Returns the source of a script, or null if it is not cached.</summary>
    /// <param name="sha1">The hexadecimal SHA-1 of the source, in either case.</param>
    public static ReadOnlyMemory<byte>? Find(Transaction txn, ReadOnlyMemory<byte> sha1)
    {
        Span<byte> rowKey = stackalloc byte[Sha1HexLength];
        var isValid = sha1.Length == Sha1HexLength && Ascii.ToLower(sha1.Span, rowKey, out _) == OperationStatus.Done;
        if (!isValid)
        {
            return null;
        }

        return FindRow(txn, rowKey)?.Value
            ?? (txn.Caller as IRedisCaller)?.LocalScripts.Find(Encoding.ASCII.GetString(rowKey));
    }

    /// <summary>Caches a script.</summary>
    /// <param name="isReadOnly">Whether the command is one that never writes.</param>
    /// <param name="isEvictable">False for <c>SCRIPT LOAD</c>.</param>
    public static void Add(Transaction txn, string sha1, ReadOnlyMemory<byte> source, bool isReadOnly, bool isEvictable)
    {
        Span<byte> rowKey = stackalloc byte[Sha1HexLength];
        Encoding.ASCII.GetBytes(sha1, rowKey);
        if (txn.Caller is IRedisCaller caller && (isReadOnly || caller.ReadOnlyError is not null))
        {
            // A user who may only read must not be able to fill the log.
            var client = caller as RedisConnection;
            var unshared = isReadOnly && client?.Session.User?.IsRestricted != false ? null : client?.UnsharedScripts;
            if (unshared is null || !isEvictable || (FindRow(txn, rowKey) is null && !txn.HasCacheMiss))
            {
                caller.LocalScripts.Add(sha1, source, isEvictable);
                unshared?.Add(sha1, source, isEvictable);
            }

            return;
        }

        var isCached = FindRow(txn, rowKey) is not null;
        if (isCached && isEvictable)
        {
            return;
        }

        var rows = OpenRows(txn);
        var chargedBytes = Math.Max(source.Length, LocalScriptCache.MinChargedBytes);
        byte[] markerKey = [EvictableTag, .. rowKey];
        if (isEvictable)
        {
            if (AddToCounter(rows, EvictableBytesKey, chargedBytes) > LocalScriptCache.MaxTotalBytes)
            {
                Evict(rows);
            }

            rows.Put(markerKey, Encoding.ASCII.GetBytes($"{chargedBytes} {txn.StartTimeMs}"));
        }
        else if (!isCached || rows.Find(markerKey) is not null)
        {
            if (isCached)
            {
                rows.Delete(markerKey);
                AddToCounter(rows, EvictableBytesKey, -chargedBytes);
            }

            var loadedBytes = AddToCounter(rows, LoadedBytesKey, Math.Max(source.Length, MinLoadedBytes));
            CommandException.ThrowIfOverLimit(
                "ERR the loaded scripts are too large, so call SCRIPT FLUSH", loadedBytes, MaxLoadedBytes);

            // The first scripts are exempt from the quota, because a client may need them to delete data.
            txn.Growth.HasAddedCode |= loadedBytes > LocalScriptCache.MaxTotalBytes;
            txn.Growth.HasAddedData |= txn.Growth.HasAddedCode;
        }

        // The target of a move learns from the row that the script is no longer evictable.
        if (!isCached || txn.Catalog.Slots?.Move is { IsExport: true })
        {
            rows.Put(rowKey.ToArray(), source);
        }
    }

    /// <summary>Makes a node log the <see cref="UnsharedScripts"/> of all nodes whenever it leads.</summary>
    public static void AcceptShared(Replica replica) => replica.ReadIndexServer.LogScripts = (scripts, complete) =>
    {
        var write = new PendingCommand(key: default, arrivedAt: 0) { Execute = AddAll };
        write.Completion.GetAwaiter().UnsafeOnCompleted(() => replica.Post(
            _ => complete(write.Result is WriteResult.Success or WriteResult.Unchanged)));
        replica.Writes.Queue.Submit(write);

        void AddAll(Transaction txn)
        {
            foreach (var script in scripts)
            {
                Import(txn, script.Sha1, script.Source, script.IsEvictable);
            }
        }
    };

    /// <summary>Caches a script of another shard, whose clients are about to come here.</summary>
    public static void Import(Transaction txn, MovedScript script) =>
        Import(txn, script.Sha1, script.Source.Memory, script.IsEvictable);

    // A loaded script that does not fit becomes evictable, because no client is there to get the error.
    private static void Import(Transaction txn, string sha1, ReadOnlyMemory<byte> source, bool isEvictable)
    {
        var loadedBytes = ReadCounter(OpenRows(txn), LoadedBytesKey) + Math.Max(source.Length, MinLoadedBytes);
        Add(txn, sha1, source, isReadOnly: false, isEvictable || loadedBytes > MaxLoadedBytes);
    }

    public static void Clear(Transaction txn)
    {
        (txn.Caller as IRedisCaller)?.LocalScripts.Clear();
        var rows = OpenRows(txn);
        foreach (var (key, _, _) in rows.ScanUncharged(KeyRange.All))
        {
            rows.Delete(key.ToArray()); // A slice would keep the source in memory.
        }
    }

    // A removal conflicts with every running script, so a quarter of the cache goes at once.
    private static void Evict(OrderedRows rows)
    {
        var candidates =
            from row in rows.Scan(KeyRange.WithPrefix((byte[])[EvictableTag]))
            let fields = Array.ConvertAll(Encoding.ASCII.GetString(row.Value.Span).Split(' '), ParseField)
            orderby Math.Max(fields[1], GetLastUse(row.Key.Span[1..]))
            select (row.Key, ChargedBytes: fields[0]);
        var excessBytes = ReadCounter(rows, EvictableBytesKey) - (LocalScriptCache.MaxTotalBytes / 4 * 3);
        var freedBytes = 0L;
        foreach (var (key, chargedBytes) in candidates.ToList().TakeWhile(_ => freedBytes < excessBytes))
        {
            rows.Delete(key);
            rows.Delete(key[1..]);
            freedBytes += chargedBytes;
        }

        AddToCounter(rows, EvictableBytesKey, -freedBytes);

        static long ParseField(string text) => long.Parse(text, CultureInfo.InvariantCulture);
    }

    private static long ReadCounter(OrderedRows rows, byte[] key) =>
        rows.Find(key) is { } row ? Arguments.ParseInteger(row.Value.Span) : 0;

    private static long AddToCounter(OrderedRows rows, byte[] key, long bytes)
    {
        var total = bytes + ReadCounter(rows, key);
        rows.Put(key, Encoding.ASCII.GetBytes($"{total}"));
        return total;
    }

    private static ref long GetLastUse(ReadOnlySpan<byte> sha1) =>
        ref LastUseMs[ushort.TryParse(sha1[..4], NumberStyles.HexNumber, provider: null, out var slot) ? slot : 0];

    // A cached script never changes, so a command that finds its script does not conflict with the caching of others.
    // Its source does not count toward the read limit, because a transaction may call it many thousand times.
    private static Row? FindRow(Transaction txn, ReadOnlySpan<byte> rowKey)
    {
        var remainingReadBytes = txn.Budget.RemainingReadBytes;
        var row = txn.OpenReservedRows(ElementRow.ScriptsId, ignoresAdditions: true).Find(rowKey)
            ?? OpenRows(txn).Find(rowKey);
        txn.Budget.RemainingReadBytes = remainingReadBytes;
        if (row is not null)
        {
            GetLastUse(rowKey) = txn.StartTimeMs;
        }

        return row;
    }

    private static OrderedRows OpenRows(Transaction txn) => txn.OpenReservedRows(ElementRow.ScriptsId);
}
