using System.Net;
using System.Net.Http.Json;
using KvStore.Client;
using KvStore.Node.Sharding;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace KvStore.Tests.Sharding;

/// <summary>What clients can do on a shard before it has joined, and after it has been removed.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class NonMemberShardTests : SlotMoveTestBase
{
    private const string LoadFunction = "FUNCTION LOAD \"#!lua name=lib\nredis.register_function('f', type)\"";

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Only_the_operator_changes_or_inspects_a_shard_that_is_no_member(bool wasMember)
    {
        if (wasMember)
        {
            await JoinAsync();
            await RemoveAsync();
        }

        using var client = await Target.Primary.ConnectRedisAsync();
        string[] commands =
        [
            "ACL SETUSER intruder", "ACL LIST", LoadFunction, "CONFIG SET maxmemory-policy allkeys-lru", "CLIENT LIST",
            "SCRIPT LOAD \"return 1\"", "EVAL \"return 1\" 0", "CLUSTER GETKEYSINSLOT 0 1", "SLOWLOG GET", "MONITOR",
        ];
        Assert.All(await client.ExecutePipelineAsync(commands), reply => Assert.StartsWith("-CLUSTERDOWN", reply));
        Assert.StartsWith("-EXECABORT", (await client.ExecutePipelineAsync("MULTI", LoadFunction, "EXEC"))[^1]);
        using var http = new HttpClient(NodeClient.CreateHandler(certificates: null)) { BaseAddress = new(Target.Url) };
        using var change = await http.PostAsJsonAsync(
            "/config/eviction", new { shared = true, maxmemory = "1mb" }, cancellationToken: TestRun.Token);
        Assert.Equal(HttpStatusCode.ServiceUnavailable, change.StatusCode);
        (await http.FetchAsync("/state")).AssertProblem(HttpStatusCode.ServiceUnavailable);

        Assert.StartsWith(wasMember ? "-MOVED" : "-CLUSTERDOWN", await client.ExecuteAsync("GET a"));
        var status = wasMember ? HttpStatusCode.TemporaryRedirect : HttpStatusCode.ServiceUnavailable;
        (await http.FetchAsync("/keys/a")).AssertProblem(status);
        (await http.PutKeyAsync("a", "1")).AssertProblem(status);
        await RunAsync(Target, OperatorLogin, "ACL LIST");
    }

    [Fact]
    public async Task Joining_replaces_all_users_functions_and_settings()
    {
        string[] reads = ["ACL LIST", "FUNCTION LIST", "CONFIG GET maxmemory* notify-keyspace-events"];
        await RunAsync(
            Target,
            OperatorLogin,
            "ACL SETUSER local",
            LoadFunction,
            "CONFIG SET maxmemory-policy allkeys-lru",
            "CONFIG SET notify-keyspace-events KEA");

        await JoinAsync();

        Assert.Equal(await RunAsync(Source, reads), await RunAsync(Target, reads));
    }

    [Fact]
    public async Task A_login_from_before_joining_lasts_only_if_the_cluster_accepts_its_password()
    {
        await RunAsync(Source, "SET a private", "ACL SETUSER default >current");
        using var anonymous = await ConnectAsync("ACL SETUSER default on");
        await RunAsync(Target, OperatorLogin, "ACL SETUSER default >outdated >current");
        using var outdated = await ConnectAsync("AUTH outdated");
        using var current = await ConnectAsync("AUTH current");

        (await AddAsync()).AssertSuccess();

        Assert.Equal(RedisClient.Closed, await anonymous.ExecuteAsync("GET a"));
        Assert.Equal(RedisClient.Closed, await outdated.ExecuteAsync("GET a"));
        Assert.Equal("$7 private", await current.ExecuteAsync("GET a"));
    }

    [Theory]
    [InlineData("PSUBSCRIBE *")]
    [InlineData("CLIENT TRACKING ON BCAST")]
    public async Task What_a_client_has_set_up_before_joining_ends_if_its_user_is_restricted(string command)
    {
        await RunAsync(Source, "ACL SETUSER default -psubscribe -client");
        using var client = await ConnectAsync("HELLO 3", command);

        await JoinAsync();

        await Eventually.IsTrueAsync("its end", async () => await client.ExecuteAsync("PING") == RedisClient.Closed);
    }

    [Fact]
    public async Task A_subscription_that_was_valid_on_joining_outlasts_an_unrelated_restriction()
    {
        using var client = await ConnectAsync("HELLO 3", "SUBSCRIBE news");
        await JoinAsync();
        Assert.Equal("+PONG", await client.ExecuteAsync("PING"));

        await RunAsync(Target, "ACL SETUSER default -echo");

        Assert.StartsWith("-NOPERM", await client.ExecuteAsync("ECHO a"));
        Assert.Equal("+PONG", await client.ExecuteAsync("PING"));
    }

    [Fact]
    public async Task A_removed_shard_relays_no_messages_and_brings_no_login_back()
    {
        await RunAsync(Source, "ACL SETUSER shop on >leaked ~* &* +@all");
        await JoinAsync();
        using var subscriber = await ConnectAsync("AUTH shop leaked", "SUBSCRIBE a");
        using var monitor = await ConnectAsync("AUTH shop leaked", "MONITOR");
        using var client = await ConnectAsync("AUTH shop leaked");

        await RemoveAsync();

        Assert.Equal($"-MOVED 15495 {Source.RedisAddress}", await client.ExecuteAsync("PUBLISH a forged"));
        Assert.Equal($"-MOVED 15495 {Source.RedisAddress}", await client.ExecuteAsync("SUBSCRIBE a"));
        var mapId = Source.Nodes.Leader.Services.GetRequiredService<ShardRouter>().Map!.Id;
        var late = $"/admin/shard/messages?map_id={mapId}&sender=shard2";
        (await Source.Nodes.PostAdminAsync(late)).AssertProblem(HttpStatusCode.Conflict);
        Assert.Null(await subscriber.ReadReplyAsync());
        await Eventually.IsTrueAsync("the monitor's end", async () => await monitor.ReadReplyAsync() is null);
        await RunAsync(Source, "ACL SETUSER shop resetpass >new");
        await JoinAsync();
        Assert.Null(await client.ReadReplyAsync());
    }

    [Fact]
    public async Task StackExchange_Redis_takes_its_subscriptions_off_a_removed_shard()
    {
        (await AddAsync()).AssertSuccess();
        await using var redis = await ConnectMultiplexerAsync($"{Target.RedisAddress},{Source.RedisAddress}");
        var channels = Enumerable.Range(0, 8).Select(i => RedisChannel.Literal($"news{i}"))
            .Concat(Enumerable.Range(0, 8).Select(i => RedisChannel.Pattern($"sport{i}*")));
        var queues = await Task.WhenAll(channels.Select(channel => redis.GetSubscriber().SubscribeAsync(channel)));

        await RemoveAsync();

        await Task.WhenAll(queues.Select(queue => WaitForMessageAsync(redis, queue)));
    }

    [Fact]
    public async Task A_client_can_connect_and_subscribe_while_a_new_cluster_is_starting()
    {
        await using TestShard first = new("shard1"), second = new("shard2");
        first.Nodes.Settings["REDIS_PASSWORD"] = "password";
        second.Nodes.Settings["REDIS_PASSWORD"] = "password";
        await second.StartAsync(first, second);
        await using var redis = await ConnectMultiplexerAsync($"{second.RedisAddress},password=password");
        var queue = await redis.GetSubscriber().SubscribeAsync(RedisChannel.Literal("news"));

        await first.StartAsync(first, second);

        await Eventually.SucceedsAsync(() => redis.GetDatabase(1).StringSetAsync("a", 1));
        await Eventually.SucceedsAsync(() => redis.GetDatabase(1).StringSetAsync("b", 1));
        await WaitForMessageAsync(redis, queue);
    }

    private static Task<ConnectionMultiplexer> ConnectMultiplexerAsync(string options) =>
        ConnectionMultiplexer.ConnectAsync($"{options},connectTimeout=60000,syncTimeout=60000");

    private static Task WaitForMessageAsync(ConnectionMultiplexer redis, ChannelMessageQueue queue) =>
        Eventually.IsTrueAsync($"a message for {queue.Channel}", async () =>
        {
            var channel = RedisChannel.Literal(queue.Channel.ToString());
            await Eventually.SucceedsAsync(() => redis.GetSubscriber().PublishAsync(channel, "message"));
            return queue.TryRead(out _);
        });

    private async Task RemoveAsync() => (await Source.RunToolAsync("shard remove shard2")).AssertSuccess();

    private async Task<RedisClient> ConnectAsync(params string[] commands)
    {
        var client = await Target.Primary.ConnectRedisAsync();
        await client.ExecutePipelineAsync(commands);
        return client;
    }
}
