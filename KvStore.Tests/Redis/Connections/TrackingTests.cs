using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Storage;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Redis;

/// <summary>Tests client-side caching: <c>CLIENT TRACKING</c> and its invalidation messages.</summary>
[Collection(FlushableCluster.Name)]
public sealed class TrackingTests(FlushableCluster cluster)
{
    /// <summary>
    /// Scripts for two clients, a and b. A row is either <c>a COMMAND → reply</c>, where * accepts any reply, or
    /// <c>a &lt; message</c> for a push. <c>{b}</c> is replaced by the ID of client b.
    /// </summary>
    public static TheoryData<string, string> Scenarios { get; } = new()
    {
        {
            "a flush invalidates everything", """
            a HELLO 3 → *
            a CLIENT TRACKING ON → +OK
            a GET k → _
            b FLUSHALL → +OK
            a < >2 $10 invalidate _
            """
        },
        {
            "default mode", """
            a HELLO 3 → *
            a CLIENT TRACKING ON → +OK
            a GET k → _
            b SET k 1 → +OK
            a < >2 $10 invalidate *1 $1 k
            a GET s → _
            b SET k 2 → +OK
            b SET s 1 → +OK
            a < >2 $10 invalidate *1 $1 s
            a GET k → $1 2
            a SET k 3 → +OK
            a < >2 $10 invalidate *1 $1 k
            a MGET k l → *2 $1 3 _
            b RPUSH l x → :1
            a < >2 $10 invalidate *1 $1 l
            b DEL k → :1
            a < >2 $10 invalidate *1 $1 k
            a LRANGE l 0 -1 → *1 $1 x
            b RPUSH l y → :2
            a < >2 $10 invalidate *1 $1 l
            a MULTI → +OK
            a EXISTS k → +QUEUED
            a EXEC → *1 :0
            b SET k 1 → +OK
            a < >2 $10 invalidate *1 $1 k
            a GETRANGE k 0 0 → $1 1
            b EXPIRE k 100 → :1
            a < >2 $10 invalidate *1 $1 k
            a GET k → $1 1
            a CLIENT TRACKING OFF → +OK
            b SET k 2 → +OK
            a CLIENT TRACKING ON → +OK
            a GET l2 → _
            b SET l2 1 → +OK
            a < >2 $10 invalidate *1 $2 l2
            """
        },
        {
            "scripts and blocking reads", """
            a HELLO 3 → *
            a CLIENT TRACKING ON OPTIN → +OK
            a EVAL "return redis.call('get', 'l')" 0 → _
            a CLIENT CACHING YES → +OK
            a EVAL "return redis.call('get', 'k')" 0 → _
            b SET l 1 → +OK
            b SET k 1 → +OK
            a < >2 $10 invalidate *1 $1 k
            a CLIENT CACHING YES → +OK
            a MULTI → +OK
            a EVAL "return redis.call('get', 'k')" 0 → +QUEUED
            a EXEC → *1 $1 1
            b SET k 2 → +OK
            a < >2 $10 invalidate *1 $1 k
            b XADD s 1-1 f v → $3 1-1
            a CLIENT CACHING YES → +OK
            a XREAD BLOCK 1 STREAMS s 0 → *
            b XADD s 2-1 f v → $3 2-1
            a < >2 $10 invalidate *1 $1 s
            """
        },
        {
            "broadcast mode", """
            a HELLO 3 → *
            a CLIENT TRACKING ON BCAST PREFIX u: PREFIX v: → +OK
            b SET w:1 1 → +OK
            b SET u:1 1 → +OK
            a < >2 $10 invalidate *1 $3 u:1
            b SET v:1 1 → +OK
            a < >2 $10 invalidate *1 $3 v:1
            a SET u:1 2 → +OK
            a < >2 $10 invalidate *1 $3 u:1
            a CLIENT TRACKING OFF → +OK
            a CLIENT TRACKING ON BCAST NOLOOP → +OK
            a SET u:1 3 → +OK
            b SET u:2 3 → +OK
            a < >2 $10 invalidate *1 $3 u:2
            """
        },
        {
            "opt-in and opt-out", """
            a HELLO 3 → *
            a CLIENT TRACKING ON OPTIN → +OK
            a GET k → _
            a CLIENT CACHING YES → +OK
            a GET l → _
            a GET m → _
            b SET k 1 → +OK
            b SET m 1 → +OK
            b SET l 1 → +OK
            a < >2 $10 invalidate *1 $1 l
            a CLIENT CACHING YES → +OK
            a MULTI → +OK
            a GET k → +QUEUED
            a EXEC → *1 $1 1
            b SET k 2 → +OK
            a < >2 $10 invalidate *1 $1 k
            a CLIENT TRACKING OFF → +OK
            a CLIENT TRACKING ON OPTOUT NOLOOP → +OK
            a CLIENT CACHING NO → +OK
            a GET k → $1 2
            a GET l → $1 1
            a GET m → $1 1
            b SET k 3 → +OK
            a SET m 3 → +OK
            b SET l 3 → +OK
            a < >2 $10 invalidate *1 $1 l
            """
        },
        {
            "a read behind the client's own write with NOLOOP", """
            a HELLO 3 → *
            a CLIENT TRACKING ON NOLOOP → +OK
            a GET l → _
            a MULTI → +OK
            a SET k 1 → +QUEUED
            a GET k → +QUEUED
            a EXEC → *2 +OK $1 1
            b SET k 2 → +OK
            b SET l 1 → +OK
            a < >2 $10 invalidate *1 $1 k
            a < >2 $10 invalidate *1 $1 l
            """
        },
        {
            "redirection", """
            b SUBSCRIBE __redis__:invalidate → *3 $9 subscribe $20 __redis__:invalidate :1
            a CLIENT TRACKING ON REDIRECT {b} → +OK
            a CLIENT GETREDIR → :{b}
            a GET k → $-1
            a SET k 1 → +OK
            b < *3 $7 message $20 __redis__:invalidate *1 $1 k
            a GET k → $1 1
            a SET k 2 → +OK
            b < *3 $7 message $20 __redis__:invalidate *1 $1 k
            a HELLO 3 → *
            a GET k → $1 2
            b QUIT → +OK
            b PING → (closed)
            a SET k 3 → +OK
            a < >2 $21 tracking-redir-broken :{b}
            a CLIENT TRACKINGINFO → %3 $5 flags ~2 $2 on $15 broken_redirect $8 redirect :{b} $8 prefixes *0
            """
        },
        {
            "options and introspection", """
            a CLIENT TRACKINGINFO → *6 $5 flags *1 $3 off $8 redirect :-1 $8 prefixes *0
            a CLIENT CACHING YES →
                -ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT
                mode enabled
            a CLIENT TRACKING FOO → -ERR syntax error
            a CLIENT TRACKING ON FOO → -ERR syntax error
            a CLIENT TRACKING ON REDIRECT 99999 → -ERR The client ID you want redirect to does not exist
            a CLIENT TRACKING ON OPTIN OPTOUT → -ERR You can't specify both OPTIN mode and OPTOUT mode
            a CLIENT TRACKING ON OPTIN BCAST → -ERR OPTIN and OPTOUT are not compatible with BCAST
            a CLIENT TRACKING ON PREFIX a → -ERR PREFIX option requires BCAST mode to be enabled
            a CLIENT TRACKING ON BCAST PREFIX a PREFIX b → +OK
            a CLIENT TRACKING ON BCAST PREFIX bc →
                -ERR Prefix 'bc' overlaps with an existing prefix 'b'. Prefixes for a single client must not overlap.
            a CLIENT TRACKING ON BCAST PREFIX c → +OK
            a CLIENT TRACKINGINFO → *6 $5 flags *2 $2 on $5 bcast $8 redirect :0 $8 prefixes *3 $1 a $1 b $1 c
            a CLIENT TRACKING ON →
                -ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then
                re-enabling it with a different mode.
            a CLIENT TRACKING OFF → +OK
            a CLIENT TRACKING ON OPTOUT NOLOOP → +OK
            a CLIENT CACHING YES → -ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.
            a CLIENT CACHING NO → +OK
            a CLIENT TRACKINGINFO →
                *6 $5 flags *4 $2 on $6 optout $10 caching-no $6 noloop $8 redirect :0 $8 prefixes *0
            a CLIENT TRACKING ON OPTIN →
                -ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then
                re-enabling it with a different mode.
            a RESET → +RESET
            a CLIENT GETREDIR → :-1
            """
        },
    };

