using System.Net;
using KvStore.SystemTests.Crash;
using KvStore.Tests.Redis;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Upgrade;

/// <summary>Runs the last release and this build in one cluster.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class UpgradeTests(ITestOutputHelper output) : IAsyncLifetime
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

    private ProcessCluster Cluster =>
        field ??= new(output) { Build = Prerequisites.LastRelease, WriteQuorum = 3, WriteTimeoutMs = 2_500 };

    // While the last node runs the last release, the format is not raised.
    private IEnumerable<ProcessNode> MiddleNodes => Cluster.Followers.SkipLast(1);

    public Task InitializeAsync() => Cluster.StartAsync();

    public async Task DisposeAsync() => await Cluster.DisposeAsync();

    [Fact]
    public async Task A_cluster_can_be_upgraded_and_rolled_back_while_clients_write()
    {
        var lastRelease = Prerequisites.LastRelease;
        var history = new LinearizabilityWorkload(Cluster, "upgrade-", seed: 1) { HasRedisReads = false };
        await using (history)
        {
            history.Start();
            await RunAsync(Create, "old-");

            // A leader of the last release writes to upgraded followers.
            await ReplaceAsync(ProcessCluster.ThisBuild, MiddleNodes);
            await RunAsync(Create, "old-leader-", "late-");

            // An upgraded leader writes to a follower of the last release.
            await ReplaceAsync(ProcessCluster.ThisBuild, [Cluster.Leader]);
            await RunAsync(Create, "new-leader-");
            await RunAsync(Modify, "old-", "old-leader-");

            // Roll back. The last release must read and modify what this build wrote.
            await ReplaceAsync(lastRelease, [Cluster.Leader, .. MiddleNodes]);
            await RunAsync(Modify, "new-leader-");
            await RunAsync(Verify, "old-", "old-leader-", "new-leader-");
            await RunAsync("""
                SET @string v EX 20 → +OK
                HSET @hash a 1 → :1
                HEXPIRE @hash 20 FIELDS 1 a → *1 :1
                """, "brief-");

            await ReplaceAsync(ProcessCluster.ThisBuild, Cluster.Nodes);
            await WaitForLatestFormatAsync();
            await RunAsync(Create, "new-");
            await RunAsync(Modify, "late-", "new-");
            await RunAsync(Verify, "old-", "old-leader-", "new-leader-", "late-", "new-");
        }

        output.WriteLine(history.Summary);
        Assert.Empty(history.FindViolations());
        await Eventually.IsTrueAsync(
            "the TTLs of the last release to run out",
            async () => await SendToLeaderAsync("EXISTS brief-string brief-hash") == ":0");
        var keys = await SendToLeaderAsync("KEYS *");
        await WaitForKeyCountAsync(int.Parse(keys.Split(' ')[0][1..]));
        await Cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task FLUSHALL_empties_every_node_at_each_stage_of_an_upgrade()
    {
        await RunAsync(Create, "flushed-");

        await ReplaceAsync(ProcessCluster.ThisBuild, MiddleNodes);
        await FlushAndRefillAsync();

        await ReplaceAsync(ProcessCluster.ThisBuild, [Cluster.Leader]);
        await FlushAndRefillAsync();

        await ReplaceAsync(ProcessCluster.ThisBuild, [Cluster.Nodes[^1]]);
        await WaitForLatestFormatAsync();
        await FlushAndRefillAsync();
        await Cluster.WaitForConvergenceAsync();

        async Task FlushAndRefillAsync()
        {
            await WaitForKeyCountAsync(CreatedKeyCount);
            Assert.Equal("+OK", await SendToLeaderAsync("FLUSHALL"));
            await WaitForKeyCountAsync(0);
            await RunAsync(Create, "flushed-");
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
        await RunAsync(Create, "old-");
        await RunAsync(Modify, "old-");
        await ReplaceAsync(ProcessCluster.ThisBuild, [.. MiddleNodes, Cluster.Leader]);

        foreach (var write in newWrites)
        {
            Assert.StartsWith(Refusal, await SendToLeaderAsync(write), StringComparison.Ordinal);
        }

        // An empty database can be read, and flushing it must not touch database 0.
        await RunAsync("""
            SELECT 1; GET old-text → $-1
            SELECT 1; FLUSHDB → +OK
            """, "");
        await RunAsync(Verify, "old-");
        await WaitForKeyCountAsync(CreatedKeyCount - 1);

        await ReplaceAsync(ProcessCluster.ThisBuild, [Cluster.Nodes[^1]]);
        await WaitForLatestFormatAsync();
        await RunAsync(Verify, "old-");
        foreach (var write in newWrites)
        {
            Assert.DoesNotMatch("^-", await SendToLeaderAsync(write));
        }

        // Undoing the swap and the move must bring back the old data with its TTLs.
        await RunAsync($"""
            DBSIZE → :0
            SELECT 3; DBSIZE → :{CreatedKeyCount + 1}
            SELECT 3; EXISTS {BinaryKey} "" → :2
            SELECT 1; EXPIRETIME one → :33000000000
            SELECT 2; HEXPIRETIME old-hash FIELDS 1 a → *1 :33000000000
            SELECT 4; GET four → $1 4
            SWAPDB 0 3 → +OK
            SELECT 1; MOVE old-expiring 0 → :1
            """, "");
        await RunAsync(Verify, "old-");
        await Cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task Membership_changes_are_refused_until_every_node_is_upgraded()
    {
        var lastNode = Cluster.Nodes[^1];
        await RunAsync(Create, "old-");
        await RunAsync(Modify, "old-");
        await ReplaceAsync(ProcessCluster.ThisBuild, [.. MiddleNodes, Cluster.Leader]);

        ApiResponse?[] refusals =
        [
            await Cluster.TryAddMemberAsync(Cluster.Leader, "new", "http://127.0.0.1:1"),
            await Cluster.TryRemoveMemberAsync(Cluster.Leader, lastNode.Id),
        ];
        Assert.All(refusals, refusal => Assert.Equal(HttpStatusCode.Conflict, refusal?.Status));
        Assert.All(refusals, refusal => Assert.Contains("upgrade", refusal?.Text, StringComparison.OrdinalIgnoreCase));

        await ReplaceAsync(ProcessCluster.ThisBuild, [lastNode]);
        await WaitForLatestFormatAsync();
        await Cluster.RemoveMemberEventuallyAsync(Cluster.Leader, lastNode.Id);
        await Cluster.WaitForVotersAsync([.. Cluster.Nodes.SkipLast(1)]);

        // This node has no NODES, so it depends on the addresses that the upgrade has put into the log.
        await lastNode.KillAsync();
        lastNode.DeleteData();
        lastNode.JoinUrl = Cluster.Nodes[1].Url;
        Cluster.Start(lastNode);
        await Cluster.WaitForVotersAsync(Cluster.Nodes);
        await Cluster.TransferLeadershipAsync(lastNode);
        await RunAsync(Verify, "old-");
        await Cluster.WaitForConvergenceAsync();
    }

    // Restarts nodes from another build, and waits for the preferred leader, so that the leader's release is known.
    private async Task ReplaceAsync(string build, IEnumerable<ProcessNode> nodes)
    {
        foreach (var group in nodes.Chunk(MaxNodesDown))
        {
            await Task.WhenAll(group.Select(async node =>
            {
                await node.StopAsync();
                node.Build = build;
                Cluster.Start(node);
            }));
            await Cluster.WaitForStableLeaderAsync(requireCaughtUp: false);
        }

        await Eventually.IsTrueAsync(
            "the preferred leader to lead",
            async () => await Cluster.WaitForStableLeaderAsync(requireCaughtUp: false) == Cluster.Leader);
    }

    private Task WaitForLatestFormatAsync() => Eventually.IsTrueAsync(
        "the format to be raised",
        () => Task.FromResult(Cluster.Log.Find($"Upgraded the cluster to format {FormatVersions.Latest}.").Count > 0));

    // The digest counts the stored keys, so it agrees with DBSIZE only after active expiration has done its work.
    private async Task WaitForKeyCountAsync(int expected)
    {
        foreach (var node in Cluster.Nodes)
        {
            await Eventually.WaitForAsync(
                () => CountKeysAsync(node),
                counts => counts == ($":{expected}", expected),
                counts => $"{counts}",
                $"{expected} keys on {node}");
        }

        async Task<(string DbSize, int Stored)> CountKeysAsync(ProcessNode node)
        {
            var digest = await node.GetJsonAsync("/replication/digest");
            return (await node.ExecuteAsync("DBSIZE"), digest.GetProperty("count").GetInt32());
        }
    }

    // Runs a reply table once for each prefix. The expected reply * accepts anything but an error.
    private async Task RunAsync(string table, params string[] prefixes)
    {
        foreach (var prefix in prefixes)
        {
            foreach (var (command, expected) in ReplyTable.Parse(table.Replace("@", prefix, StringComparison.Ordinal)))
            {
                var reply = await SendToLeaderAsync(command);
                var actual = expected == "*" && !reply.StartsWith('-') ? "*" : reply;
                Assert.Equal($"{command} → {expected}", $"{command} → {actual}");
            }
        }
    }

    // Sends commands separated by semicolons on one connection, and returns the last reply. Retries when leadership
    // changes, which can happen at any moment.
    private Task<string> SendToLeaderAsync(string command) => Eventually.WaitForAsync(
        async () =>
        {
            var leader = await Cluster.WaitForStableLeaderAsync(requireCaughtUp: false);
            using var redis = await leader.ConnectRedisAsync();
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
