using KvStore.Node.Redis.Commands.Strings;
using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Keys;

/// <summary>The commands that go through all keys.</summary>
internal static class KeyspaceCommands
{
    private const int ListedMax = 100_000;
    private const int FlushedMax = 4_000;

    public static Command[] All { get; } =
    [
        new KeyspaceCommand("dbsize", 1, static (keys, _) => keys.ScanKeys().LongCount(), "readonly fast"),
        new KeyspaceCommand("randomkey", 1, static (keys, _) =>
            keys.ScanKeys().Select(row => (ReadOnlyMemory<byte>?)row.Key).MaxBy(_ => Random.Shared.Next())),
        new KeyspaceCommand("keys", 2, List),
        new KeyspaceCommand("scan", -2, Scan),
        new AsyncCommand("flushall", -1, "write", FlushAsync),
        new AsyncCommand("flushdb", -1, "write", FlushAsync),
    ];

    private static Reply List(Transaction keys, Arguments request)
    {
        var found = KeysLike(keys, request[1])
            .Where(row => Glob.IsMatch(request[1].Span, row.Key.Span))
            .Take(ListedMax + 1)
            .Select(row => (Reply)row.Key).ToArray();
        return found.Length <= ListedMax ? found : Reply.Error($"ERR KEYS lists at most {ListedMax} keys: use SCAN");
    }

    private static Reply Scan(Transaction keys, Arguments request)
    {
        var scan = ScanRequest.Parse(request, cursorAt: 1);
        var from = ScanCursor.Find(scan.Cursor, keys.ScanKeys().Select(row => row.Key));
        return scan.Page(
            KeysLike(keys, scan.Pattern, from).Select(row => (row.Key, row.Type)),
            (key, kind) => scan.Type is null || scan.Type == StringCommands.NameOf(kind) ? [key] : []);
    }

    private static async Task<Reply> FlushAsync(RedisConnection connection, Arguments request)
    {
        CommandException.ThrowIf(
            !connection.Listener.Options.AllowFlush,
            "ERR FLUSHALL deletes every key on every node, and is off: ALLOW_FLUSH=true in the settings of the leader turns it on");
        CommandException.ThrowIf(
            request.Count > 2 || (request.Count == 2 && !request.Is(1, "ASYNC"u8) && !request.Is(1, "SYNC"u8)));
        // In several steps, since each holds up the loop. What is written behind the place where it is, goes too.
        ReadOnlyMemory<byte> last = default;
        List<ReadOnlyMemory<byte>> deleted;
        Reply reply;
        do
        {
            deleted = [];
            var deletion =
                new SubmittedCommand(connection, "flushall", isWrite: true, key: default, DeleteSome, request: default);
            await deletion.SubmitAsync();
            reply = await deletion.GetReplyAsync();
            last = deleted.LastOrDefault();
        }
        while (deleted.Count == FlushedMax && reply.Kind != ReplyKind.Error);

        return reply;

        Reply DeleteSome(Transaction keys, Arguments request)
        {
            deleted = [.. keys.ScanKeys(last).Take(FlushedMax).Select(row => row.Key)];
            deleted.ForEach(key => keys.Delete(key));
            return Reply.Ok;
        }
    }

    // No more of them than the pattern needs.
    private static IEnumerable<StateRow> KeysLike(
        Transaction keys, ReadOnlyMemory<byte> pattern, ReadOnlyMemory<byte> from = default)
    {
        var prefix = Glob.GetLiteralPrefix(pattern);
        return keys.ScanKeys(from.Span.SequenceCompareTo(prefix.Span) > 0 ? from : prefix)
            .TakeWhile(row => row.Key.Span.StartsWith(prefix.Span));
    }
}

/// <summary>A command that reads many keys, and names none. It sees what the client has written before.</summary>
internal sealed record KeyspaceCommand(string Name, int Arity, DataHandler Run, string Flags = "readonly")
    : DataCommand(Name, Arity, Flags, LastKey: 0, Run)
{
    public override ValueTask ExecuteAsync(RedisConnection connection, Arguments request) =>
        connection.AnswerAsync((connection, request) => connection.ReadConsistentAsync(Run, request), request);
}
