using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using KvStore.SystemTests.Crash;
using KvStore.SystemTests.Namespaces;
using KvStore.Tests.Integration;
using KvStore.Tests.Redis;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Upgrade;

/// <summary>Runs the last release and this build in one cluster.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class UpgradeTests(ITestOutputHelper output)
{
    private const int MaxNodesDown = 2; // With W = 3, writes continue without two nodes.
    private const int CreatedKeyCount = 12;

    // Three reply tables that cover each kind of stored data. One release creates the data, another modifies it, and
    // both read it. "@" stands for a key prefix.
    private static readonly string Create = $"""
        SET @text v → +OK
        SET @expiring v EXAT 33000000000 → +OK
        SETRANGE @large 300000 tail → :300004
        SETBIT @bits 4000000 1 → :0
        HSET @hash a 1 b 2 → :2
        HEXPIREAT @hash 33000000000 FIELDS 1 a → *1 :1
        RPUSH @list a b c d e → :5
        LREM @list 1 c → :1
        SADD @set {string.Join(' ', Enumerable.Range(0, 3_000))} → :3000
        ZADD @scores 1.5 a 2 b 3 c → :3
        ZPOPMIN @scores → *2 $1 a $3 1.5
        XADD @stream 1-1 a 1 → $3 1-1
        XADD @stream 2-1 a 2 → $3 2-1
        XGROUP CREATE @stream g 0 → +OK
        XREADGROUP GROUP g c COUNT 1 STREAMS @stream > → *
        PFADD @estimate a b c → :1
        SADD @renamed x → :1
        SADD @deleted {string.Join(' ', Enumerable.Range(0, 200))} → :200
        ACL SETUSER @user ~k +get → +OK
        """;

    private const string Modify = """
        APPEND @text w → :2
        EXPIREAT @expiring 34000000000 → :1
        SETRANGE @large 0 head → :300004
        APPEND @large ! → :300005
        SETBIT @bits 7 1 → :0
        HSET @hash c 3 → :1
        HEXPIREAT @hash 32000000000 FIELDS 1 b → *1 :1
        LINSERT @list BEFORE d x → :5
        LPOP @list → $1 a
        SREM @set 7 → :1
        ZADD @scores 0 first 9 last → :2
        XADD @stream 3-1 a 3 → $3 3-1
        XREADGROUP GROUP g c STREAMS @stream > → *
        XACK @stream g 1-1 → :1
        XDEL @stream 1-1 → :1
        PFADD @estimate d → :1
        RENAME @renamed @moved → +OK
        DEL @deleted → :1
        """;

    private const string Verify = """
        GET @text → $2 vw
        EXPIRETIME @expiring → :34000000000
        GETRANGE @large 0 3 → $4 head
        GETRANGE @large -5 -1 → $5 tail!
        BITCOUNT @bits → :2
        HEXPIRETIME @hash FIELDS 3 a b c → *3 :33000000000 :32000000000 :-1
        LRANGE @list 0 -1 → *4 $1 b $1 x $1 d $1 e
        LINDEX @list 2 → $1 d
        SCARD @set → :2999
        ZRANGE @scores 0 -1 → *4 $5 first $1 b $1 c $4 last
        ZRANK @scores c → :2
        XLEN @stream → :2
        XPENDING @stream g → *4 :2 $3 2-1 $3 3-1 *1 *2 $1 c $1 2
        PFCOUNT @estimate → :4
        SMEMBERS @moved → *1 $1 x
        EXISTS @renamed @deleted → :0
        ACL DRYRUN @user GET k → +OK
        """;

    private static string PreferredLeader => Cluster.Nodes[0];

    // While the last node runs the last release, the format is not raised.
    private static IEnumerable<string> MiddleNodes => Cluster.Nodes.Skip(1).SkipLast(1);

    [Fact]
    public async Task A_cluster_can_be_upgraded_and_rolled_back_while_clients_write()
    {
        var lastRelease = Prerequisites.LastRelease;
        await using var cluster = await NamespaceCluster.StartAsync(output, quorum: 3, lastRelease);
        var history = new LinearizabilityWorkload(cluster, "upgrade-", seed: 1) { HasRedisReads = false };
        await using (history)
        {
            history.Start();
            await RunAsync(cluster, Create, "old-");

            // A leader of the last release writes to upgraded followers.
            await ReplaceAsync(cluster, NamespaceNode.ThisBuild, MiddleNodes);
            await RunAsync(cluster, Create, "old-leader-", "late-");

            // An upgraded leader writes to a follower of the last release.
            await ReplaceAsync(cluster, NamespaceNode.ThisBuild, [PreferredLeader]);
            await RunAsync(cluster, Create, "new-leader-");
            await RunAsync(cluster, Modify, "old-", "old-leader-");

            // Roll back. The last release must read and modify what this build wrote.
            await ReplaceAsync(cluster, lastRelease, [PreferredLeader, .. MiddleNodes]);
            await RunAsync(cluster, Modify, "new-leader-");
            await RunAsync(cluster, Verify, "old-", "old-leader-", "new-leader-");
            await RunAsync(cluster, """
                SET @string v EX 20 → +OK
                HSET @hash a 1 → :1
                HEXPIRE @hash 20 FIELDS 1 a → *1 :1
                """, "brief-");

            await ReplaceAsync(cluster, NamespaceNode.ThisBuild, Cluster.Nodes);
            await WaitForLatestFormatAsync(cluster);
            await RunAsync(cluster, Create, "new-");
            await RunAsync(cluster, Modify, "late-", "new-");
            await RunAsync(cluster, Verify, "old-", "old-leader-", "new-leader-", "late-", "new-");
        }

        output.WriteLine(history.Summary);
        Assert.Empty(history.FindViolations());
        await Eventually.IsTrueAsync(
            "the TTLs of the last release to run out",
            async () => await SendToLeaderAsync(cluster, "EXISTS brief-string brief-hash") == ":0");
        var keys = await SendToLeaderAsync(cluster, "KEYS *");
        await WaitForKeyCountAsync(cluster, int.Parse(keys.Split(' ')[0][1..]));
        await cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task FLUSHALL_empties_every_node_at_each_stage_of_an_upgrade()
    {
        await using var cluster = await NamespaceCluster.StartAsync(output, quorum: 3, Prerequisites.LastRelease);
        await RunAsync(cluster, Create, "flushed-");

        await ReplaceAsync(cluster, NamespaceNode.ThisBuild, MiddleNodes);
        await FlushAndRefillAsync();

        await ReplaceAsync(cluster, NamespaceNode.ThisBuild, [PreferredLeader]);
        await FlushAndRefillAsync();

        await ReplaceAsync(cluster, NamespaceNode.ThisBuild, [Cluster.Nodes[^1]]);
        await WaitForLatestFormatAsync(cluster);
        await FlushAndRefillAsync();
        await cluster.WaitForConvergenceAsync();

        async Task FlushAndRefillAsync()
        {
            await WaitForKeyCountAsync(cluster, CreatedKeyCount);
            Assert.Equal("+OK", await SendToLeaderAsync(cluster, "FLUSHALL"));
            await WaitForKeyCountAsync(cluster, 0);
            await RunAsync(cluster, Create, "flushed-");
        }
    }

    [Fact]
    public async Task Databases_and_binary_keys_are_refused_until_every_node_is_upgraded()
    {
        const string Refusal = "-ERR Some nodes run an older version";
        const string BinaryKey = "nul\0";
        string[] newWrites =
        [
            "SELECT 1; SET one 1 EXAT 33000000000", $"SET {BinaryKey} v",
            "SET \"\" v", $"SET {new string('k', 1_100)} v",
            "COPY old-hash old-hash DB 2", "MOVE old-expiring 1", "SWAPDB 0 3",
            "MULTI; DEL old-text; SELECT 4; SET four 4; EXEC",
        ];
        await using var cluster = await NamespaceCluster.StartAsync(output, quorum: 3, Prerequisites.LastRelease);
        await RunAsync(cluster, Create, "old-");
        await RunAsync(cluster, Modify, "old-");
        await ReplaceAsync(cluster, NamespaceNode.ThisBuild, [.. MiddleNodes, PreferredLeader]);

        foreach (var write in newWrites)
        {
            Assert.StartsWith(Refusal, await SendToLeaderAsync(cluster, write), StringComparison.Ordinal);
        }

        // An empty database can be read, and flushing it must not touch database 0.
        await RunAsync(cluster, """
            SELECT 1; GET old-text → $-1
            SELECT 1; FLUSHDB → +OK
            """, "");
        await RunAsync(cluster, Verify, "old-");
        await WaitForKeyCountAsync(cluster, CreatedKeyCount - 1);

        await ReplaceAsync(cluster, NamespaceNode.ThisBuild, [Cluster.Nodes[^1]]);
        await WaitForLatestFormatAsync(cluster);
        await RunAsync(cluster, Verify, "old-");
        foreach (var write in newWrites)
        {
            Assert.DoesNotMatch("^-", await SendToLeaderAsync(cluster, write));
        }

        // Undoing the swap and the move must bring back the old data with its TTLs.
        await RunAsync(cluster, $"""
            DBSIZE → :0
            SELECT 3; DBSIZE → :{CreatedKeyCount + 1}
            SELECT 3; EXISTS {BinaryKey} "" → :2
            SELECT 1; EXPIRETIME one → :33000000000
            SELECT 2; HEXPIRETIME old-hash FIELDS 1 a → *1 :33000000000
            SELECT 4; GET four → $1 4
            SWAPDB 0 3 → +OK
            SELECT 1; MOVE old-expiring 0 → :1
            """, "");
        await RunAsync(cluster, Verify, "old-");
        await cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task Membership_changes_are_refused_until_every_node_is_upgraded()
    {
        var lastNode = Cluster.Nodes[^1];
        await using var cluster = await NamespaceCluster.StartAsync(output, quorum: 3, Prerequisites.LastRelease);
        using var members = new MembersClient(cluster);
        await RunAsync(cluster, Create, "old-");
        await RunAsync(cluster, Modify, "old-");
        await ReplaceAsync(cluster, NamespaceNode.ThisBuild, [.. MiddleNodes, PreferredLeader]);

        MembersReply[] refusals =
        [
            await members.AddAsync(PreferredLeader, "new", "http://127.0.0.1:1"),
            await members.RemoveAsync(PreferredLeader, lastNode),
        ];
        Assert.All(refusals, refusal => Assert.Equal(HttpStatusCode.Conflict, refusal.Code));
        Assert.All(refusals, refusal => Assert.Contains("upgrade", refusal.Body, StringComparison.OrdinalIgnoreCase));

        await ReplaceAsync(cluster, NamespaceNode.ThisBuild, [lastNode]);
        await WaitForLatestFormatAsync(cluster);
        await members.RemoveEventuallyAsync(PreferredLeader, lastNode);
        await members.WaitForVotersAsync([.. Cluster.Nodes.SkipLast(1)]);

        // This node has no NODES, so it depends on the addresses that the upgrade has put into the log.
        await cluster.RestartAsNewNodeAsync(lastNode, member: Cluster.Nodes[1]);
        await members.WaitForVotersAsync(Cluster.Nodes);
        await cluster.TransferLeadershipAsync(await cluster.WaitForStableLeaderAsync(), lastNode);
        await RunAsync(cluster, Verify, "old-");
        await cluster.WaitForConvergenceAsync();
    }

    // Restarts nodes from another build, and waits for the preferred leader, so that the leader's release is known.
    private static async Task ReplaceAsync(NamespaceCluster cluster, string build, IEnumerable<string> nodes)
    {
        foreach (var group in nodes.Chunk(MaxNodesDown))
        {
            await cluster.ReplaceAsync(build, group);
        }

        await Eventually.IsTrueAsync(
            "the preferred leader to lead",
            async () => await cluster.WaitForStableLeaderAsync(requireCaughtUp: false) == PreferredLeader);
    }

    private static Task WaitForLatestFormatAsync(NamespaceCluster cluster) => Eventually.IsTrueAsync(
        "the format to be raised",
        () => Task.FromResult(cluster.HasLogged($"Upgraded the cluster to format {FormatVersions.Latest}.")));

    // The digest counts the stored keys, so it agrees with DBSIZE only after active expiration has done its work.
    private static async Task WaitForKeyCountAsync(NamespaceCluster cluster, int expected)
    {
        using var http = cluster.CreateClient(Cluster.Deadline);
        foreach (var node in Cluster.Nodes)
        {
            await Eventually.WaitForAsync(
                () => CountKeysAsync(node),
                counts => counts == ($":{expected}", expected),
                counts => $"{counts}",
                $"{expected} keys on {node}");
        }

        async Task<(string DbSize, int Stored)> CountKeysAsync(string node)
        {
            var url = new Uri(cluster.GetHttpAddress(node), "/replication/digest");
            var digest = await http.GetFromJsonAsync<JsonElement>(url);
            return (await cluster.SendAsync(node, "DBSIZE"), digest.GetProperty("count").GetInt32());
        }
    }

    // Runs a reply table once for each prefix. The expected reply * accepts anything but an error.
    private static async Task RunAsync(NamespaceCluster cluster, string table, params string[] prefixes)
    {
        foreach (var prefix in prefixes)
        {
            foreach (var (command, expected) in ReplyTable.Parse(table.Replace("@", prefix, StringComparison.Ordinal)))
            {
                var reply = await SendToLeaderAsync(cluster, command);
                var actual = expected == "*" && !reply.StartsWith('-') ? "*" : reply;
                Assert.Equal($"{command} → {expected}", $"{command} → {actual}");
            }
        }
    }

    // Sends commands separated by semicolons on one connection, and returns the last reply. Retries when leadership
    // changes, which can happen at any moment.
    private static Task<string> SendToLeaderAsync(NamespaceCluster cluster, string command) => Eventually.WaitForAsync(
        async () =>
        {
            var leader = await cluster.WaitForStableLeaderAsync(requireCaughtUp: false);
            using var redis = await cluster.ConnectRedisAsync(leader);
            var reply = "";
            foreach (var part in command.Split("; ").TakeWhile(_ => !reply.StartsWith('-')))
            {
                reply = await redis.ExecuteAsync(part);
            }

            return reply;
        },
        reply => reply != RedisClient.Closed && reply.Split(' ')[0] is not ("-READONLY" or "-LOADING"),
        reply => reply,
        $"a reply to {command}");
}
