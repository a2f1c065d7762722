using System.Text.Json;
using KvStore.SystemTests.Crash;
using KvStore.Tests.Cli;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Upgrade;

/// <summary>Runs the last release and this build in one cluster, and opens the data of every release.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class UpgradeTests(ITestOutputHelper output) : IAsyncLifetime
{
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
        SET @fragmented {new string('x', 3_000_000)} → +OK
        SET @nul{'\0'} v → +OK
        GEOADD @places 28.86 47.01 chisinau → :1
        EVAL "for i = 1, 1100 do redis.call('HSET', ARGV[1] .. i, 'f', 1) end" 0 @many → $-1
        SCRIPT LOAD "return 1" → $40 e0e1f9fabfc9d4800c877a703b823ac0578ff8db
        SELECT 3; SET @other three → +OK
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
        APPEND @fragmented ! → :3000001
        EVAL "for i = 1, 1100 do redis.call('DEL', ARGV[1] .. i) end" 0 @many → $-1
        SELECT 3; MOVE @other 4 → :1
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
        EXISTS @renamed @deleted @many1 @many1100 → :0
        EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0 → :1
        ACL DRYRUN @user GET k → +OK
        GETRANGE @fragmented -2 -1 → $2 x!
        EVAL "return redis.call('GET', ARGV[1] .. string.char(0))" 0 @nul → $1 v
        GEOSEARCH @places FROMLONLAT 28.8 47 BYRADIUS 10 km → *1 $8 chisinau
        SELECT 4; GET @other → $5 three
        """;

    private readonly TemporaryFolder _folder = new();
    private int? _writeQuorum = 1; // Takes effect at the first use of the cluster.

    public static MatrixTheoryData<int, string> FormatsAndKinds =>
        new(Prerequisites.Releases.Keys, ["store", "backup", "snapshot"]);

    public static MatrixTheoryData<int, bool> PeerFormatsAndProxies =>
        new(Prerequisites.Releases.Keys.Where(format => format >= FormatVersions.OldestPeer), [true, false]);

    private static string LastRelease => Prerequisites.LastRelease;

    private static string ThisBuild => ProcessCluster.ThisBuild;

    private ProcessCluster Cluster =>
        field ??= new(output) { Size = 3, Build = LastRelease, WriteQuorum = _writeQuorum, WriteTimeoutMs = 2_500 };

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        await Cluster.DisposeAsync();
        _folder.Dispose();
    }

    [Theory]
    [MemberData(nameof(PeerFormatsAndProxies))]
    public async Task A_cluster_can_be_upgraded_and_rolled_back_while_clients_write(int format, bool isProxyUpgraded)
    {
        var release = Prerequisites.Releases[format];
        Cluster.Nodes.ToList().ForEach(node => node.Build = release);
        await Cluster.StartAsync();

        // The proxy of either release serves the nodes of both, so they can be upgraded in any order.
        await using var proxy = await Cluster.StartProxyAsync(isProxyUpgraded ? ThisBuild : release);
        await using var writer = new ProxyWriter(proxy, output);
        var history = new LinearizabilityWorkload(Cluster, "upgrade-", seed: 1);
        await using (history)
        {
            history.Start();
            await writer.WaitForWriteAsync();
            await RunAsync(Create, "old-", "late-");

            // A leader of the release writes to an upgraded follower.
            await ReplaceAsync(ThisBuild, Cluster.Followers[0]);
            await writer.WaitForWriteAsync();
            await RunAsync(Create, "old-leader-");

            // An upgraded leader writes to a follower of the release.
            await ReplaceAsync(ThisBuild, Cluster.Leader);
            await writer.WaitForWriteAsync();
            await RunAsync(Create, "new-leader-");
            await RunAsync(Modify, "old-", "old-leader-");

            // The format stays while one node has the release, so the others can be rolled back.
            Assert.False(HasFormat(FormatVersions.Latest));
            Assert.Contains("need all nodes to be upgraded", await SendToLeaderAsync("JSON.SET document $ [1]"));
            await ReplaceAsync(release, Cluster.Leader, Cluster.Followers[0]);
            await writer.WaitForWriteAsync();
            await RunAsync(Modify, "new-leader-");
            await RunAsync(Verify, "old-", "old-leader-", "new-leader-");

            await ReplaceAsync(ThisBuild, Cluster.Nodes);
            await writer.WaitForWriteAsync();
            if (format < FormatVersions.Latest)
            {
                await Eventually.IsTrueAsync("the new format", () => Task.FromResult(HasFormat(FormatVersions.Latest)));
            }

            await RunAsync("JSON.SET @ $ [1]; JSON.ARRAPPEND @ $ 2; JSON.GET @ → $5 [1,2]", "document");
            await RunAsync(Create, "new-");
            await RunAsync(Modify, "late-", "new-");
            await RunAsync(Verify, "old-", "old-leader-", "late-", "new-leader-", "new-");
        }

        await writer.StopAsync();
        output.WriteLine(history.Summary);
        Assert.Empty(history.FindViolations());
        await Cluster.WaitForConvergenceAsync();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Keys_that_got_a_TTL_from_one_release_are_deleted_by_the_other(bool isUpgrade)
    {
        // The releases can differ in their default for three nodes, and neither may change that of the other.
        _writeQuorum = null;
        var (before, after) = isUpgrade ? (LastRelease, ThisBuild) : (ThisBuild, LastRelease);
        Cluster.Nodes.ToList().ForEach(node => node.Build = before);
        Cluster.Followers[1].Build = LastRelease; // It keeps the cluster at a format that can be rolled back.
        await Cluster.StartAsync();
        await RunAsync("""
            SET @lasting v → +OK
            SET @string v EX 30 → +OK
            HSET @hash a 1 → :1
            HEXPIRE @hash 30 FIELDS 1 a → *1 :1
            """, "brief-");
        var writeQuorum = await GetWriteQuorumAsync();

        await ReplaceAsync(after, Cluster.Nodes);

        await WaitForKeyCountAsync(1);
        Assert.Equal("*1 $13 brief-lasting", await SendToLeaderAsync("KEYS *"));
        await Cluster.WaitForConvergenceAsync();
        Assert.Equal(writeQuorum, await GetWriteQuorumAsync());

        async Task<long> GetWriteQuorumAsync() =>
            (await Cluster.Leader.GetJsonAsync("/replication")).GetInt64("write_quorum");
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_mixed_cluster_bootstraps_adds_an_empty_member_and_flushes(bool isLeaderUpgraded)
    {
        var (leaderBuild, otherBuild) = isLeaderUpgraded ? (ThisBuild, LastRelease) : (LastRelease, ThisBuild);
        Cluster.Leader.Build = leaderBuild;
        Cluster.Followers[0].Build = otherBuild;
        Cluster.Followers[1].Build = leaderBuild;
        await Cluster.StartAsync();
        await RunAsync(Create, "data-");
        await RunAsync(Modify, "data-");

        var added = Cluster.CreateJoiningNode("added", via: Cluster.Leader);
        added.Build = otherBuild;
        Cluster.Start(added);
        await Cluster.WaitForVotersAsync(Cluster.Nodes);
        await Cluster.TransferLeadershipAsync(added);
        await RunAsync(Verify, "data-");

        Assert.Equal("+OK", await SendToLeaderAsync("FLUSHALL"));
        await WaitForKeyCountAsync(0);
        await RunAsync(Create, "data-");
        await Cluster.WaitForConvergenceAsync();
    }

    // A restored store has no log, so its data reaches the other nodes only in snapshots.
    [Theory]
    [InlineData("backup")]
    [InlineData("snapshot")]
    public async Task This_build_restores_what_the_last_release_saved_and_they_exchange_snapshots(string kind)
    {
        // The last release starts the cluster, because it cannot follow the indexes that this build would skip.
        await SaveAndRestoreAsync(kind);
        await Cluster.StartAsync();
        await ReplaceAsync(ThisBuild, Cluster.Leader);
        var wiped = Cluster.Followers[0];
        await wiped.KillAsync();
        wiped.DeleteData();
        Cluster.Start(wiped);
        await Cluster.WaitForVotersAsync(Cluster.Nodes);
        await Cluster.WaitForConvergenceAsync();
        await Cluster.TransferLeadershipAsync(Cluster.Followers[0]);
        await RunAsync(Verify, "data-");

        // Now a leader of the last release sends the snapshot.
        var replaced = Cluster.Followers[1];
        await replaced.KillAsync();
        replaced.DeleteData();
        replaced.Build = ThisBuild;
        Cluster.Start(replaced);
        await Cluster.WaitForVotersAsync(Cluster.Nodes);
        await Cluster.TransferLeadershipAsync(replaced);
        await RunAsync(Verify, "data-");
        await Cluster.WaitForConvergenceAsync();
        var installs = string.Join('\n', Cluster.Log.Find("Installed a snapshot"));
        Assert.Matches(@"follower1 \|.* from leader\.", installs);
        Assert.Matches(@"follower2 \|.* from follower1\.", installs);
    }

    [Theory]
    [MemberData(nameof(FormatsAndKinds))]
    public async Task This_build_opens_what_a_release_wrote(int format, string kind)
    {
        Cluster.Nodes.ToList().ForEach(node => node.Build = Prerequisites.Releases[format]);
        await SaveAndRestoreAsync(kind);

        Cluster.Nodes.ToList().ForEach(node => node.Build = ThisBuild);
        await Cluster.StartAsync();

        await RunAsync(Verify, "data-");
        Assert.Equal("+OK", await SendToLeaderAsync("CONFIG SET maxmemory 1gb"));
        await RunAsync(Create, "new-");
        await Cluster.WaitForConvergenceAsync();
    }

    [Fact]
    public async Task A_node_of_a_release_before_the_last_is_refused()
    {
        Cluster.Nodes.ToList().ForEach(node => node.Build = ThisBuild);
        await Cluster.StartAsync();

        var outdated = Cluster.Followers[0];
        await outdated.KillAsync();
        outdated.DeleteData();
        outdated.Build = Prerequisites.Releases.Values.ElementAt(^2);
        Cluster.Start(outdated);

        await Cluster.Log.WaitForAsync("too old to share a cluster");
    }

    private bool HasFormat(int format) => Cluster.Log.Find($"Upgraded the cluster to format {format}").Count > 0;

    // Writes data, and kills the cluster. It then has its stores, or one restored from a backup or a snapshot.
    private async Task SaveAndRestoreAsync(string kind)
    {
        var file = Path.Combine(_folder.Path, "old.snap");
        Cluster.Settings["BACKUP_URL"] = Path.Combine(_folder.Path, "backups");
        await Cluster.StartAsync();
        await RunAsync(Create, "data-");
        await RunToolAsync("backup", "create");
        await RunAsync(Modify, "data-");
        await RunToolAsync("snapshot", "save", "--node", Cluster.Leader.Url, file);
        await WaitUntilArchivedAsync();
        await Task.WhenAll(Cluster.Nodes.Select(node => node.KillAsync()));
        if (kind == "store")
        {
            return;
        }

        Cluster.Nodes.ToList().ForEach(node => node.DeleteData());

        string[] source = kind == "snapshot" ? [file] : [];
        await RunToolAsync([kind, "restore", .. source, "--data", Cluster.Leader.DataDirectory]);
    }

    // Restarts nodes from another build, and waits for the preferred leader, so that the leader's release is known.
    private async Task ReplaceAsync(string build, params IEnumerable<ProcessNode> nodes)
    {
        foreach (var node in nodes)
        {
            await node.StopAsync();
            node.Build = build;
            Cluster.Start(node);
            await Cluster.WaitForStableLeaderAsync(requireCaughtUp: false);
        }

        await Cluster.TransferLeadershipAsync(Cluster.Leader);
    }

    private async Task<JsonElement> RunToolAsync(params string[] arguments)
    {
        var variables = Cluster.ToolVariables.ToDictionary(pair => pair.Key, string? (pair) => pair.Value);
        return (await KvStoreCli.RunAsync([.. arguments, "--json"], variables)).AssertSuccess().Json;
    }

    private async Task WaitUntilArchivedAsync()
    {
        var index = await Cluster.GetLastIndexAsync();
        await Eventually.IsTrueAsync($"index {index} to be archived", async () =>
        {
            var backups = (await RunToolAsync("backup", "list")).GetArray("clusters").Single();
            return backups.GetArray("ranges").Any(range => range.GetInt64("last_index") >= index);
        });
    }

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
