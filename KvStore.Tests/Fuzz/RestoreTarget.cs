using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Fuzz;

/// <summary>Restores a payload, and runs every command of the value's type on it, in random order.</summary>
internal sealed class RestoreTarget : FuzzTarget
{
    // ComplexityTests has a request for every command but these, which read a whole value or need a HyperLogLog.
    private const string WholeValueRequests = """
        COPY @key new; SORT @key ALPHA; SORT_RO @key; MEMORY USAGE @key; OBJECT ENCODING @key; HGETALL hash; HKEYS hash
        HVALS hash; SMEMBERS set; SUNION set few; SUNIONSTORE new set; ZUNION 2 zset zset; ZUNIONSTORE new 1 zset
        XRANGE stream - +; XTRIM stream MAXLEN 1 ACKED; XREADGROUP GROUP group idle CLAIM 0 STREAMS stream >
        PFADD @name a; PFCOUNT @name; PFMERGE new @name
        """;

    private static readonly string[][] Requests =
    [
        .. ComplexityTests.Parse($"{ComplexityTests.Requests};{WholeValueRequests}")
            .Select(request => RedisClient.SplitArguments(request.Replace(" geo ", " zset "))),
    ];

    // The keys that the requests use for each type, and the command that counts a value's elements.
    private static readonly Dictionary<ValueKind, (string Key, string Count)> Types = new()
    {
        [ValueKind.String] = ("@name", "EXISTS"),
        [ValueKind.List] = ("list", "LLEN"),
        [ValueKind.Set] = ("set", "SCARD"),
        [ValueKind.Hash] = ("hash", "HLEN"),
        [ValueKind.SortedSet] = ("zset", "ZCARD"),
        [ValueKind.Stream] = ("stream", "XLEN"),
        [ValueKind.Json] = ("json", "EXISTS"),
    };

    protected override Task<bool> RunAsync(Random random)
    {
        var payload = RdbSamples.ToPayload(random.Mutate(RdbSamples.Pick(random)));
        using var store = new CommandHarness(random.Next(3));
        var isAccepted = store.ExecuteChecked("RESTORE a 0", payload).Kind != ReplyKind.Error;
        if (isAccepted)
        {
            var value = RdbPayload.Read(payload, long.MaxValue);
            store.ExecuteChecked("DEL a");
            RunCommands(store, payload, value, random);
        }

        foreach (var key in store.Execute("KEYS", "*").Items!)
        {
            store.ExecuteChecked("DEL", key.Text.ToArray());
        }

        Assert.Equal(0, store.CountRows());
        return Task.FromResult(isAccepted);
    }

    private static void RunCommands(CommandHarness store, byte[] payload, RdbValue value, Random random)
    {
        var (key, count) = Types[value.Kind];
        var requests = Requests.Where(request => request.Contains("@key") || HasKey(request, value.Kind)).ToArray();
        random.Shuffle(requests);
        var mustRestore = true;
        foreach (var request in requests)
        {
            if (mustRestore)
            {
                store.ExecuteChecked(Encode(["RESTORE", key, "0"], payload, "REPLACE"u8.ToArray()));
                CheckRoundTrip(store, key, count);
            }

            var type = store.Run("TYPE", key);
            store.ExecuteChecked([.. request.Select(argument => Fill(argument, key, value, random))]);
            mustRestore = store.Run("TYPE", key) != type;
        }

        if (!mustRestore)
        {
            CheckRoundTrip(store, key, count);
        }

        store.NowMs += 10_000_000;
        while (store.SweepExpired())
        {
        }

        static byte[][] Encode(string[] words, params byte[][] rest) =>
            [.. words.Select(Encoding.UTF8.GetBytes), .. rest];
    }

    // In a request for a collection, @name is an element.
    private static bool HasKey(string[] request, ValueKind type) =>
        request.Skip(1).Contains(Types[type].Key)
        && (type != ValueKind.String || Types.Values.Count(other => request.Skip(1).Contains(other.Key)) == 1);

    // Replaces a placeholder of ComplexityTests, or the name of a group or a consumer, with one that the value has.
    private static byte[] Fill(string argument, string key, RdbValue value, Random random)
    {
        var groups = value.Stream?.Groups ?? [];
        var ids = value.Stream?.Entries.Select(entry => entry.Id)
            .Concat(groups.SelectMany(group => group.PendingEntries.Keys));
        IEnumerable<ReadOnlyMemory<byte>> choices = argument switch
        {
            "@key" => [Encoding.UTF8.GetBytes(key)],
            "@name" when value.Kind != ValueKind.String => value.Elements.Select(element => element.Name),
            "@mid" when ids is not null => ids.Select(id => (ReadOnlyMemory<byte>)Encoding.UTF8.GetBytes($"{id}")),
            "group" or "unread" => groups.Select(group => group.Name),
            "busy" or "idle" => groups.SelectMany(group => group.Consumers, (_, consumer) => consumer.Name),
            _ => [],
        };
        return choices.ToList() is { Count: > 0 } found
            ? random.Pick(found).ToArray()
            : Encoding.UTF8.GetBytes(argument is "@mid" or "@size" ? $"{random.Next(3)}" : argument);
    }

    private static void CheckRoundTrip(CommandHarness store, string key, string countCommand)
    {
        if (store.ExecuteChecked($"DUMP {key}") is not { Kind: ReplyKind.Bulk, Text: var dump })
        {
            return;
        }

        var value = RdbPayload.Read(dump, long.MaxValue);
        Assert.Equal($":{value.Stream?.Entries.Count ?? value.Elements.Count}", store.Run(countCommand, key));
        Assert.Equal("OK", store.ExecuteChecked("RESTORE copy 0", dump.ToArray()).ToText());
        Assert.Equal(Describe(dump), Describe(store.ExecuteChecked("DUMP copy").Text));
        store.ExecuteChecked("DEL copy");
    }

    // As in Redis, a set that has only integers left is sorted once it is restored, so its order does not count.
    private static string Describe(ReadOnlyMemory<byte> dump) =>
        RdbPayload.Read(dump, long.MaxValue) is { Kind: SetKind } set
            ? string.Join(' ', set.Elements.Select(member => Convert.ToHexString(member.Name.Span)).Order())
            : Convert.ToHexString(dump.Span);
}
