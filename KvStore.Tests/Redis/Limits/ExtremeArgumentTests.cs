using System.Net;
using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Tests.Cli;

namespace KvStore.Tests.Redis;

/// <summary>
/// Sends extreme arguments to every command that takes a key, and then checks that whatever the cluster accepted can be
/// read over HTTP, replicated, reloaded after a restart, and saved to a snapshot.
/// </summary>
public sealed class ExtremeArgumentTests
{
    private const string MaxCodePoint = "\U0010FFFF";
    private const int MaxElectionsPerCommand = 2;

    private static readonly string[] Extremes =
    [
        "", "0", "-1", "1", "-9223372036854775808", "9223372036854775807", "9223372036854775", "1760000000000", "65535",
        "1e999", "0.1", "\u0001", MaxCodePoint, "NX", "KEEPTTL", "PERSIST", "EX", "PXAT", "EXAT",
    ];

    // Zero to three arguments to follow the key.
    private static readonly string[][] ArgumentLists =
    [
        [],
        .. Extremes.Select(argument => (string[])[argument]),
        .. Extremes.SelectMany(first =>
            Extremes[..3].SelectMany(second => (string[][])[[first, second], [first, second, first]])),
    ];

    // Before each command, the key is given a value of the next data type.
    private static readonly string[] SetupCommands =
    [
        "SET {0} 7", "HSET {0} 0 1", "RPUSH {0} 0 1", "SADD {0} 0", "ZADD {0} 0 0", "XADD {0} 1-1 0 1",
        "JSON.SET {0} $ [0,1]",
    ];

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public async Task Every_accepted_write_can_be_read_back()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 2 });
        foreach (var command in BuiltInCommands.Table.All.OfType<DataCommand>().Where(HasFixedKeys))
        {
            await AssertEveryRequestGetsAReplyAsync(cluster, command.Name);
        }

        foreach (var (key, ttl) in new[] { ("a", 1e9), (new string('\u0001', 1024), 1e9), (MaxCodePoint, 0.9e9) })
        {
            var write = new { key, value = MaxCodePoint, ttl_seconds = ttl };
            (await cluster.Client.PostAsync("/keys", write)).AssertJson(HttpStatusCode.OK);
        }

        await cluster.WaitUntilVisibleEverywhereAsync();
        await AssertReadableAsync(cluster.Leader);
        await AssertReadableAsync(cluster.Followers[0]);
        await cluster.StopNodeAsync("follower1");
        await AssertReadableAsync(await cluster.StartNodeAsync("follower1"));
        await cluster.WaitForConvergenceAsync();

        var file = Path.Combine(cluster.GetDataDirectory("saved"), "snapshot");
        Directory.CreateDirectory(cluster.GetDataDirectory("saved"));
        (await KvStoreCli.RunAsync("snapshot", "save", "--node", cluster.Leader.Url, file)).AssertSuccess();
        var dataDirectory = cluster.GetDataDirectory("restored");
        (await KvStoreCli.RunAsync("snapshot", "restore", file, "--data", dataDirectory)).AssertSuccess();
    }

    private static bool HasFixedKeys(DataCommand command) => command.Keys.HasFixedKeys;

    // An election closes client connections by design. A connection that closes within one term is a failure.
    private static async Task AssertEveryRequestGetsAReplyAsync(TestCluster cluster, string command)
    {
        var term = await WaitForTermAsync(cluster);
        for (var elections = 1; !await TrySendExtremesAsync(cluster, command); elections++)
        {
            var newTerm = await WaitForTermAsync(cluster);
            Assert.True(newTerm > term && elections <= MaxElectionsPerCommand, $"{command} closed the connection.");
            term = newTerm;
        }
    }

    private static async Task<long> WaitForTermAsync(TestCluster cluster)
    {
        await cluster.WaitUntilHealthyAsync();
        return (await cluster.Leader.Client.FetchAsync("/replication")).Json.GetInt64("term");
    }

    // Returns false if the connection closed before the last reply.
    private static async Task<bool> TrySendExtremesAsync(TestCluster cluster, string command)
    {
        var requests = new List<string>();
        foreach (var (index, arguments) in ArgumentLists.Index())
        {
            var typeIndex = index % SetupCommands.Length;
            var key = $"\"{command}/{typeIndex}\"";
            requests.Add($"DEL {key}");
            requests.Add(string.Format(CultureInfo.InvariantCulture, SetupCommands[typeIndex], key));
            requests.Add($"{command} {key} {string.Join(' ', arguments.Select(argument => $"\"{argument}\""))}");
        }

        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.SendAsync(requests.SelectMany(RedisClient.Encode).ToArray());
        for (var i = 0; i < requests.Count; i++)
        {
            if (await client.ReadReplyAsync() is not { } reply)
            {
                return false;
            }

            // A request may be rejected for its arguments, but not for the state of the cluster.
            Assert.DoesNotMatch("^-(UNKNOWN|TRYAGAIN|LOADING|READONLY) ", reply);
        }

        return true;
    }

    private static async Task AssertReadableAsync(TestNode node)
    {
        var state = (await node.Client.FetchAsync("/state")).AssertJson(HttpStatusCode.OK);
        var keys = state.GetProperty("store").EnumerateObject().Select(property => property.Name).ToList();
        Assert.NotEmpty(keys);
        foreach (var key in keys)
        {
            var path = string.Concat(Encoding.UTF8.GetBytes(key).Select(b => $"%{b:X2}"));
            var body = (await node.Client.FetchAsync($"/keys/{path}")).AssertJson(HttpStatusCode.OK);
            Assert.Equal(key, body.GetString("key"));
        }

        await AssertWatchReplaysTheLogAsync(node);
    }

    private static async Task AssertWatchReplaysTheLogAsync(TestNode node)
    {
        var status = (await node.Client.FetchAsync("/replication")).Json;
        using var response = await node.Client.GetAsync(
            $"/watch?from={status.GetInt64("first_index")}", HttpCompletionOption.ResponseHeadersRead);
        using var events = new StreamReader(await response.Content.ReadAsStreamAsync());
        var receivedIndex = 0L;
        while (receivedIndex < status.GetInt64("applied_index"))
        {
            var line = await events.ReadLineAsync().WaitAsync(TimeSpan.FromMinutes(1));
            Assert.NotNull(line);
            Assert.NotEqual("event: lost", line);
            if (line.StartsWith("id: ", StringComparison.Ordinal))
            {
                receivedIndex = LogPosition.Parse(line["id: ".Length..])!.Value.Index;
            }
        }
    }
}
