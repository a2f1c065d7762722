using KvStore.Rdb;
using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>Reads the keys of a running server with <c>SCAN</c> and <c>DUMP</c>.</summary>
internal static class KeyReader
{
    /// <summary>How many commands <see cref="CreateReads"/> returns for each key.</summary>
    public const int CommandsPerKey = 3;

    private const int ScanCount = 500;
    private const long NoSuchKey = -2; // A reply of PTTL and PEXPIRETIME.

    private static readonly byte[][] ReadCommands = [[.. "DUMP"u8], [.. "PTTL"u8], [.. "PEXPIRETIME"u8]];

    /// <summary>Lazily reads all keys of some databases. As with any <c>SCAN</c>, a key may come twice.</summary>
    public static IEnumerable<RdbKey> ReadAll(RedisEndpoint server, IEnumerable<int> databases)
    {
        using var client = new RespClient(server);
        foreach (var database in databases)
        {
            client.Select(database);
            foreach (var key in ScanNames(client).SelectMany(names => Read(client, names)).OfType<RdbKey>())
            {
                yield return key;
            }
        }
    }

    /// <summary>Returns the key count of each database that has keys.</summary>
    public static SortedDictionary<int, long> ReadDatabaseSizes(RespClient client) =>
        ParseDatabaseSizes(client.ExecuteOrThrow("INFO", "keyspace"));

    /// <summary>Returns the key count of each database in a reply to <c>INFO keyspace</c>.</summary>
    public static SortedDictionary<int, long> ParseDatabaseSizes(Reply keyspace)
    {
        var sizes = new SortedDictionary<int, long>();
        foreach (var line in keyspace.ToText().Split("\r\n"))
        {
            // A line looks like "db0:keys=17,expires=0".
            if (line.Split(["db", ":keys=", ","], StringSplitOptions.None) is ["", var database, var keys, _, ..]
                && keys != "0")
            {
                var number = int.Parse(database, CultureInfo.InvariantCulture);
                sizes[number] = long.Parse(keys, CultureInfo.InvariantCulture);
            }
        }

        return sizes;
    }

    /// <summary>
    /// Returns a text that changes with every write, but also when Redis saves its data or KvStore fails over.
    /// Null if the server reports nothing of the kind.
    /// </summary>
    public static string? ReadChangeMark(RespClient client)
    {
        if (FindInfoField(client, "server", "server_name") == "kvstore")
        {
            // The log also grows by itself, as after a flush. But only a leader counts writes, and not a move's keys.
            var countsAllWrites = FindInfoField(client, "replication", "role") == "master"
                && FindInfoField(client, "cluster", "cluster_enabled") == "0";
            var counts = Array.ConvertAll(
                ["total_client_writes", "total_completed_writes", "leader_term"],
                field => FindInfoField(client, "stats", field));
            return countsAllWrites && counts[0] is not null
                ? string.Join(' ', counts)
                : FindInfoField(client, "replication", "master_repl_offset"); // Redis's offset also counts its pings.
        }

        // A save resets the count, which could then be the same again.
        return FindInfoField(client, "persistence", "rdb_changes_since_last_save") is { } count
            ? $"{count} {FindInfoField(client, "persistence", "rdb_last_save_time")}"
            : null;
    }

    /// <summary>Returns the value of a field of <c>INFO</c>, or null if there is none.</summary>
    public static string? FindInfoField(RespClient client, string section, string field) =>
        client.ExecuteOrThrow("INFO", section).ToText().Split("\r\n")
            .FirstOrDefault(line => line.StartsWith($"{field}:", StringComparison.Ordinal))?[(field.Length + 1)..];

    /// <summary>Returns those of some keys that do not exist.</summary>
    /// <exception cref="IOException">The server does not tell.</exception>
    public static List<ReadOnlyMemory<byte>> FindAbsent(RespClient client, int database, ReadOnlyMemory<byte>[] names)
    {
        client.Select(database);
        var replies = client.ExecuteAll(Array.ConvertAll(names, name => RespClient.Command("EXISTS", name)));
        return Array.FindIndex(replies, reply => reply.Kind != ReplyKind.Integer) is >= 0 and var failed
            ? throw new IOException($"The source rejected EXISTS: {replies[failed].ToText()}")
            : [.. names.Where((_, i) => replies[i].Number == 0)];
    }

    /// <summary>Returns the names of all keys in the selected database, one <c>SCAN</c> page at a time.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>[]> ScanNames(RespClient client) =>
        ScanNames(command => client.ExecuteOrThrow(command.Split(' ')));