    [Theory]
    [MemberData(nameof(Scenarios))]
    public async Task A_client_receives_the_same_invalidations_as_from_Redis(string subject, string scenario) =>
        await AssertScenarioAsync(cluster.GetRedisPort("leader"), subject, scenario);

    [Fact]
    public async Task A_blocked_client_receives_invalidations_and_messages()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await writer.ExecuteAsync("FLUSHALL");
        await client.ExecuteAsync("HELLO 3");
        await client.ExecuteAsync("CLIENT TRACKING ON");
        await client.ExecuteAsync("SUBSCRIBE alerts");

        // The reply to GET is flushed when BLPOP starts to wait.
        await client.SendAsync("GET k\r\nBLPOP jobs 0\r\n"u8.ToArray());
        Assert.Equal("_", await client.ReadReplyAsync());
        await writer.ExecuteAsync("SET k 1");
        Assert.Equal(">2 $10 invalidate *1 $1 k", await client.ReadReplyAsync());
        await writer.ExecuteAsync("PUBLISH alerts a");
        Assert.Equal(">3 $7 message $6 alerts $1 a", await client.ReadReplyAsync());
        await writer.ExecuteAsync("RPUSH jobs j");
        Assert.Equal("*2 $4 jobs $1 j", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task A_key_that_changes_before_a_slow_script_reads_its_old_value_is_invalidated()
    {
        var server = cluster.Nodes.Leader.Services.GetRequiredService<RedisServer>();
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("HELLO 3");
        await client.ExecuteAsync("CLIENT TRACKING ON");
        await client.ExecuteAsync("MGET before after");
        var id = long.Parse((await client.ExecuteAsync("CLIENT ID"))[1..], CultureInfo.InvariantCulture);
        var connection = server.Connections.Single(candidate => candidate.Id == id);
        using var pinned = await server.Loop.QueryAsync(_ => server.Visible.Pin());
        var txn = new Transaction(pinned.Source);
        txn.BeginAt(nowUs: 0, pinned);

        // The second write's invalidation shows that the node is done with those of the first.
        await writer.ExecuteAsync("SET pinned 1");
        await writer.ExecuteAsync("SET before 1");
        Assert.Equal(">2 $10 invalidate *1 $6 before", await client.ReadReplyAsync());
        var get = Arguments.Create("get"u8.ToArray(), "pinned"u8.ToArray());
        Assert.Equal(ReplyKind.Null, connection.RunHandler(Call, txn, get, database: 0).Kind);
        await writer.ExecuteAsync("SET after 1");

        Assert.Equal(">2 $10 invalidate *1 $6 pinned", await client.ReadReplyAsync());

        static Reply Call(Transaction txn, Arguments request) =>
            ScriptCommands.ExecuteFromScript(txn, request, isReadOnly: true);
    }

    [Theory]
    [InlineData("leader", 1)]
    [InlineData("follower1", 2)]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task No_cached_value_stays_older_than_the_visible_state(string node, int seed)
    {
        const int Keys = 5;
        var random = new Random(seed);
        var cache = new Dictionary<string, string>();
        using var writer = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort(node));
        Assert.Equal("+OK", await writer.ExecuteAsync("FLUSHALL"));
        await cluster.Nodes.WaitUntilVisibleEverywhereAsync();
        await client.ExecuteAsync("HELLO 3");
        await client.ExecuteAsync("CLIENT TRACKING ON");
        Assert.Equal("_", await client.ExecuteAsync("GET end"));

        var writing = Task.Run(async () =>
        {
            for (var i = 0; i < 300; i++)
            {
                await writer.ExecuteAsync(
                    $"MSET{string.Concat(Enumerable.Range(0, Keys).Select(key => $" k{key} {i}"))}");
            }
        }, TestRun.Token);
        while (!writing.IsCompleted)
        {
            var key = $"k{random.Next(Keys)}";
            if (!cache.ContainsKey(key))
            {
                // On the leader, a read behind a pipelined write goes through the replication loop.
                var hasWrite = random.Next(2) == 0 && node == "leader";
                await client.SendAsync(
                    (byte[])[.. hasWrite ? RedisClient.Encode("SET own 1") : [], .. RedisClient.Encode($"GET {key}")]);
                Assert.True(!hasWrite || await ReadReplyAsync() == "+OK");
                cache[key] = await ReadReplyAsync();
            }
        }

        await writing;
        await cluster.Nodes.WaitUntilVisibleEverywhereAsync();
        await writer.ExecuteAsync("SET end 1");
        while (!cache.ContainsKey("end"))
        {
            await client.SendAsync(RedisClient.Encode("PING"));
            await ReadReplyAsync();
        }

        using var other = await RedisClient.ConnectAsync(cluster.GetRedisPort(node));
        foreach (var (key, value) in cache.Where(pair => pair.Key != "end"))
        {
            Assert.Equal((seed, key, await other.ExecuteAsync($"GET {key}")), (seed, key, value));
        }

        // Returns the next reply, after applying the invalidations that precede it.
        async Task<string> ReadReplyAsync()
        {
            while (true)
            {
                var reply = await client.ReadReplyAsync();
                if (reply?.StartsWith('>') != true)
                {
                    return reply ?? RedisClient.Closed;
                }

                var invalidated = reply.Split(' ').Where(word => word is ['k', _] or "end").ToList();
                invalidated.ForEach(key => cache.Remove(key));
                if (invalidated.Contains("end"))
                {
                    cache["end"] = "";
                }
            }
        }
    }

