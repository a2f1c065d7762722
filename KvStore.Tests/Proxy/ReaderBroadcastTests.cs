using KvStore.Node.Execution;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Proxy;

/// <summary>The commands with which a client of the reader endpoint acts on those of another follower.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ReaderBroadcastTests
{
    [Theory]
    [InlineData("EVAL_RO \"while true do end\" 0", "SCRIPT KILL")]
    [InlineData("FCALL_RO spin 0", "FUNCTION KILL")]
    public async Task A_script_on_another_follower_can_be_killed(string call, string kill)
    {
        const string Library = "#!lua name=library\nredis.register_function{function_name='spin', "
            + "callback=function() while true do end end, flags={'no-writes'}}";
        await using var test = await ReaderScenario.StartAsync();
        Assert.Equal("$7 library", await test.Proxy.ExecuteAsync($"FUNCTION LOAD \"{Library}\""));
        using var victim = await test.ConnectAsync();
        using var killer = await test.ConnectAsync();
        Assert.StartsWith("-NOTBUSY", await killer.ExecuteAsync(kill));

        await victim.SendPipelineAsync(call);
        await Eventually.IsTrueAsync("the kill to succeed", async () => await killer.ExecuteAsync(kill) == "+OK");

        Assert.StartsWith("-ERR Script killed by user", await victim.ReadReplyAsync());
    }

    [Fact]
    public async Task Earlier_replies_do_not_wait_for_the_other_nodes()
    {
        await using var test = await ReaderScenario.StartAsync();
        using var client = await test.ConnectAsync();
        var other = test.Cluster[await test.FindNodeAsync(client) == "follower1" ? "follower2" : "follower1"];
        Assert.Equal("+OK", await other.ExecuteAsync("CLIENT PAUSE 60000"));

        await client.SendPipelineAsync("PING", "CLIENT LIST");
        Assert.Equal("+PONG", await client.ReadReplyAsync());
        other.Services.GetRequiredService<ClientPause>().ResumeIfOlderThan(long.MaxValue);

        Assert.Contains(" laddr=", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task A_pause_is_refused_until_the_last_node_is_upgraded()
    {
        var leaderFormat = FormatVersions.PeerQueries - 1;
        await using var test = new ReaderScenario
        {
            Cluster = new TestCluster
            {
                Size = 3,
                ChangeOptions = options =>
                    options.NodeId == "leader" ? options with { Format = leaderFormat } : options,
            },
        };
        await test.InitializeAsync();

        // Only an upgraded node refuses, and a reader is on the old one while no follower is fit for it.
        await WaitForReplyAsync("-TRYAGAIN A node of an earlier release would pause all its clients.");

        await test.Cluster.StopNodeAsync("leader");
        leaderFormat = FormatVersions.Latest;
        await test.Cluster.StartNodeAsync("leader");
        await test.Cluster.WaitForLeaderAsync();
        await WaitForReplyAsync("+OK");

        Task WaitForReplyAsync(string prefix) => Eventually.WaitForAsync(
            PauseAsync, reply => reply.StartsWith(prefix, StringComparison.Ordinal), reply => reply, prefix);

        async Task<string> PauseAsync()
        {
            using var client = await RedisClient.ConnectAsync(test.Proxy.ReaderPort);
            return await client.ExecuteAsync("CLIENT PAUSE 1 WRITE");
        }
    }

    [Fact]
    public async Task A_permitted_user_lists_unblocks_and_kills_all_readers_and_no_writer()
    {
        await using var test = await ReaderScenario.StartAsync();
        using var writer = await test.Proxy.ConnectRedisAsync();
        using var victim = await test.ConnectAsync();
        using var killer = await test.ConnectAsync();
        var id = (await victim.ExecuteAsync("CLIENT ID"))[1..];
        var node = await test.FindNodeAsync(victim);
        await writer.ExecutePipelineAsync("ACL SETUSER ada on >password ~* +@all", "ACL SETUSER default -client");
        Assert.StartsWith("-NOPERM", await killer.ExecuteAsync($"CLIENT KILL ID {id}"));
        Assert.Equal("+OK", await killer.ExecuteAsync("AUTH ada password"));

        var list = await killer.ExecuteAsync("CLIENT LIST");
        Assert.Contains($"id={id} ", list);
        Assert.Equal(2, list.Split(" laddr=").Length - 1);

        await victim.SendPipelineAsync("XREAD BLOCK 0 STREAMS events $");
        await test.WaitUntilBlockedAsync(node);
        Assert.Equal(":1", await killer.ExecuteAsync($"CLIENT UNBLOCK {id}"));
        Assert.Equal("*-1", await victim.ReadReplyAsync());

        var replies = await killer.ExecutePipelineAsync("GET k", "CLIENT KILL TYPE normal", "PING");
        Assert.Equal(["$-1", ":1", "+PONG"], replies);
        Assert.Null(await victim.ReadReplyAsync());
        Assert.Equal("+PONG", await writer.ExecuteAsync("PING"));
    }
}