    /// <inheritdoc cref="ScanNames(RespClient)"/>
    public static IEnumerable<ReadOnlyMemory<byte>[]> ScanNames(TargetConnection connection) =>
        ScanNames(connection.SendOrThrow);

    /// <summary>Reads the named keys in one pipeline. The result has null for each key that does not exist.</summary>
    /// <exception cref="IOException">The user lacks permission to read a key.</exception>
    public static RdbKey?[] Read(RespClient client, ReadOnlyMemory<byte>[] names)
    {
        var replies = client.ExecuteAll(CreateReads(names)).Chunk(CommandsPerKey);
        return [.. names.Zip(replies, Parse)];

        RdbKey? Parse(ReadOnlyMemory<byte> name, Reply[] keyReplies)
        {
            ThrowIfDenied(keyReplies[0]);
            ThrowIfDenied(keyReplies[1]);
            return ParseKey(name, keyReplies) is { } key ? key with { Database = client.Database } : null;
        }
    }

    /// <summary>Returns the source code of every function library.</summary>
    /// <exception cref="IOException">The user lacks permission to list functions.</exception>
    public static IEnumerable<ReadOnlyMemory<byte>> ReadFunctionLibraries(RespClient client)
    {
        var reply = client.Execute("FUNCTION", "LIST", "WITHCODE");
        ThrowIfDenied(reply);

        // Before Redis 7 the reply is an error, which has no items.
        return reply.Items?.Select(library => library.Items![^1].Text) ?? [];
    }

    /// <summary>Returns the commands whose replies <see cref="ParseKey"/> takes.</summary>
    public static List<ReadOnlyMemory<byte>[]> CreateReads(IEnumerable<ReadOnlyMemory<byte>> names) =>
        [.. from name in names from command in ReadCommands select new ReadOnlyMemory<byte>[] { command, name }];

    /// <summary>Builds a key from its three replies. Returns null if the key is missing or about to expire.</summary>
    public static RdbKey? ParseKey(ReadOnlyMemory<byte> name, ReadOnlySpan<Reply> replies)
    {
        var dump = replies[0];
        var ttl = replies[1];
        if (dump.Kind == ReplyKind.Error)
        {
            return RdbKey.FromProblem(name, $"the source cannot DUMP it: {dump.ToText()}", expiresAtMs: 0);
        }

        if (dump.Kind != ReplyKind.Bulk)
        {
            return null;
        }

        if (ttl.Kind == ReplyKind.Error)
        {
            return RdbKey.FromProblem(name, $"the source cannot tell its TTL: {ttl.ToText()}", expiresAtMs: 0);
        }

        return ParseExpiry(replies) is { } expiresAtMs ? RdbKey.FromPayload(name, dump.Text, expiresAtMs) : null;
    }

    /// <summary>Returns the expiry in a key's three replies, in Unix milliseconds, or 0 if it has no TTL.</summary>
    /// <returns>Null if the key has vanished or is about to expire, or if its TTL could not be read.</returns>
    public static long? ParseExpiry(ReadOnlySpan<Reply> replies)
    {
        var ttl = replies[1];
        var expireTime = replies[2];
        if (ttl.Kind != ReplyKind.Integer || ttl.Number is 0 or NoSuchKey)
        {
            return null;
        }

        // PEXPIRETIME is exact, but needs Redis 7. For an older server, the time is estimated from the TTL.
        if (expireTime.Kind == ReplyKind.Integer)
        {
            return expireTime.Number == NoSuchKey ? null : Math.Max(0, expireTime.Number);
        }

        return ttl.Number < 0 ? 0 : DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() + ttl.Number;
    }

    private static IEnumerable<ReadOnlyMemory<byte>[]> ScanNames(Func<string, Reply> execute)
    {
        var cursor = "0";
        do
        {
            var page = execute($"SCAN {cursor} COUNT {ScanCount}").Items!;
            cursor = page[0].ToText();
            yield return Array.ConvertAll(page[1].Items!, name => name.Text);
        }
        while (cursor != "0");
    }

    private static void ThrowIfDenied(Reply reply)
    {
        if (reply.Kind == ReplyKind.Error && reply.ToText().StartsWith("NOPERM", StringComparison.Ordinal))
        {
            throw new IOException($"The source user needs permission to read all keys and functions: {reply.ToText()}");
        }
    }
}
