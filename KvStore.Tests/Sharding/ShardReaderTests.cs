using KvStore.Node.Redis;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;
using AclCategories = KvStore.Commands.AclCategories;

namespace KvStore.Tests.Sharding;

/// <summary>The reader endpoints of two shards. The first has the key <c>b</c>, and the second <c>a</c>.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ShardReaderTests
{
    // The replies have the shapes of those of Redis 8.8.
    [Fact]
    public async Task The_reader_endpoint_is_the_replica_of_its_shard()
    {
        await using TestShard first = CreateShard("shard1"), second = new("shard2");
        await TestShard.StartAllAsync(first, second);
        using var reader = await RedisClient.ConnectAsync(first.ReaderPort);
        await Eventually.IsTrueAsync("the reader to serve", async () => await reader.ExecuteAsync("GET b") == "$-1");
        var masterId = (await first.Primary.ExecuteAsync("CLUSTER MYID"))[4..];
        var id = (await reader.ExecuteAsync("CLUSTER MYID"))[4..];

        var slots = await second.WaitForAsync("CLUSTER SLOTS", id);
        Assert.StartsWith(
            $"*2 *4 :0 :8191 *4 $9 127.0.0.1 :{first.Primary.RedisPort} $40 {masterId} *0 "
            + $"*4 $9 127.0.0.1 :{first.ReaderPort} $40 {id} *0 *3 :8192 ",
            slots);
        Assert.Equal(slots, await reader.ExecuteAsync("CLUSTER SLOTS"));
        Assert.Contains(
            $"{id} $4 port :{first.ReaderPort} $2 ip $9 127.0.0.1 $8 endpoint $9 127.0.0.1 $4 role $7 replica ",
            await second.Primary.ExecuteAsync("CLUSTER SHARDS"));
        Assert.Contains("known_nodes:3\r\ncluster_size:2", await reader.ExecuteAsync("CLUSTER INFO"));
        Assert.Equal(
            await first.Primary.ExecuteAsync("CLUSTER MYSHARDID"), await reader.ExecuteAsync("CLUSTER MYSHARDID"));

        var node = $@"{id} 127.0.0.1:{first.ReaderPort}@\d+";
        var role = $@"slave {masterId} 0 0 \d+ connected";
        Assert.Matches($@" master .*\n{node} myself,{role}\n", await reader.ExecuteAsync("CLUSTER NODES"));
        Assert.Matches($@" myself,master .*\n{node} {role}\n", await first.Primary.ExecuteAsync("CLUSTER NODES"));
        Assert.Matches($@"^\*1 \S+ {node} myself,{role}\z", await reader.ExecuteAsync($"CLUSTER REPLICAS {masterId}"));
        Assert.Matches($@"^\*1 \S+ {node} {role}\z", await second.Primary.ExecuteAsync($"CLUSTER SLAVES {masterId}"));
        Assert.Equal("-ERR The specified node is not a master", await reader.ExecuteAsync($"CLUSTER REPLICAS {id}"));

        Assert.Equal($"-MOVED 3300 {first.RedisAddress}", await reader.ExecuteAsync("SET b 1"));
        Assert.Equal($"-MOVED 15495 {second.RedisAddress}", await reader.ExecuteAsync("GET a"));
        Assert.StartsWith("-READONLY", await reader.ExecuteAsync("FLUSHALL"));

        await using var redis = await ConnectionMultiplexer.ConnectAsync($"{second.RedisAddress},syncTimeout=90000");
        var database = redis.GetDatabase();
        await database.StringSetAsync("b", "1");
        var value = await Eventually.SucceedsAsync(() => database.StringGetAsync("b", CommandFlags.DemandReplica));
        Assert.Equal("1", value.ToString());
    }

    [Fact]
    public async Task A_command_works_on_every_endpoint_to_which_its_tips_send_it()
    {
        await using var shard = CreateShard("shard1");
        await TestShard.StartAllAsync(shard);
        using var primary = await shard.Primary.ConnectRedisAsync();
        using var reader = await RedisClient.ConnectAsync(shard.ReaderPort);
        await Eventually.IsTrueAsync("the reader to serve", async () => await reader.ExecuteAsync("GET b") == "$-1");
        var arguments = new Dictionary<string, string>
        {
            ["acl|deluser"] = "ana",
            ["acl|setuser"] = "ana",
            ["client|setinfo"] = "lib-name test",
            ["client|setname"] = "test",
            ["commandlog|get"] = "1 large-reply",
            ["commandlog|len"] = "large-request",
            ["commandlog|reset"] = "slow",
            ["config|set"] = "maxmemory 1gb",
            ["function|delete"] = "none",
            ["function|load"] = "\"#!lua name=l\nredis.register_function('f', function() return 1 end)\"",
            ["function|restore"] = "x",
            ["keys"] = "*",
            ["latency|history"] = "command",
            ["script|exists"] = "x",
            ["script|load"] = "\"return 1\"",
            ["wait"] = "0 0",
            ["waitaof"] = "0 0 0",
        };
        var commands = BuiltInCommands.Table.All
            .Select(CommandDescription.Of)
            .SelectMany(command => command.Subcommands.Prepend(command))
            .Where(command => CommandTips.Find(command.Name).Any(tip => tip.StartsWith("request_policy:all_")));
        var failures = new SortedSet<string>();

        foreach (var command in commands)
        {
            // A client that reads from replicas also sends them the reads that are for all shards.
            var request = $"{command.Name.Replace('|', ' ')} {arguments.GetValueOrDefault(command.Name)}".TrimEnd();
            var reachesReader = CommandTips.Find(command.Name).Contains("request_policy:all_nodes")
                || command.Categories.HasFlag(AclCategories.Read);
            foreach (var client in reachesReader ? [reader, primary] : new[] { primary })
            {
                if (await client.ExecuteAsync(request) is ['-', .. var error])
                {
                    failures.Add($"{command.Name} {error.Split(' ')[0]}");
                }
            }
        }

        // On Redis these fail too: there is no configuration file, no such library or payload, and no running script.
        string[] expected =
        [
            "config|rewrite ERR", "function|delete ERR", "function|kill NOTBUSY", "function|restore ERR",
            "script|kill NOTBUSY",
        ];
        Assert.Equal(string.Join(", ", expected), string.Join(", ", failures));
    }

    [Fact]
    public async Task An_address_that_two_shards_claim_is_not_listed_until_one_changes_it()
    {
        await using TestShard first = new("shard1"), second = new("shard2");
        first.Nodes.Settings["READER_ADDRESS"] = "[::1]:6391";
        second.Nodes.Settings["READER_ADDRESS"] = "[::1]:6391";
        await TestShard.StartAllAsync(first, second);
        Assert.DoesNotContain("slave", await first.Primary.ExecuteAsync("CLUSTER NODES"));

        second.Nodes.Settings["READER_ADDRESS"] = "[::1]:6491";
        await second.RestartAsync(first, second);

        Assert.Contains("$3 ::1 :6391 ", await first.WaitForAsync("CLUSTER SLOTS", "$3 ::1 :6491 "));
    }

    [Fact]
    public async Task No_reader_endpoint_returns_a_stale_value_while_a_slot_moves_there_and_back()
    {
        await using TestShard first = CreateShard("shard1"), second = CreateShard("shard2");
        await TestShard.StartAllAsync(first);
        await second.StartAsync(first, second);
        await first.Nodes.SetLagAsync(0, 20);
        await second.Nodes.SetLagAsync(0, 20);
        var count = 0;

        await CountDuringAsync($"shard add {second.Url}", first, second);
        await CountDuringAsync("shard remove shard2", second, first);

        async Task CountDuringAsync(string arguments, TestShard source, TestShard target)
        {
            var moving = first.RunToolAsync(arguments).WaitAsync(Eventually.Deadline);
            var moved = $"-MOVED 15495 {target.RedisAddress}";
            using var sourceReader = await RedisClient.ConnectAsync(source.ReaderPort);
            for (var isLast = false; !isLast;)
            {
                isLast = moving.IsCompleted;
                count++;
                var reply = await source.Primary.ExecuteAsync("INCR a");
                Assert.Equal($":{count}", reply == moved ? await target.Primary.ExecuteAsync("INCR a") : reply);

                // Like a cluster client, this one follows a single redirection.
                reply = await sourceReader.ExecuteAsync("GET a");
                if (reply == moved)
                {
                    using var targetReader = await RedisClient.ConnectAsync(target.ReaderPort);
                    reply = await targetReader.ExecuteAsync("GET a");
                }

                Assert.Matches($@"^\$\d+ {count}$", reply);
            }

            (await moving).AssertSuccess();
            Assert.Equal(moved, await sourceReader.ExecuteAsync("GET a"));
            await source.WaitForAsync("CLUSTER SLOTS", $" :{target.ReaderPort} ");
        }
    }

    [Fact]
    public async Task A_follower_gets_no_read_index_while_its_leader_knows_the_shard_to_be_superseded()
    {
        await using var shard = CreateShard("shard1");
        shard.Nodes.Settings["FOLLOWER_READS"] = "linearizable";
        await TestShard.StartAllAsync(shard);
        var follower = shard.Nodes["follower1"];
        var router = shard.Nodes.Leader.Services.GetRequiredService<RedisServer>().Shards!;
        await WaitUntilServedAsync();

        // Each of the leader's polls withdraws the dispute.
        await Eventually.IsTrueAsync("the read to be refused", async () =>
        {
            router.Setup = router.Setup with { IsDisputed = true };
            return (await follower.ExecuteAsync("GET b")).StartsWith("-TRYAGAIN No leader", StringComparison.Ordinal);
        });
        await WaitUntilServedAsync();

        Task WaitUntilServedAsync() =>
            Eventually.IsTrueAsync("the follower to serve", async () => await follower.ExecuteAsync("GET b") == "$-1");
    }

    private static TestShard CreateShard(string name)
    {
        var shard = new TestShard(name, size: 3);
        shard.Nodes.Settings["READER_ADDRESS"] = $"127.0.0.1:{shard.ReaderPort}";
        return shard;
    }
}
