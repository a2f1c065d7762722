using System.Net;
using System.Text.RegularExpressions;
using KvStore.Client;
using KvStore.Node.Sharding;
using KvStore.Resp;
using KvStore.Storage;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace KvStore.Tests.Sharding;

/// <summary>What clients see of three running shards.</summary>
public sealed class ShardedClusterTests(ThreeShards shards) : IClassFixture<ThreeShards>
{
    public static TheoryData<string> RedisReplies => [.. ClusterReplies.Lines];

    private TestShard First => shards.All[0];

    private TestShard Second => shards.All[1];

    private TestShard Third => shards.All[2];

    [Theory]
    [MemberData(nameof(RedisReplies))]
    public Task A_shard_answers_as_a_master_of_Redis_Cluster_does(string line) =>
        ClusterReplies.AssertAsync(line, [.. shards.All.Select(shard => shard.RedisAddress)]);

    // The Redis of the nightly comparison lacks these commands. The keys b and f have different slots of this shard.
    [Theory]
    [InlineData("LMOVEM b f LEFT LEFT; BLMOVEM b f LEFT LEFT 0 → -CROSSSLOT … -CROSSSLOT …")]
    [InlineData("SUNIONCARD 2 b f; SDIFFCARD 2 b f → -CROSSSLOT … -CROSSSLOT …")]
    [InlineData("XREAD MAXCOUNT 1 STREAMS b f 0 0 → -CROSSSLOT …")]
    [InlineData("DELIFEQ a v; HSETEX a NX FIELDS 1 f v → -MOVED 15495 @3 -MOVED 15495 @3")]
    [InlineData("LMOVEM a {a}1 LEFT LEFT; BLMOVEM a {a}1 LEFT LEFT 0 → -MOVED 15495 @3 -MOVED 15495 @3")]
    [InlineData("SUNIONCARD 1 a; SDIFFCARD 1 a → -MOVED 15495 @3 -MOVED 15495 @3")]
    [InlineData("XREAD MAXCOUNT 1 STREAMS a 0 → -MOVED 15495 @3")]
    [InlineData("SUNIONCARD 2 {b}x {b}y LIMIT 1; DELIFEQ {b}x a; LMOVEM {b}x {b}y LEFT LEFT → :0 :0 *-1")]
    [InlineData("COMMANDLOG LEN large-reply → :…")]
    [InlineData("MULTI; DELIFEQ b v; SDIFFCARD 1 f; EXEC → +OK +QUEUED +QUEUED -CROSSSLOT …")]
    [InlineData("EVAL \"return redis.pcall('delifeq','a','v')\" 0 → -ERR Script attempted to access a non local…")]
    [InlineData("EVAL \"return redis.pcall('lmovem','b','f','LEFT','LEFT')\" 0 → -ERR Command 'lmovem' in script…")]
    public Task The_later_commands_are_routed_by_their_keys(string line) =>
        ClusterReplies.AssertAsync(line, [.. shards.All.Select(shard => shard.RedisAddress)]);

    [Fact]
    public async Task All_shards_and_their_followers_describe_the_same_cluster()
    {
        var expected = await First.Primary.ExecuteAsync("CLUSTER SLOTS");
        await Second.Nodes.WaitUntilVisibleEverywhereAsync();

        foreach (var node in shards.All.SelectMany(shard => shard.Nodes.Nodes))
        {
            Assert.Equal(expected, await node.ExecuteAsync("CLUSTER SLOTS"));
        }
    }

    [Fact]
    public async Task A_cluster_client_counts_exactly_through_a_failover_and_in_a_numbered_database()
    {
        await using var redis = await ConnectionMultiplexer.ConnectAsync($"{Third.RedisAddress},syncTimeout=90000");
        var failureCount = 0;
        redis.ConnectionFailed += (_, _) => Interlocked.Increment(ref failureCount);
        var failover = FailOverAsync();

        var count = 0;
        for (var isLast = false; !isLast;)
        {
            isLast = failover.IsCompleted;
            var counts = await Task.WhenAll("abc".Select(key => redis.GetDatabase(3).StringIncrementAsync($"{key}")));
            count++;
            Assert.Equal([count, count, count], counts);
        }

        await failover;
        Assert.Equal(0, failureCount);

        async Task FailOverAsync()
        {
            await Second.Nodes.StopNodeAsync("leader");
            await Second.Nodes.WaitForLeaderAsync();
            await Second.Nodes.StartNodeAsync("leader");
            await Second.Nodes.RestorePreferredLeaderAsync();
            await Second.Nodes.WaitUntilHealthyAsync();
        }
    }