    /// <summary>Runs one of the <see cref="Scenarios"/> against a local port.</summary>
    internal static async Task AssertScenarioAsync(int port, string subject, string scenario)
    {
        using var a = await RedisClient.ConnectAsync(port);
        using var b = await RedisClient.ConnectAsync(port);
        var id = (await b.ExecuteAsync("CLIENT ID"))[1..];
        Assert.Equal("+OK", await a.ExecuteAsync("FLUSHALL"));
        var rows = ReplyTable.SplitRows(scenario.Replace("{b}", id, StringComparison.Ordinal));
        foreach (var (step, expected) in rows.Select(Parse))
        {
            var client = step[0] == 'a' ? a : b;
            var reply = step[2..] == "<" ? await client.ReadReplyAsync() : await client.ExecuteAsync(step[2..]);
            Assert.Equal(
                $"{subject}: {step} → {expected}",
                $"{subject}: {step} → {(expected == "*" ? "*" : reply?.TrimEnd())}");
        }

        static (string Step, string Expected) Parse(string row)
        {
            if (row.Split(" → ") is [var command, var reply])
            {
                return (command, reply);
            }

            return row.Split(" < ") is [var client, var message]
                ? ($"{client} <", message)
                : throw new FormatException($"The row '{row}' is neither a command nor a push.");
        }
    }
}
