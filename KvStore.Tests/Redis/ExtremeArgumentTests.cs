using System.Net;
using KvStore.Cli.Commands;
using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Tests.Api;

namespace KvStore.Tests.Redis;

/// <summary>
/// Whatever a node accepts can be read, in every way there is: of each argument of each command the extremes are sent.
/// </summary>
public sealed class ExtremeArgumentTests
{
    private const string LastCharacter = "\U0010FFFF";

    private static readonly string[] Words =
    [
        "", "0", "-1", "1", "-9223372036854775808", "9223372036854775807", "9223372036854775", "1760000000000", "65535",
        "1e999", "0.1",
        "\u0001", LastCharacter, "NX", "KEEPTTL", "PERSIST", "EX", "PXAT", "EXAT",
    ];

    // From none to three arguments after the key.
    private static readonly string[][] Arguments =
    [
        [], .. Words.Select(word => (string[])[word]),
        .. Words.SelectMany(one => Words[..3].SelectMany(other => (string[][])[[one, other], [one, other, one]])),
    ];

    // What a key holds before a command comes: each kind in turn.
    private static readonly string[] Values =
        ["SET {0} 7", "HSET {0} 0 1", "RPUSH {0} 0 1", "SADD {0} 0", "ZADD {0} 0 0", "XADD {0} 1-1 0 1"];

    [Fact]
    public async Task Whatever_is_accepted_can_be_read()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 2 });
        foreach (var name in Command.All.Where(command => command is DataCommand { LastKey: not 0 })
            .Select(command => command.Name))
        {
            for (var tries = 3; !await IsAnsweredAsync(cluster, name); tries--)
            {
                // A change of the leader, as on a busy machine, does that as well.
                Assert.True(tries > 1, $"{name} ends its client's connection.");
            }
        }

        foreach (var (key, ttl) in new[] { ("a", 1e9), (new string('\u0001', 1024), 1e9), (LastCharacter, 0.9e9) })
        {
            (await cluster.Client.PostAsync("/keys", new { key, value = LastCharacter, ttl_seconds = ttl }))
                .AssertJson(HttpStatusCode.OK);
        }

        await cluster.WaitUntilVisibleEverywhereAsync();
        await ReadAllAsync(cluster.Leader);
        await ReadAllAsync(cluster.Followers[0]);
        await cluster.StopNodeAsync("follower1");
        await ReadAllAsync(await cluster.StartNodeAsync("follower1"));
        await cluster.WaitForConvergenceAsync();
        var file = Path.Combine(cluster.GetDataDirectory("saved"), "snapshot");
        Directory.CreateDirectory(cluster.GetDataDirectory("saved"));
        Assert.Equal(0, await SnapshotCommand.RunAsync(["save", "--node", cluster.Leader.Url, file]));
        Assert.Equal(
            0, await SnapshotCommand.RunAsync(["restore", file, "--data", cluster.GetDataDirectory("restored")]));
    }

    /// <returns>False when the connection has ended.</returns>
    private static async Task<bool> IsAnsweredAsync(TestCluster cluster, string name)
    {
        await cluster.WaitUntilHealthyAsync();
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        var requests = new List<string>();
        foreach (var (number, arguments) in Arguments.Index())
        {
            var key = $"\"{name}/{number % Values.Length}\"";
            requests.AddRange(
                $"DEL {key}", string.Format(CultureInfo.InvariantCulture, Values[number % Values.Length], key),
                $"{name} {key} {string.Join(' ', arguments.Select(argument => $"\"{argument}\""))}");
        }

        await client.SendAsync(requests.SelectMany(RedisClient.Encode).ToArray());
        for (var left = requests.Count; left > 0; left--)
        {
            if (await client.ReadReplyAsync() is not { } reply)
            {
                return false;
            }

            Assert.DoesNotMatch("^-(UNKNOWN|TRYAGAIN|LOADING|READONLY) ", reply); // Refused for what it says, or done.
        }

        return true;
    }

    private static async Task ReadAllAsync(TestNode node)
    {
        var keys = (await node.Client.FetchAsync("/state"))
            .AssertJson(HttpStatusCode.OK)
            .GetProperty("store")
            .EnumerateObject()
            .ToList();
        Assert.NotEmpty(keys);
        foreach (var key in keys)
        {
            var path = string.Concat(Encoding.UTF8.GetBytes(key.Name).Select(b => $"%{b:X2}"));
            Assert.Equal(
                key.Name,
                (await node.Client.FetchAsync($"/keys/{path}")).AssertJson(HttpStatusCode.OK).GetString("key"));
        }

        // Every change, up to the last one.
        var log = (await node.Client.FetchAsync("/replication")).Json;
        using var response = await node.Client.GetAsync(
            $"/watch?from={log.GetInt64("first_index")}", HttpCompletionOption.ResponseHeadersRead);
        using var events = new StreamReader(await response.Content.ReadAsStreamAsync());
        for (var seen = 0L; seen < log.GetInt64("applied_index");)
        {
            var line = await events.ReadLineAsync().WaitAsync(TimeSpan.FromMinutes(1));
            Assert.NotNull(line);
            Assert.NotEqual("event: lost", line);
            seen = line.StartsWith("id: ", StringComparison.Ordinal) ? LogPosition.Parse(line[4..])!.Value.Index : seen;
        }
    }
}