    [Fact]
    public async Task A_message_reaches_all_shards_once_and_in_order_but_a_shard_message_stays()
    {
        using var publisher = await First.Primary.ConnectRedisAsync();
        using var own = await First.Primary.ConnectRedisAsync();
        using var remote = await Third.Primary.ConnectRedisAsync();
        using var onFollower = await Second.Nodes.Followers[0].ConnectRedisAsync();
        RedisClient[] subscribers = [own, remote, onFollower];
        await Task.WhenAll(subscribers.Select(subscriber => subscriber.ExecuteAsync("SUBSCRIBE b")));
        var numbers = Enumerable.Range(100, 500).ToList();

        await publisher.ExecutePipelineAsync(
        [
            "SPUBLISH b local", .. numbers.Select(number => $"PUBLISH b {number}"),
            """EVAL "redis.call('publish', 'b', 'end')" 0""",
        ]);

        string[] expected = [.. numbers.Select(number => $"{number}").Append("end").Select(Format)];
        foreach (var subscriber in subscribers)
        {
            Assert.Equal(expected, await subscriber.ReadRepliesAsync(expected.Length));
        }

        static string Format(string message) => $"*3 $7 message $1 b $3 {message}";
    }

    [Fact]
    public async Task A_message_of_an_earlier_leader_does_not_follow_those_of_the_next()
    {
        using var subscriber = await Third.Primary.ConnectRedisAsync();
        await subscriber.ExecuteAsync("SUBSCRIBE ordered");
        await First.Primary.ExecuteAsync("PUBLISH ordered first");
        Assert.EndsWith(" first", await subscriber.ReadReplyAsync());

        var late = new Publication(PublicationKind.Plain, "ordered"u8.ToArray(), "late"u8.ToArray());
        First.Nodes.Leader.Services.GetRequiredService<MessageForwarder>().Forward(late, leaderTerm: 0);
        await First.Primary.ExecuteAsync("PUBLISH ordered second");

        Assert.EndsWith(" second", await subscriber.ReadReplyAsync());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_backlog_of_an_earlier_leader_is_refused_once_its_successor_says_so(bool endsEarlierTerms)
    {
        var forwarder = Third.Nodes.Leader.Services.GetRequiredService<MessageForwarder>();
        var clusterId = $"{Guid.NewGuid()}";

        Assert.True(forwarder.TryDeliver(clusterId, leaderTerm: 2, endsEarlierTerms, () => { }));
        Assert.Equal(!endsEarlierTerms, forwarder.TryDeliver(clusterId, leaderTerm: 1, true, () => { }));
    }

    [Theory]
    [InlineData("eviction show")]
    [InlineData("member list")]
    [InlineData("member promote leader")]
    [InlineData("member wait-to-stop")]
    [InlineData("transfer-leader leader")]
    public async Task A_command_for_one_shard_says_so(string command) =>
        Assert.Contains("only shard1", (await First.RunToolAsync(command, TestRun.Token)).Error);

    [Fact]
    public async Task A_message_that_could_not_reach_the_other_shards_is_refused()
    {
        using var subscriber = await Third.Primary.ConnectRedisAsync();
        await subscriber.ExecuteAsync("SUBSCRIBE large");
        var message = new string('m', (7 << 20) - 100);

        Assert.Contains("Use SPUBLISH", await First.Primary.ExecuteAsync($"PUBLISH large {message}{message}"));
        Assert.Equal(":0", await First.Primary.ExecuteAsync($"PUBLISH large {message}"));

        Assert.EndsWith($"${message.Length} {message}", await subscriber.ReadReplyAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task HTTP_redirects_to_the_owner_of_a_key()
    {
        using var handler = new SocketsHttpHandler { AllowAutoRedirect = false, UseProxy = false };
        using var client = new HttpClient(handler) { BaseAddress = new Uri(First.Url) };
        (HttpMethod, string)[] requests =
        [
            (HttpMethod.Get, "/keys/%7Ba%7D%2F1?db=2"), (HttpMethod.Delete, "/keys/a"),
            (HttpMethod.Get, "/keys?key_base64=YQ%3D%3D"), (HttpMethod.Get, "/admin/data/value?key_base64=YQ%3D%3D"),
        ];
        foreach (var (method, path) in requests)
        {
            var response = await client.RequestAsync(method, path, secret: TestShard.Secret);
            response.AssertProblem(HttpStatusCode.TemporaryRedirect);
            Assert.Equal($"{Third.Url}{path}", response.Headers.Location!.OriginalString);
        }

        (await First.Primary.Client.PutKeyAsync("{a}http", "followed")).AssertOk();

        Assert.Equal("$8 followed", await Third.Primary.ExecuteAsync("GET {a}http"));
        Assert.Equal("followed", await Second.Primary.Client.GetValueAsync("{a}http"));
    }

    [Fact]
    public async Task A_session_token_counts_only_on_its_own_shard()
    {
        var token = (await Third.Primary.Client.PutKeyAsync("{a}session", "v")).AssertOk().GetString("token");

        Assert.EndsWith("@shard3", token);
        (await First.Primary.Client.FetchAsync($"/keys/{{a}}session?after={token}")).AssertOk();
        (await First.Primary.Client.FetchAsync("/keys/{b}none?after=99-99@shard3")).AssertKeyNotFound();
    }

    [Fact]
    public async Task A_follower_answers_a_read_with_the_token_of_another_shard_with_the_latest_write()
    {
        using var handler = new SocketsHttpHandler { AllowAutoRedirect = false, UseProxy = false };
        using var client = new HttpClient(handler) { BaseAddress = Second.Nodes.Followers[0].Client.BaseAddress };

        var answer = await Eventually.WaitForAsync(
            async () => (await client.GetAsync("/keys/{c}none?after=1-1@shard3")).StatusCode,
            status => status != HttpStatusCode.ServiceUnavailable,
            status => $"{status}",
            "the follower to have the slots");

        Assert.Equal(HttpStatusCode.NotFound, answer);
        (await Second.Primary.Client.PutKeyAsync("{c}latest", "v")).AssertOk();
        Assert.Equal("v", (await client.GetJsonAsync("/keys/{c}latest?after=1-1@shard3")).GetString("value"));
    }

    [Fact]
    public async Task A_batch_needs_one_slot()
    {
        var writes = "bf".Select(key => new { key = $"{key}", value = "v" });

        var response = await First.Primary.Client.PostAsync("/batch", new { writes });

        var problem = response.AssertProblem(HttpStatusCode.UnprocessableEntity);
        Assert.Contains("same hash tag", problem.GetString("detail"));
    }

    [Fact]
    public async Task A_transaction_cannot_touch_a_key_of_another_shard_even_after_a_flush()
    {
        Assert.Equal("+OK", await First.Primary.ExecuteAsync("FLUSHALL"));
        var txn = new Transaction(First.Nodes.Leader.Services.GetRequiredService<NodeStore>().State.LogTail);
        txn.Begin(nowMs: 1);
        txn.Select(5);
        txn.DeleteAll();

        txn.Put("b"u8.ToArray(), "v"u8.ToArray());

        Assert.Throws<SlotMovedException>(() => txn.Put("a"u8.ToArray(), "v"u8.ToArray()));
        Assert.Throws<SlotMovedException>(() => txn.Read("a"u8));
    }

    [Fact]
    public async Task Every_leader_lists_all_shards_and_the_metrics_name_its_own()
    {
        using var http = new HttpMessageInvoker(NodeClient.CreateHandler(certificates: null));
        var client = new ShardClient(new NodeClient(http) { StatusTimeout = Eventually.Deadline });
        await Third.Primary.ExecuteAsync("SET {a}listed v");

        var info = await Eventually.WaitForAsync(
            () => client.GetShardsAsync(new Uri(First.Url), key: [(byte)'a'], CancellationToken.None),
            info => info!.Shards[2].Keys > 0 && info.Shards.All(shard => shard.Problem is null),
            info => string.Join(", ", info!.Shards),
            "the key to be counted");

        Assert.Equal(["0-5460", "5461-10922", "10923-16383"], info!.Shards.Select(shard => shard.Slots));
        Assert.Equal((15495, "shard3"), (info.KeySlot, info.KeyShard));
        var metrics = await First.Nodes.Client.GetStringAsync("/metrics", TestRun.Token);
        Assert.Matches(@"\nkvstore_shard_slots\{.*kvstore_shard=""shard1"".*\} 5461\b", metrics);
    }

    [Fact]
    public async Task A_watch_starts_at_a_session_token_of_its_own_shard_only()
    {
        var token = (await Third.Primary.Client.PutKeyAsync("{a}watch", "v")).AssertOk().GetString("token");

        using var own = await Third.Primary.Client.GetAsync(
            $"/watch?after={token}", HttpCompletionOption.ResponseHeadersRead, TestRun.Token);
        var other = await First.Primary.Client.FetchAsync($"/watch?after={token}");

        Assert.Equal(HttpStatusCode.OK, own.StatusCode);
        other.AssertProblem(HttpStatusCode.UnprocessableEntity);
    }

    // The values are Redis 8.8's. With RESP3, the cluster client of redis-py fails without the categories.
    // Jedis needs the three lists after them.
    [Theory]
    [InlineData("get", ":1 :1 :1 *3 +@read +@string +@fast")]
    [InlineData("spublish", ":1 :1 :1 *2 +@pubsub +@fast")]
    [InlineData("ssubscribe", ":1 :-1 :1 *2 +@pubsub +@slow")]
    [InlineData("sunsubscribe", ":1 :-1 :1 *2 +@pubsub +@slow")]
    public async Task COMMAND_has_the_positions_to_route_by_and_the_categories(string command, string expected) =>
        Assert.Matches(
            $@"{Regex.Escape(expected)} \*0 \*1 \*6 \$5 flags .* limit :0 \*0\z",
            await First.Primary.ExecuteAsync($"COMMAND INFO {command}"));
}
