using System.Net.Sockets;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>
/// Compares all that <c>COMMAND INFO</c> and <c>COMMAND GETKEYSANDFLAGS</c> say about each command and subcommand of a
/// node with the replies of a Redis server, in RESP2 and in RESP3.
/// </summary>
/// <remarks>
/// The intended differences are those in the two tables below. Besides, key specifications have no <c>notes</c>, and a
/// container lists only the subcommands that are implemented, in an order of its own.
/// </remarks>
internal static class CommandInfoComparison
{
    private const int FlagsIndex = 2;
    private const int TipsIndex = 7;
    private const int KeySpecsIndex = 8;
    private const int SubcommandsIndex = 9;

    // The flags that only one of the two servers has. A container's name stands for its subcommands too.
    private static readonly Dictionary<string, string[]> DifferentFlags = new()
    {
        // These work in a full store.
        ["denyoom"] = ["blmove", "brpoplpush", "psubscribe", "ssubscribe", "subscribe"],

        // These need a connection, which a script does not have.
        ["noscript"] = ["cluster", "readonly", "readwrite", "slowlog"],

        // Subcommands share their container's flag, which has no effect on a node.
        ["loading"] = ["cluster|countkeysinslot", "cluster|getkeysinslot"],
    };

    // These are for all shards instead of all nodes, because their effects are replicated.
    private static readonly string[] ReplicatedCommands = ["acl|deluser", "acl|setuser", "config|set", "script|flush"];

    // The requests whose keys or flags depend on an option.
    private static readonly string[] RequestsWithOptions =
    [
        "set a b get", "set a b nx", "set a b ifeq c", "set a b ifdne c get", "delex a ifeq b", "bitfield a get u8 0",
        "bitfield a set u8 0 1", "sort a by b get c store d", "georadius a 0 0 1 m store b",
        "georadiusbymember a m 1 m storedist b", "xread count 1 streams a b 0 0", "xreadgroup group g c streams a >",
    ];

    // The first argument after the key is an option, so it cannot be a number.
    private static readonly string[] NeedOptions = ["bitfield", "delex", "xread", "xreadgroup"];

    /// <summary>Starts a node, and compares it with a Redis server.</summary>
    /// <returns>A description of each difference.</returns>
    public static async Task<List<string>> CompareAsync(int redisPort)
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1 });
        var differences = new List<string>();
        foreach (var protocol in new[] { "2", "3" })
        {
            using var redis = new TcpClient("127.0.0.1", redisPort);
            using var node = new TcpClient("127.0.0.1", cluster.GetRedisPort("leader"));
            Execute(redis, "HELLO", protocol);
            Execute(node, "HELLO", protocol);
            differences.AddRange(
                from pair in GetReplies(redis, node)
                where $"{pair.Expected}" != $"{pair.Actual}"
                select $"""
                    {pair.Subject}, RESP{protocol}:
                        Redis:   {pair.Expected}
                        KvStore: {pair.Actual}
                    """);
        }

        return differences;
    }

    private static IEnumerable<(string Subject, ServerReply Expected, ServerReply Actual)> GetReplies(
        TcpClient redis, TcpClient node)
    {
        var names = Execute(node, "COMMAND", "LIST").Items.Select(name => name.Text!).ToList();
        var requests = RequestsWithOptions.ToList();
        foreach (var name in names)
        {
            var expected = Execute(redis, "COMMAND", "INFO", name).Items[0];
            if (expected.Items.Count == 0)
            {
                continue; // Only KvStore has the command.
            }

            var actual = Execute(node, "COMMAND", "INFO", name).Items[0];
            yield return ($"COMMAND INFO {name}", Adapt(expected, names), RemoveValkeySubcommands(actual));
            if (expected.Items[SubcommandsIndex].Items.Count == 0 && !NeedOptions.Contains(name))
            {
                requests.Add(CreateRequest(name, int.Parse(expected.Items[1].Text!, CultureInfo.InvariantCulture)));
            }
        }

        foreach (var request in requests)
        {
            string[] words = ["COMMAND", "GETKEYSANDFLAGS", .. request.Split(' ')];
            yield return (string.Join(' ', words), Execute(redis, words), Execute(node, words));
        }
    }

    // Every argument is 2, which is valid both as a key and as a number of keys.
    private static string CreateRequest(string name, int arity)
    {
        const int OptionalArguments = 3;
        var words = name.Split('|');
        var count = arity > 0 ? arity : OptionalArguments - arity;
        return string.Join(' ', words.Concat(Enumerable.Repeat("2", count - words.Length)));
    }

    // Applies the intended differences to Redis's description. A flag that only KvStore has goes in its usual place.
    private static ServerReply Adapt(ServerReply description, List<string> names)
    {
        var items = description.Items.ToArray();
        var name = items[0].Text!;
        items[FlagsIndex] = Replace(items[FlagsIndex], flags => AdaptFlags(name, flags));
        if (ReplicatedCommands.Contains(name))
        {
            items[TipsIndex] = Replace(
                items[TipsIndex],
                tips => tips.Select(tip => tip with { Text = tip.Text!.Replace("all_nodes", "all_shards") }));
        }

        items[KeySpecsIndex] = Replace(items[KeySpecsIndex], specs => specs.Select(RemoveNotes));
        items[SubcommandsIndex] = Replace(items[SubcommandsIndex], subcommands =>
            from subcommand in subcommands
            let position = names.IndexOf(subcommand.Items[0].Text!)
            where position >= 0
            orderby position
            select Adapt(subcommand, names));
        return description with { Items = items };
    }

    private static ServerReply RemoveValkeySubcommands(ServerReply description) => Replace(
        description,
        items => items.Select((item, index) => index == SubcommandsIndex
            ? Replace(item, subcommands => subcommands.Where(subcommand => subcommand.Items[0].Text != "client|capa"))
            : item));

    private static List<ServerReply> AdaptFlags(string name, IEnumerable<ServerReply> flags)
    {
        var adapted = flags.ToList();
        foreach (var (flag, commands) in DifferentFlags)
        {
            var hasFlags = adapted.Count > 0 && !name.EndsWith("|help", StringComparison.Ordinal);
            var differs = hasFlags && (commands.Contains(name) || commands.Contains(name.Split('|')[0]));
            if (differs && adapted.RemoveAll(item => item.Text == flag) == 0)
            {
                adapted.Insert(adapted.FindIndex(item => item.Text is "loading" or "stale"), new('+', flag, []));
            }
        }

        return adapted;
    }

    private static ServerReply RemoveNotes(ServerReply spec) =>
        Replace(spec, fields => fields.Chunk(2).Where(field => field[0].Text != "notes").SelectMany(field => field));

    private static ServerReply Replace(
        ServerReply aggregate, Func<IEnumerable<ServerReply>, IEnumerable<ServerReply>> change) =>
        aggregate with { Items = [.. change(aggregate.Items)] };

    private static ServerReply Execute(TcpClient client, params string[] request)
    {
        client.GetStream().Write(RequestReaderTests.Encode(request));
        return ServerReply.Read(client.GetStream());
    }
}
