using KvStore.Node.Redis;
using KvStore.Resp;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Redis;

/// <summary>Tests the server commands that clients and tools send when they connect.</summary>
[Collection(FlushableCluster.Name)]
public sealed class ServerTests(FlushableCluster cluster)
{
    [Theory]
    [InlineData("CONFIG GET maxmemory SAVE none", "*4 $9 maxmemory $1 0 $4 save $0")]
    [InlineData("CONFIG GET", "-ERR wrong number of arguments for 'config|get' command")]
    [InlineData("CONFIG SET maxmemory 0 save \"\"", "+OK")]
    [InlineData(
        "CONFIG SET databases 100",
        "-ERR CONFIG SET failed (possibly related to argument 'databases') - can't set immutable config")]
    [InlineData(
        "CONFIG SET hz x",
        "-ERR CONFIG SET failed (possibly related to argument 'hz') - argument couldn't be parsed into an integer")]
    [InlineData("CONFIG GET notify*", "*2 $22 notify-keyspace-events $0")]
    [InlineData("CONFIG SET notify-keyspace-events q",
        "-ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - "
        + "Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'.")]
    [InlineData("CONFIG SET foo 1", "-ERR Unknown option or number of arguments for CONFIG SET - 'foo'")]
    [InlineData("CONFIG RESETSTAT", "+OK")]
    [InlineData("CONFIG REWRITE", "-ERR The server is running without a config file")]
    [InlineData("LATENCY LATEST", "*0")]
    [InlineData("LATENCY HISTORY command", "*0")]
    [InlineData("MEMORY PURGE", "+OK")]
    [InlineData("MEMORY FOO", "-ERR unknown subcommand 'FOO'. Try MEMORY HELP.")]
    [InlineData("MODULE LIST", "*0")]
    [InlineData("READONLY", "-ERR This instance has cluster support disabled")]
    [InlineData("CLIENT SETINFO LIB-NAME a\tb", "-ERR lib-name cannot contain spaces, newlines or special characters.")]
    [InlineData("CLIENT SETINFO FOO x", "-ERR Unrecognized option 'FOO'")]
    [InlineData("ACL WHOAMI", "$7 default")]
    [InlineData("CLIENT NO-EVICT on", "+OK")]
    [InlineData("CLIENT NO-EVICT x", "-ERR syntax error")]
    [InlineData("CLIENT NO-EVICT skip", "-ERR syntax error")]
    [InlineData("CLIENT NO-TOUCH skip", "-ERR syntax error")]
    [InlineData("CLIENT REPLY ON", "+OK")]
    [InlineData("CLIENT TRACKING OFF", "+OK")]
    [InlineData("CLIENT GETREDIR", ":-1")]
    [InlineData("CLIENT LIST TYPE x", "-ERR Unknown client type 'x'")]
    [InlineData("CLIENT LIST ID 0", "$0")]
    [InlineData("CLIENT KILL 1.2.3.4:5", "-ERR No such client")]
    [InlineData("CLIENT KILL ID 0", "-ERR client-id should be greater than 0")]
    [InlineData("CLIENT KILL FOO x", "-ERR syntax error")]
    [InlineData("COMMAND GETKEYS MSET a 1 b 2", "*2 $1 a $1 b")]
    [InlineData(
        "COMMAND GETKEYSANDFLAGS LMOVE a b LEFT LEFT", "*2 *2 $1 a *3 +RW +access +delete *2 $1 b *2 +RW +insert")]
    [InlineData("SLOWLOG HELP", "*4 +SLOWLOG <subcommand> [<arg> ...]. Subcommands are: +GET [<count>] +LEN +RESET")]
    [InlineData("COMMAND GETKEYS MSETEX 2 a 1 b 2 EX 9", "*2 $1 a $1 b")]
    [InlineData("WAITAOF 1 0 0", "*2 :1 :0")]
    [InlineData("WAITAOF 2 0 0", "-ERR value is out of range, value must between 0 and 1")]
    [InlineData("COMMAND GETKEYS BITOP AND a b c", "*3 $1 a $1 b $1 c")]
    [InlineData("COMMAND GETKEYS BLPOP a b 0", "*2 $1 a $1 b")]
    [InlineData("COMMAND GETKEYS BLMPOP 0 2 a b LEFT", "*2 $1 a $1 b")]
    [InlineData("COMMAND GETKEYS ZUNION -1 a b", "-ERR Invalid arguments specified for command")]
    [InlineData("COMMAND GETKEYS PING x", "-ERR The command has no key arguments")]
    [InlineData("COMMAND GETKEYS FOO x", "-ERR Invalid command specified")]
    [InlineData("COMMAND LIST FILTERBY PATTERN xrevr*", "*1 $9 xrevrange")]
    public async Task A_server_command_has_the_expected_reply(string command, string reply)
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        Assert.Equal(reply, (await client.ExecuteAsync(command)).TrimEnd());
    }

    [Fact]
    public async Task CLIENT_REPLY_suppresses_replies()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        await client.SendAsync(
            ((string[])[
                "CLIENT REPLY SKIP",
                "SET silent 1",
                "INCR silent",
                "CLIENT REPLY OFF",
                "INCR silent",
                "PING",
                "GET silent",
                "FOO",
                "CLIENT REPLY ON",
                "GET silent"
            ]).SelectMany(RedisClient.Encode).ToArray());

        Assert.Equal(
            (":2", "+OK", "$1 3"),
            (await client.ReadReplyAsync(), await client.ReadReplyAsync(), await client.ReadReplyAsync()));
    }

    [Fact]
    public async Task RESET_turns_replies_on_again()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        await client.SendPipelineAsync("CLIENT REPLY OFF", "RESET", "PING", "CLIENT REPLY ON");

        Assert.Equal("+RESET", await client.ReadReplyAsync());
        Assert.Equal("+PONG", await client.ReadReplyAsync());
    }

    [Theory]
    [InlineData("@")]
    [InlineData("CLIENT @")]
    [InlineData("CLIENT SETINFO @ x")]
    [InlineData("CLIENT LIST TYPE @")]
    [InlineData("CLIENT KILL USER @")]
    [InlineData("CLIENT TRACKING ON BCAST PREFIX @ PREFIX @x")]
    [InlineData("HELLO 2 @")]
    [InlineData("CONFIG SET @ 1")]
    [InlineData("ACL CAT @")]
    [InlineData("ACL DRYRUN @ PING")]
    [InlineData("ACL DRYRUN default @")]
    [InlineData("ACL SETUSER nobody @")]
    [InlineData("FUNCTION LOAD @ x")]
    [InlineData("EXPIRE none 1 @")]
    [InlineData("HEXPIRE none 1 @ FIELDS 1 f")]
    [InlineData("XPENDING @ @")]
    public async Task An_error_repeats_only_the_start_of_a_long_argument(string command)
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        var reply = await client.ExecuteAsync(command.Replace("@", new string('a', 1_000)));

        Assert.Matches("^-.*a{128}", reply);
        Assert.DoesNotMatch("a{129}", reply);
    }

    [Fact]
    public async Task COMMAND_shares_the_descriptions_that_it_repeats()
    {
        using var client = await cluster.Nodes.Leader.ConnectRedisAsync();
        await client.ExecuteAsync("PING");
        var server = cluster.Nodes.Leader.Services.GetRequiredService<RedisServer>();

        var commands = await ExecuteAsync("COMMAND INFO get GET");
        var keys = await ExecuteAsync("COMMAND GETKEYSANDFLAGS MGET a b");

        Assert.Same(commands[0].Items!, commands[1].Items);
        Assert.Same(keys[0].Items![1].Items!, keys[1].Items![1].Items);

        async Task<Reply[]> ExecuteAsync(string line)
        {
            var request = Arguments.Create([.. line.Split(' ').Select(Encoding.UTF8.GetBytes)]);
            var command = (IExecutableCommand)server.Commands.Get(request);
            return (await command.ExecuteAfterTransactionAsync(server.Connections.First(), request)).Items!;
        }
    }

    [Fact]
    public async Task A_parameter_without_effect_can_be_set_and_read_back()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));

        Assert.Equal("+OK", await client.ExecuteAsync("CONFIG SET hash-max-listpack-entries 7 activedefrag yes"));
        Assert.Equal(
            "*4 $12 activedefrag $3 yes $25 hash-max-listpack-entries $1 7",
            await client.ExecuteAsync("CONFIG GET activedefrag HASH-max-listpack-e*"));
    }

    [Fact]
    public async Task CLIENT_KILL_skips_the_caller_by_default()
    {
        var port = cluster.GetRedisPort("leader");
        using var client = await RedisClient.ConnectAsync(port);
        using var other = await RedisClient.ConnectAsync(port);
        var id = (await other.ExecuteAsync("CLIENT ID"))[1..];
        var ownId = (await client.ExecuteAsync("CLIENT ID"))[1..];

        Assert.Contains($"id={id} ", await client.ExecuteAsync($"CLIENT LIST ID {id} {ownId}"));
        Assert.Equal(":1", await client.ExecuteAsync($"CLIENT KILL ID {id}"));
        Assert.Null(await other.ReadReplyAsync());
        Assert.Equal(":0", await client.ExecuteAsync($"CLIENT KILL ID {ownId}"));
        Assert.Equal(":1", await client.ExecuteAsync($"CLIENT KILL ID {ownId} SKIPME no"));
        Assert.Null(await client.ReadReplyAsync());
    }

    [Fact]
    public async Task A_client_that_is_killed_just_before_it_blocks_is_disconnected()
    {
        await using var pair = await TestCluster.StartAsync(new() { Size = 2 });
        using var killer = await pair.Leader.ConnectRedisAsync();
        using var victim = await pair.Leader.ConnectRedisAsync();
        var id = (await victim.ExecuteAsync("CLIENT ID"))[1..];
        await pair.PauseReplicationAsync("follower1");
        await victim.SendPipelineAsync("SET city Soroca", "BRPOP jobs 0");
        await Eventually.IsTrueAsync("BRPOP to wait for SET", async () =>
            (await killer.ExecuteAsync($"CLIENT LIST ID {id}")).Contains("cmd=brpop", StringComparison.Ordinal));

        Assert.Equal(":1", await killer.ExecuteAsync($"CLIENT KILL ID {id}"));
        await pair.ResumeReplicationAsync("follower1");

        Assert.Equal("+OK", await victim.ReadReplyAsync());
        Assert.Null(await victim.ReadReplyAsync());
    }
}
