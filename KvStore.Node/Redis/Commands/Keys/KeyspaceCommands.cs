using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using static KvStore.Node.Redis.Metadata.CommandFlags;

namespace KvStore.Node.Redis.Commands.Keys;

/// <summary>The commands that count, list or delete all keys.</summary>
internal static class KeyspaceCommands
{
    private const AclCategories DangerousKeyspace = AclCategories.Keyspace | AclCategories.Dangerous;
    private const int MaxListedKeys = 100_000;
    private const int FlushBatchSize = 4_000;

    public static ExecutableCommand[] All { get; } =
    [
        new KeyspaceCommand("dbsize", arity: 1, ReadOnly | Fast, AclCategories.Keyspace, DbSize),
        new KeyspaceCommand("randomkey", arity: 1, ReadOnly, AclCategories.Keyspace, RandomKey),
        new KeyspaceCommand("keys", arity: 2, ReadOnly, DangerousKeyspace, Keys),
        new KeyspaceCommand("scan", arity: -2, ReadOnly, AclCategories.Keyspace, Scan),
        new AsyncCommand("flushall", arity: -1, Write, DangerousKeyspace, KeySpec.None, FlushAllAsync),
        new AsyncCommand("flushdb", arity: -1, Write, DangerousKeyspace, KeySpec.None, FlushAllAsync),
    ];

    /// <summary><c>DBSIZE</c>. Unlike in Redis, it is O(n).</summary>
    private static Reply DbSize(Transaction txn, Arguments request) => txn.ScanKeys().LongCount();

    /// <summary><c>RANDOMKEY</c>. Unlike in Redis, it is O(n).</summary>
    private static Reply RandomKey(Transaction txn, Arguments request) =>
        txn.ScanKeys().Select(row => (ReadOnlyMemory<byte>?)row.Key).MaxBy(_ => Random.Shared.Next());

    /// <summary><c>KEYS pattern</c></summary>
    private static Reply Keys(Transaction txn, Arguments request)
    {
        var pattern = request[1];
        var keys = ScanCandidates(txn, pattern)
            .Where(row => Glob.IsMatch(pattern.Span, row.Key.Span))
            .Take(MaxListedKeys + 1)
            .Select(row => (Reply)row.Key)
            .ToArray();
        return keys.Length <= MaxListedKeys
            ? keys
            : Reply.Error($"ERR KEYS returns at most {MaxListedKeys} keys: use SCAN");
    }

    /// <summary><c>SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]</c></summary>
    private static Reply Scan(Transaction txn, Arguments request)
    {
        var scan = ScanRequest.Parse(request, cursorIndex: 1);
        var startKey = ScanCursor.Resolve(scan.Cursor, txn.ScanKeys().Select(row => row.Key));
        return scan.CreatePage(
            ScanCandidates(txn, scan.Pattern, startKey).Select(row => (row.Key, row.Type)),
            (key, type) => scan.TypeName is null || scan.TypeName == KeyCommands.GetTypeName(type) ? [key] : []);
    }

    /// <summary><c>FLUSHALL [ASYNC | SYNC]</c>, and its alias <c>FLUSHDB</c>.</summary>
    /// <remarks>
    /// Keys are deleted in key order and in batches, so that no single write stalls the replication loop. The flush is
    /// therefore not atomic: it also deletes keys that other clients write ahead of its current position.
    /// </remarks>
    private static async Task<Reply> FlushAllAsync(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(
            !connection.Listener.Options.AllowFlush,
            "ERR FLUSHALL and FLUSHDB are disabled because they delete every key on every node: "
            + "set ALLOW_FLUSH=true on the leader to enable them");
        CommandException.ThrowIf(
            request.Count > 2 || (request.Count == 2 && !request.Is(1, "ASYNC"u8) && !request.Is(1, "SYNC"u8)));

        ReadOnlyMemory<byte> startKey = default;
        List<ReadOnlyMemory<byte>> batch;
        Reply reply;
        do
        {
            batch = [];
            var deletion = new SubmittedCommand(
                connection, "flushall", isWrite: true, key: default, DeleteBatch, request: default);
            await deletion.SubmitAsync();
            reply = await deletion.GetReplyAsync();
            startKey = batch.LastOrDefault();
        }
        while (batch.Count == FlushBatchSize && reply.Kind != ReplyKind.Error);

        return reply;

        Reply DeleteBatch(Transaction txn, Arguments request)
        {
            batch = [.. txn.ScanKeys(startKey).Take(FlushBatchSize).Select(row => row.Key)];
            foreach (var key in batch)
            {
                txn.Delete(key);
            }

            return Reply.Ok;
        }
    }

    // Scans only the keys that start with the pattern's literal prefix. The caller still has to match the pattern.
    private static IEnumerable<StateRow> ScanCandidates(
        Transaction txn, ReadOnlyMemory<byte> pattern, ReadOnlyMemory<byte> startKey = default)
    {
        var prefix = Glob.GetLiteralPrefix(pattern);
        var start = startKey.Span.SequenceCompareTo(prefix.Span) > 0 ? startKey : prefix;
        return txn.ScanKeys(start).TakeWhile(row => row.Key.Span.StartsWith(prefix.Span));
    }
}
