using System.Security.Cryptography;
using KvStore.Tests.Api;
using StackExchange.Redis;

namespace KvStore.Tests.Redis;

/// <summary>Tests ACL users and their permissions.</summary>
[Collection(FlushableCluster.Name)]
public sealed class AclTests(FlushableCluster cluster)
{
    /// <summary>The subject and the text of each <see cref="ReplyTable"/>.</summary>
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "ACL rules", """
            ACL WHOAMI → $7 default
            ACL USERS → *1 $7 default
            ACL LIST → *1 $51 user default on nopass sanitize-payload ~* &* +@all
            ACL SETUSER ana → +OK
            ACL SETUSER ana on >pw ~a:* %R~b %W~c &news:* +@read +set -GET +CONFIG|GET → +OK
            ACL SETUSER ana >pw %W~b <pw nopass "(%R~d +get)" (~e +set) → +OK
            ACL SETUSER ana clearselectors resetkeys resetchannels resetpass -@all +get +get -get +config|get +config
                → +OK
            ACL SETUSER ana allkeys allchannels allcommands -@dangerous -debug → +OK
            ACL SETUSER ana reset #2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881 → +OK
            ACL SETUSER ana on foo → -ERR Error in ACL SETUSER modifier 'foo': Syntax error
            ACL SETUSER ana +foo → -ERR Error in ACL SETUSER modifier '+foo': Unknown command or category name in ACL
            ACL SETUSER ana +@foo →
                -ERR Error in ACL SETUSER modifier '+@foo': Unknown command or category name in ACL
            ACL SETUSER ana +config|foo →
                -ERR Error in ACL SETUSER modifier '+config|foo': Unknown command or category name in ACL
            ACL SETUSER ana -get|x →
                -ERR Error in ACL SETUSER modifier '-get|x': Unknown command or category name in ACL
            ACL SETUSER ana (>pw) → -ERR Error in ACL SETUSER modifier '(>pw)': Syntax error
            ACL SETUSER ana "~a b" → -ERR Error in ACL SETUSER modifier '~a b': Syntax error
            ACL SETUSER ana (+get ~a → -ERR Unmatched parenthesis in acl selector starting at '(+get'.
            ACL SETUSER "a b" on → -ERR Usernames can't contain spaces or null characters
            ACL GETUSER nobody → $-1
            ACL DELUSER nobody ana → :1
            ACL DELUSER default → -ERR The 'default' user cannot be removed
            ACL USERS → *1 $7 default
            ACL CAT hyperlog → -ERR Unknown category 'hyperlog'
            ACL DRYRUN nobody GET a → -ERR User 'nobody' not found
            ACL DRYRUN default FOO a → -ERR Command 'FOO' not found
            ACL DRYRUN default GET → -ERR wrong number of arguments for 'get' command
            ACL DRYRUN default GET a → +OK
            ACL FOO → -ERR unknown subcommand 'FOO'. Try ACL HELP.
            ACL LIST x → -ERR wrong number of arguments for 'acl|list' command
            """
        },
        {
            "ACL enforcement", """
            MSET a:1 1 b 2 → +OK
            ZADD a:z 1 m → :1
            ACL SETUSER ana on >pw %R~a:* %W~w:* ~x &news:* +@all -config|get -keys -@scripting +eval → +OK
            AUTH ana no → -WRONGPASS invalid username-password pair or user is disabled.
            AUTH nobody pw → -WRONGPASS invalid username-password pair or user is disabled.
            AUTH ana pw → +OK
            ACL WHOAMI → $3 ana
            GET a:1 → $1 1
            GET b → -NOPERM No permissions to access a key
            SET a:1 2 → -NOPERM No permissions to access a key
            SET w:1 2 → +OK
            SET w:1 2 GET → -NOPERM No permissions to access a key
            GET w:1 → -NOPERM No permissions to access a key
            TYPE w:1 → +string
            INCR w:1 → -NOPERM No permissions to access a key
            APPEND w:1 3 → :2
            COPY a:1 w:2 → :1
            COPY w:1 x → -NOPERM No permissions to access a key
            RENAME x w:1 → -ERR no such key
            MGET a:1 b → -NOPERM No permissions to access a key
            MSET w:1 1 a:1 1 → -NOPERM No permissions to access a key
            EXISTS w:1 b → -NOPERM No permissions to access a key
            DEL w:1 → :1
            BITFIELD a:1 GET u8 0 → *1 :49
            BITFIELD a:1 SET u8 0 1 → -NOPERM No permissions to access a key
            ZUNIONSTORE w:z 2 a:z b → -NOPERM No permissions to access a key
            ZUNIONSTORE w:z 1 a:z → :1
            ZUNIONSTORE a:z 1 a:z → -NOPERM No permissions to access a key
            SORT a:z BY nosort → *1 $1 m
            SORT a:z BY a:* ALPHA → -ERR BY option of SORT denied due to insufficient ACL permissions.
            SORT a:z BY nosort GET # → -ERR GET option of SORT denied due to insufficient ACL permissions.
            SORT a:z BY nosort STORE b → -NOPERM No permissions to access a key
            SORT a:z BY nosort STORE w:s → :1
            GEORADIUS a:z 0 0 1 km STORE b → -NOPERM No permissions to access a key
            XREAD COUNT 1 STREAMS a:s b 0 0 → -NOPERM No permissions to access a key
            XREADGROUP GROUP g c STREAMS b > → -NOPERM No permissions to access a key
            OBJECT ENCODING b → -NOPERM No permissions to access a key
            BLPOP b 0 → -NOPERM No permissions to access a key
            WATCH b → -NOPERM No permissions to access a key
            EVAL "return 1" 1 a:1 → -NOPERM No permissions to access a key
            EVAL "return redis.call('GET', 'a:1')" 0 → $1 1
            EVAL "return redis.pcall('GET', 'b').err" 0 →
                $57 ERR ACL failure in script: No permissions to access a key
            EVAL "return redis.pcall('PUBLISH', 'c', 1).err" 0 →
                $61 ERR ACL failure in script: No permissions to access a channel
            EVALSHA x 0 → -NOPERM User ana has no permissions to run the 'evalsha' command
            SCRIPT LOAD x → -NOPERM User ana has no permissions to run the 'script|load' command
            KEYS * → -NOPERM User ana has no permissions to run the 'keys' command
            config get x → -NOPERM User ana has no permissions to run the 'config|get' command
            CONFIG RESETSTAT → +OK
            PUBLISH news:1 x → :0
            PUBLISH c x → -NOPERM No permissions to access a channel
            SUBSCRIBE news:1 c → -NOPERM No permissions to access a channel
            PSUBSCRIBE news:1* → -NOPERM No permissions to access a channel
            MULTI → +OK
            GET a:1 → +QUEUED
            GET b → -NOPERM No permissions to access a key
            EXEC → -EXECABORT Transaction discarded because of previous errors.
            HELLO 2 AUTH ana no → -WRONGPASS invalid username-password pair or user is disabled.
            RESET → +RESET
            ACL WHOAMI → $7 default
            ACL DRYRUN ana GET b → $49 User ana has no permissions to access the 'b' key
            ACL DRYRUN ana KEYS * → $53 User ana has no permissions to run the 'keys' command
            ACL DRYRUN ana PUBLISH c x → $53 User ana has no permissions to access the 'c' channel
            ACL SETUSER ana reset (+get ~a) (+set ~b) → +OK
            ACL DRYRUN ana GET a → +OK
            ACL DRYRUN ana GET b → $49 User ana has no permissions to access the 'b' key
            ACL DRYRUN ana SET b 1 → +OK
            ACL DRYRUN ana COPY a b → $53 User ana has no permissions to run the 'copy' command
            ACL DELUSER ana → :1
            """
        },
        {
            "SORT with selectors", """
            RPUSH sorted 1 → :1
            SET secret:1 x → +OK
            ACL SETUSER ana on >pw ~sorted +sort "(%R~* +strlen)" "(%R~* +sort_ro)" → +OK
            AUTH ana pw → +OK
            SORT sorted → *1 $1 1
            SORT sorted GET secret:* → -ERR GET option of SORT denied due to insufficient ACL permissions.
            SORT sorted BY secret:* ALPHA → -ERR BY option of SORT denied due to insufficient ACL permissions.
            SORT_RO sorted GET secret:* → *1 $1 x
            RESET → +RESET
            DEL sorted secret:1 → :2
            ACL DELUSER ana → :1
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public async Task Replies_match_those_of_Redis(string subject, string table) =>
        await ReplyTable.AssertRepliesAsync(cluster.GetRedisPort("leader"), subject, table);

    [Fact]
    public async Task Too_many_rules_are_refused_even_if_they_repeat_each_other()
    {
        // The users may take 2 MiB of this.
        await using var own =
            await TestCluster.StartAsync(new() { Size = 2, Settings = { ["CLIENT_MEMORY_MB"] = "64" } });
        var rules = string.Concat(Enumerable.Repeat($" ~{new string('a', 100_000)}", 21));
        var reply = await own.Leader.ExecuteAsync($"ACL SETUSER verbose{rules}");
        Assert.Matches("^-ERR the users and their rules are too large: 2101365 bytes.*CLIENT_MEMORY_MB$", reply);
    }

    [Fact]
    public async Task Every_node_disconnects_a_client_that_loses_its_user_or_a_subscribed_channel()
    {
        using var admin = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        foreach (var node in (string[])["leader", "follower1"])
        {
            await admin.ExecuteAsync("ACL SETUSER ana on >pw ~* &* +@all");
            await admin.ExecuteAsync("ACL SETUSER ion on >pw ~* &* +@all");
            // Otherwise a follower could still have the previous round's users.
            await cluster.Nodes.WaitUntilVisibleEverywhereAsync();
            using var idle = await LogInAsync(node, "ana");
            using var subscriber = await LogInAsync(node, "ion");
            using var blocked = await LogInAsync("leader", "ana");
            Assert.Equal("*3 $9 subscribe $4 news :1", await subscriber.ExecuteAsync("SUBSCRIBE news"));
            await blocked.SendAsync(RedisClient.Encode("BLPOP none 0"));
            await WaitForBlockedClientAsync(admin);

            Assert.Equal("+OK", await admin.ExecuteAsync("ACL SETUSER ion resetchannels &other"));
            Assert.Equal(":1", await admin.ExecuteAsync("ACL DELUSER ana"));
            // A new user with the same name.
            Assert.Equal("+OK", await admin.ExecuteAsync("ACL SETUSER ana on >pw ~* &* +@all"));

            Assert.Null(await idle.ReadReplyAsync());
            Assert.Null(await subscriber.ReadReplyAsync());
            await blocked.ReadReplyAsync();
            Assert.Null(await blocked.ReadReplyAsync());
            Assert.Equal(":2", await admin.ExecuteAsync("ACL DELUSER ana ion"));
        }
    }

    [Fact]
    public async Task A_permission_change_applies_to_queued_and_blocked_commands()
    {
        using var admin = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await admin.ExecuteAsync("ACL SETUSER ana on >pw ~* &* +@all");
        using var blocked = await LogInAsync("leader", "ana");
        using var client = await LogInAsync("leader", "ana");
        Assert.Equal(("+OK", "+QUEUED"), (await client.ExecuteAsync("MULTI"), await client.ExecuteAsync("GET a")));
        await admin.ExecuteAsync("DEL list");
        await blocked.SendAsync(RedisClient.Encode("BLPOP list 0"));
        await WaitForBlockedClientAsync(admin);

        await admin.ExecuteAsync("ACL SETUSER ana resetkeys ~other");
        await admin.ExecuteAsync("RPUSH list 1");

        Assert.Equal("-NOPERM No permissions to access a key", await blocked.ReadReplyAsync());
        Assert.Equal("*1 -NOPERM No permissions to access a key", await client.ExecuteAsync("EXEC"));
        Assert.Equal("-NOPERM No permissions to access a key", await client.ExecuteAsync("GET a"));
        Assert.Equal((":1", ":1"), (await admin.ExecuteAsync("DEL list"), await admin.ExecuteAsync("ACL DELUSER ana")));
    }

    [Fact]
    public async Task Commands_pipelined_before_AUTH_execute_as_the_previous_user()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("ACL SETUSER ana on >pw +@all");
        string[] commands =
        [
            .. Enumerable.Repeat((string[])["MULTI", "INCR count", "EXEC"], 50).SelectMany(words => words),
            "AUTH ana pw"
        ];
        // Each transaction conflicts with the next, which forces re-execution.
        await client.SendAsync(commands.SelectMany(RedisClient.Encode).ToArray());

        for (var i = 1; i <= 50; i++)
        {
            Assert.Equal(
                ("+OK", "+QUEUED", $"*1 :{i}"),
                (await client.ReadReplyAsync(), await client.ReadReplyAsync(), await client.ReadReplyAsync()));
        }

        Assert.Equal("+OK", await client.ReadReplyAsync());
        Assert.Equal("-NOPERM No permissions to access a key", await client.ExecuteAsync("INCR count"));
        using var admin = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        Assert.Equal(
            (":1", ":1"), (await admin.ExecuteAsync("DEL count"), await admin.ExecuteAsync("ACL DELUSER ana")));
    }

    [Fact]
    public async Task A_binary_password_is_rejected_as_text_but_accepted_as_a_hash()
    {
        byte[] password = [0xff, 0xfe];
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.SendAsync(
            (byte[])[.. "*4\r\n$3\r\nACL\r\n$7\r\nSETUSER\r\n$3\r\nana\r\n$3\r\n>"u8, .. password, .. "\r\n"u8]);
        Assert.StartsWith(
            "-ERR User names and rules must be valid UTF-8", await client.ReadReplyAsync(), StringComparison.Ordinal);

        var hash = Convert.ToHexStringLower(SHA256.HashData(password));
        Assert.Equal("+OK", await client.ExecuteAsync($"ACL SETUSER ana on #{hash} +@all"));
        await client.SendAsync((byte[])[.. "*3\r\n$4\r\nAUTH\r\n$3\r\nana\r\n$2\r\n"u8, .. password, .. "\r\n"u8]);
        Assert.Equal("+OK", await client.ReadReplyAsync());
        Assert.Equal(":1", await client.ExecuteAsync("ACL DELUSER ana"));
    }

    [Fact]
    public async Task The_ACL_log_truncates_long_names()
    {
        using var admin = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await admin.ExecuteAsync("ACL SETUSER ana on >pw +@all");
        using var client = await LogInAsync("leader", "ana");
        var name = new string('k', 1_000_000);
        Assert.Equal("-NOPERM No permissions to access a key", await client.ExecuteAsync($"GET {name}"));
        Assert.StartsWith("-WRONGPASS", await client.ExecuteAsync($"AUTH {name} pw"), StringComparison.Ordinal);

        var log = await admin.ExecuteAsync("ACL LOG 2");
        Assert.Contains("kkk", log, StringComparison.Ordinal);
        Assert.True(log.Length < 10_000, $"The log has {log.Length} characters.");
        Assert.Equal(":1", await admin.ExecuteAsync("ACL DELUSER ana"));
    }

    [Fact]
    public async Task Users_survive_a_failover_and_reach_a_wiped_node()
    {
        await using var nodes =
            await TestCluster.StartAsync(new TestCluster { Size = 3, Settings = new() { ["WRITE_QUORUM"] = "1" } });
        using (var admin = await RedisClient.ConnectAsync(nodes.GetRedisPort("leader")))
        using (var anonymous = await RedisClient.ConnectAsync(nodes.GetRedisPort("follower1")))
        {
            await admin.ExecuteAsync("ACL SETUSER ana on >pw ~a %R~b +@all");
            Assert.Equal("+PONG", await anonymous.ExecuteAsync("PING"));
            await admin.ExecuteAsync("ACL SETUSER default off");
            // Clients without a password are disconnected, except the one that made the change.
            Assert.Null(await anonymous.ReadReplyAsync());
            Assert.Equal("$-1", await admin.ExecuteAsync("GET a"));
        }

        await nodes.StopNodeAsync("leader");
        var newLeader = await nodes.WaitForLeaderAsync();
        using (var client = await RedisClient.ConnectAsync(nodes.GetRedisPort(newLeader.Id)))
        {
            Assert.Equal("-NOAUTH Authentication required.", await client.ExecuteAsync("GET a"));
            Assert.Equal("+OK", await client.ExecuteAsync("AUTH ana pw"));
            Assert.Equal("+OK", await client.ExecuteAsync("SET a 1"));
            Assert.Equal("-NOPERM No permissions to access a key", await client.ExecuteAsync("SET b 1"));
            Assert.Equal("+OK", await client.ExecuteAsync("ACL SETUSER ana resetkeys ~b"));
        }

        await nodes.StartNodeAsync("leader", wipeData: true);
        await nodes.WaitUntilHealthyAsync();
        using var wiped = await RedisClient.ConnectAsync(nodes.GetRedisPort("leader"));
        Assert.Equal("-NOAUTH Authentication required.", await wiped.ExecuteAsync("GET a"));
        Assert.Equal("+OK", await wiped.ExecuteAsync("AUTH ana pw"));
        Assert.Equal("-NOPERM No permissions to access a key", await wiped.ExecuteAsync("GET a"));
        Assert.Equal("+OK", await wiped.ExecuteAsync("SET b 1"));
    }

    [Fact]
    public async Task StackExchange_Redis_works_for_a_user_with_a_key_pattern()
    {
        using var admin = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await admin.ExecuteAsync("ACL SETUSER shop on >pw ~shop:* &shop:* +@all -@dangerous +info");
        await cluster.Nodes.WaitUntilVisibleEverywhereAsync();
        var options = ConfigurationOptions.Parse(
            string.Join(',', cluster.Nodes.Nodes.Select(node => $"127.0.0.1:{cluster.GetRedisPort(node.Id)}")));
        options.User = "shop";
        options.Password = "pw";
        options.SyncTimeout = 60_000;
        using (var client = await ConnectionMultiplexer.ConnectAsync(options))
        {
            var database = client.GetDatabase();
            Assert.True(await database.StringSetAsync("shop:city", "Soroca"));
            Assert.Equal("Soroca", await database.StringGetAsync("shop:city"));
            var denial = await Assert.ThrowsAsync<RedisServerException>(() => database.StringSetAsync("city", "Orhei"));
            Assert.Equal("NOPERM No permissions to access a key", denial.Message);
        }

        Assert.Equal(":1", await admin.ExecuteAsync("ACL DELUSER shop"));
    }

    private static Task WaitForBlockedClientAsync(RedisClient admin) => Eventually.IsTrueAsync(
        "the client to block",
        async () => (await admin.ExecuteAsync("INFO clients")).Contains("blocked_clients:1", StringComparison.Ordinal));

    private async Task<RedisClient> LogInAsync(string node, string user)
    {
        var client = await RedisClient.ConnectAsync(cluster.GetRedisPort(node));
        await Eventually.IsTrueAsync(
            $"{node} to know {user}", async () => await client.ExecuteAsync($"AUTH {user} pw") == "+OK");
        return client;
    }
}
