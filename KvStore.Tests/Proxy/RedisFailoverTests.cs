using System.Net;
using System.Net.Security;
using KvStore.Node.Replication;
using KvStore.Tests.Api;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace KvStore.Tests.Proxy;

/// <summary>What Redis clients of the primary endpoint experience when the leader changes.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class RedisFailoverTests
{
    [Theory]
    [InlineData(false, "")]
    [InlineData(true, "")]
    [InlineData(true, "runtime")]
    public async Task Idle_sessions_are_restored_on_the_next_leader(bool crashes, string sockets)
    {
        await using var test = await RelayScenario.StartAsync(proxySettings: new() { ["SOCKETS"] = sockets });
        var admin = await test.ConnectAsync("ACL SETUSER ada on >secret ~ada:* +@all", "SET cached 1");
        var configured = await test.ConnectAsync(
            "HELLO 3 AUTH ada secret SETNAME worker", "SELECT 2", "CLIENT SETINFO LIB-NAME lib", "SET ada:1 x");
        var id = await configured.ExecuteAsync("CLIENT ID");
        var queuing = await test.ConnectAsync("SELECT 1", "MULTI", "INCR counter");
        var watching = await test.ConnectAsync("WATCH untouched", "MULTI", "SET watched 1");
        var subscriber = await test.ConnectAsync("SUBSCRIBE news", "SUBSCRIBE old", "UNSUBSCRIBE old", "PSUBSCRIBE p*");
        var caching = await test.ConnectAsync("HELLO 3", "CLIENT TRACKING ON", "GET cached");
        var target = await test.ConnectAsync();
        var targetId = (await target.ExecuteAsync("CLIENT ID"))[1..];
        await target.ExecuteAsync("SUBSCRIBE __redis__:invalidate");
        var redirecting = await test.ConnectAsync($"CLIENT TRACKING ON REDIRECT {targetId} BCAST PREFIX b");
        var reset = await test.ConnectAsync("SELECT 3", "SUBSCRIBE gone", "RESET");

        await (crashes ? test.CrashLeaderAsync() : test.TransferLeadershipAsync("follower1"));

        Assert.Equal(":1", await admin.ExecuteAsync("PUBLISH news hello"));
        Assert.Equal(":0", await admin.ExecuteAsync("PUBLISH old hello"));
        Assert.Equal(":1", await admin.ExecuteAsync("PUBLISH pq hello"));
        Assert.Equal("*3 $7 message $4 news $5 hello", await subscriber.ReadReplyAsync());
        Assert.Matches(
            $"id={id[1..]} .* name=worker .* db=2 .* user=ada .* resp=3 lib-name=lib ",
            await configured.ExecuteAsync("CLIENT INFO"));
        Assert.StartsWith("-NOPERM", await configured.ExecuteAsync("GET cached"), StringComparison.Ordinal);
        Assert.Equal("+QUEUED", await queuing.ExecuteAsync("INCR counter"));
        Assert.Equal("*2 :1 :2", await queuing.ExecuteAsync("EXEC"));
        Assert.Equal("$-1", await admin.ExecuteAsync("GET counter"));
        Assert.Equal("*-1", await watching.ExecuteAsync("EXEC"));
        Assert.Equal(">2 $10 invalidate _", await caching.ReadReplyAsync());
        Assert.Equal($":{targetId}", await redirecting.ExecuteAsync("CLIENT GETREDIR"));
        Assert.Equal("*3 $7 message $20 __redis__:invalidate $-1", await target.ReadReplyAsync());
        Assert.Equal("$1 1", await reset.ExecuteAsync("GET cached"));
    }

    [Fact]
    public async Task Wait_after_a_failover_still_waits_for_the_earlier_write()
    {
        await using var test = await RelayScenario.StartAsync();
        await test.Cluster.StopNodeAsync("follower2");
        var client = await test.ConnectAsync("SET key 1");

        await test.TransferLeadershipAsync("follower1");

        Assert.Equal(":1", await client.ExecuteAsync("WAIT 1 0"));
        Assert.Equal(":1", await client.ExecuteAsync("WAIT 2 100"));
    }

    [Theory]
    [InlineData("EVAL", true)]
    [InlineData("EVAL", false)]
    [InlineData("EVAL_RO", false)]
    public async Task A_long_script_is_repeated_on_the_next_leader_after_a_transfer(string command, bool stops)
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync();
        var budget = test.Cluster.Leader.Services.GetRequiredService<MemoryBudget>();
        var isFirstLeader = $"redis.call('INFO', 'server'):find('tcp_port:{test.Cluster.Leader.RedisPort}')";
        await client.SendPipelineAsync(
            $"{command} \"if {isFirstLeader} then local kept = ('x'):rep(2e6) while true do end end return 7\" 0");
        await Eventually.IsTrueAsync("the script to run", () => Task.FromResult(budget.UsedBytes > 4_000_000));

        await (stops ? test.Cluster.StopNodeAsync("leader") : test.TransferLeadershipAsync("follower1"));

        Assert.Equal(":7", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task Transfers_under_load_lose_repeat_and_reorder_nothing()
    {
        const int Depth = 20;
        await using var test = await RelayScenario.StartAsync();
        var worker = await test.ConnectAsync();
        await worker.SendAsync(RedisClient.Encode("BRPOP jobs 0"));
        var subscriber = await test.ConnectAsync("SUBSCRIBE counts");
        var publisher = await test.ConnectAsync();
        var silent = await test.ConnectAsync();
        await silent.SendAsync("CLIENT REPLY OFF\r\nINCR silent\r\n"u8.ToArray());
        RedisClient[] writers = [await test.ConnectAsync(), await test.ConnectAsync("SELECT 1")];
        await using var multiplexer = await ConnectionMultiplexer.ConnectAsync(
            $"127.0.0.1:{test.Proxy.RedisPort},syncTimeout=60000,connectTimeout=60000");

        var transfers = TransferAsync();
        await Task.WhenAll([transfers, PublishAsync(), UseMultiplexerAsync(), .. writers.Select(IncrementAsync)]);

        Assert.Single(multiplexer.GetEndPoints());
        Assert.Equal(":1", await publisher.ExecuteAsync("LPUSH jobs job"));
        Assert.Equal("*2 $4 jobs $3 job", await worker.ReadReplyAsync());
        await silent.SendAsync("INCR silent\r\n"u8.ToArray());
        Assert.Equal("+OK", await silent.ExecuteAsync("CLIENT REPLY ON"));
        Assert.Equal("$1 2", await silent.ExecuteAsync("GET silent"));

        async Task TransferAsync()
        {
            await test.TransferLeadershipAsync("follower1");
            await test.TransferLeadershipAsync("leader");
        }

        async Task IncrementAsync(RedisClient client)
        {
            var pipeline = Encoding.ASCII.GetBytes(string.Concat(Enumerable.Repeat("INCR n\r\nGET n\r\n", Depth)));
            for (var count = 0; !transfers.IsCompleted;)
            {
                await client.SendAsync(pipeline);
                for (var i = 0; i < Depth; i++)
                {
                    Assert.Equal($":{++count}", await client.ReadReplyAsync());
                    Assert.EndsWith($" {count}", await client.ReadReplyAsync(), StringComparison.Ordinal);
                }
            }
        }

        async Task PublishAsync()
        {
            for (var count = 0; !transfers.IsCompleted; count++)
            {
                await publisher.ExecuteAsync($"PUBLISH counts {count}");
                Assert.EndsWith($" {count}", await subscriber.ReadReplyAsync(), StringComparison.Ordinal);
                await publisher.ExecuteAsync("INCR published");
            }
        }

        async Task UseMultiplexerAsync()
        {
            for (var count = 1; !transfers.IsCompleted; count++)
            {
                Assert.Equal(count, await multiplexer.GetDatabase().StringIncrementAsync("multiplexed"));
            }
        }
    }

    [Fact]
    public async Task A_read_between_two_writes_keeps_its_place_when_only_the_next_leader_commits_them()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 5 });
        await using var proxy = await cluster.StartProxyAsync();
        using var client = await RedisClient.ConnectAsync(proxy.RedisPort);
        Assert.Equal(":1", await client.ExecuteAsync("INCR n"));
        await Task.WhenAll(cluster.Followers.Skip(1).Select(follower => cluster.PauseReplicationAsync(follower.Id)));
        var lastIndex = await cluster.GetLastIndexAsync();

        await client.SendAsync("INCR n\r\nGET n\r\nSETNX n 0\r\nINCR n\r\n"u8.ToArray());
        await Eventually.IsTrueAsync("both writes", async () => await cluster.GetLastIndexAsync() >= lastIndex + 2);
        await cluster.Leader.Services.GetRequiredService<ClusterAdmin>()
            .ResignLeadershipAsync(TimeSpan.FromSeconds(60));

        foreach (var expected in new[] { ":2", "$1 2", ":0", ":3" })
        {
            Assert.Equal(expected, await client.ReadReplyAsync());
        }
    }

    [Fact]
    public async Task A_busy_subscriber_is_answered_after_the_proxy_has_retired_a_leader_that_still_leads()
    {
        await using var test = await RelayScenario.StartAsync();
        var subscriber = await test.ConnectAsync("SUBSCRIBE news");
        var publisher = await test.ConnectToNodeAsync("leader");
        var retired = test.Proxy.Tracker.Current!.Retired;
        test.HidesRedisListener = true;
        await Eventually.IsTrueAsync("a poll", () => PublishAndCheckAsync(() => retired.IsCancellationRequested));
        test.HidesRedisListener = false;

        await subscriber.SendAsync(RedisClient.Encode("PING"));

        var pong = SkipMessagesAsync();
        await Eventually.IsTrueAsync("the reply", () => PublishAndCheckAsync(() => pong.IsCompleted));
        Assert.Contains("pong", await pong, StringComparison.Ordinal);

        async Task<bool> PublishAndCheckAsync(Func<bool> condition)
        {
            await publisher.ExecuteAsync("PUBLISH news hello");
            return condition();
        }

        async Task<string?> SkipMessagesAsync()
        {
            var reply = await subscriber.ReadReplyAsync();
            return reply?.EndsWith(" hello", StringComparison.Ordinal) == true ? await SkipMessagesAsync() : reply;
        }
    }

    [Theory]
    [InlineData("")]
    [InlineData("runtime")]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task Sessions_move_over_TLS(string sockets)
    {
        using var authority = new TestCertificateAuthority("trusted authority");
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 2, Scheme = "https", Settings = authority.IssueNodeSettings("127.0.0.1") });
        await using var proxy = await cluster.StartProxyAsync(new() { ["SOCKETS"] = sockets });
        var tls = new SslClientAuthenticationOptions
        {
            TargetHost = "127.0.0.1",
            RemoteCertificateValidationCallback = static (_, certificate, _, _) => certificate is not null,
        };
        using var worker = await RedisClient.ConnectAsync(proxy.RedisPort, tls);
        using var client = await RedisClient.ConnectAsync(proxy.RedisPort, tls);
        Assert.Equal("+OK", await worker.ExecuteAsync("SELECT 1"));
        Assert.Equal("+OK", await client.ExecuteAsync("SELECT 1"));
        await worker.SendAsync(RedisClient.Encode("BRPOP jobs 0"));

        await cluster.Leader.Services.GetRequiredService<ClusterAdmin>()
            .ResignLeadershipAsync(TimeSpan.FromSeconds(60));

        await proxy.WaitForMetricAsync("redis_moves", 2);
        Assert.Equal(":1", await client.ExecuteAsync("LPUSH jobs job"));
        Assert.Equal("*2 $4 jobs $3 job", await worker.ReadReplyAsync());
    }

    [Fact]
    public async Task Clients_leave_a_leader_that_is_partitioned_from_its_followers()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync("SET balance 100");
        var worker = await test.ConnectAsync();
        await worker.SendAsync(RedisClient.Encode("BRPOP jobs 0"));
        await test.WaitForBlockedClientAsync();

        (await test.Cluster.PostAdminAsync("/admin/cut/600")).AssertOk();
        await Eventually.IsTrueAsync(
            "a new leader", () => Task.FromResult(test.Cluster.Followers.Any(node => node.IsLeader)));

        Assert.Equal(":101", await client.ExecuteAsync("INCR balance"));

        // The old leader still claims to lead, which must not count while the proxy checks on its successor.
        var successor = await test.Proxy.Tracker.WaitForLeaderAsync(TimeSpan.FromSeconds(60), TestRun.Token);
        for (var i = 0; i < 10; i++)
        {
            test.Proxy.Tracker.ReportFailure(successor!);
            Assert.Same(
                successor, await test.Proxy.Tracker.WaitForLeaderAsync(TimeSpan.FromSeconds(60), TestRun.Token));
        }

        Assert.Equal(":1", await client.ExecuteAsync("LPUSH jobs job"));
        Assert.Equal("*2 $4 jobs $3 job", await worker.ReadReplyAsync());
    }

    [Fact]
    public async Task Without_a_leader_requests_are_rejected_after_the_timeout_and_idle_clients_keep_waiting()
    {
        const string Error = "-TRYAGAIN No leader could be reached for 0.3 s. Nothing was written.";
        await using var test = await RelayScenario.StartAsync(proxySettings: new() { ["LEADER_TIMEOUT_MS"] = "300" });
        var idle = await test.ConnectAsync();
        var timeouts = 0;
        for (; await idle.ExecuteAsync("SELECT 1") is not "+OK" and var reply; timeouts++)
        {
            Assert.Equal(Error, reply);
            Assert.InRange(timeouts, 0, 100);
            idle = await test.ConnectAsync(); // On a busy machine, attaching can take longer than the timeout.
        }

        Assert.Equal("+OK", await idle.ExecuteAsync("SET kept 1"));
        await idle.SendAsync("PING\r\n\r\n"u8.ToArray()); // An empty line is not a request that waits.
        Assert.Equal("+PONG", await idle.ReadReplyAsync());
        await test.DisconnectLeaderAsync();
        await idle.SendAsync("\r\n"u8.ToArray());

        var client = await test.ConnectAsync();
        await client.SendAsync("SELECT 1\r\nSET kept 2\r\nBRPOP jobs 0\r\n"u8.ToArray());
        Assert.Equal(Error, await client.ReadReplyAsync());
        Assert.Equal(Error, await client.ReadReplyAsync());
        Assert.Null(await client.ReadReplyAsync());
        await test.Proxy.WaitForMetricAsync("leader_timeouts.*redis", timeouts + 1);

        await test.TransferLeadershipAsync("follower1");
        await Eventually.IsTrueAsync("the idle client to move", async () =>
        {
            var direct = await test.ConnectToNodeAsync("follower1");
            return (await direct.ExecuteAsync("CLIENT LIST")).Contains(" db=1 ", StringComparison.Ordinal);
        });
        Assert.Equal("$1 1", await idle.ExecuteAsync("GET kept"));
    }

    [Fact]
    public async Task A_proxy_that_cannot_reach_the_Redis_port_closes_its_caching_clients_and_is_not_ready()
    {
        await using var test = await RelayScenario.StartAsync(proxySettings: new() { ["LEADER_TIMEOUT_MS"] = "3000" });
        var caching = await test.ConnectAsync("HELLO 3", "CLIENT TRACKING ON", "GET k");
        var target = await test.ConnectAsync("SUBSCRIBE __redis__:invalidate");
        var idle = await test.ConnectAsync("SET k 1");
        Assert.StartsWith(">2 $10 invalidate", await caching.ReadReplyAsync(), StringComparison.Ordinal);

        test.RedisLink.Break(LinkFault.Reset);

        Assert.Null(await caching.ReadReplyAsync());
        Assert.Null(await target.ReadReplyAsync());
        Assert.Equal(HttpStatusCode.ServiceUnavailable, (await test.Proxy.Client.FetchAsync("/ready")).Status);
        test.RedisLink.Heal();
        await Eventually.IsTrueAsync(
            "readiness", async () => (await test.Proxy.Client.FetchAsync("/ready")).Status == HttpStatusCode.OK);
        Assert.Equal("$1 1", await idle.ExecuteAsync("GET k"));
    }

    [Fact]
    public async Task A_client_can_finish_a_huge_pipeline_during_a_failover_before_it_reads()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync();
        string[] half = [.. Enumerable.Repeat($"ECHO {new string('x', 100_000)}", 200), "INCR n"];
        await client.SendPipelineAsync(half);
        await test.WaitForReplyAsync("GET n", "$1 1");

        // The proxy hears of the new leader only when it is stuck sending to the old one, which reads no more.
        test.GetHttpLink("follower1").Break(LinkFault.HeldResponses);
        await test.TransferLeadershipAsync("follower1");
        var sending = client.SendPipelineAsync(half);
        await Eventually.IsTrueAsync("no leader", () => Task.FromResult(test.Proxy.Tracker.Current is null));
        test.GetHttpLink("follower1").Heal();
        await sending.WaitAsync(Eventually.Deadline, TestRun.Token);

        Assert.Equal(":2", (await client.ReadRepliesAsync(2 * half.Length))[^1]);
    }

    [Fact]
    public async Task The_bytes_before_a_login_are_counted_anew_for_each_leader()
    {
        await using var test = await RelayScenario.StartAsync(AdmissionScenario.Secret);
        await test.ConnectAsync(
            $"AUTH default {AdmissionScenario.Secret}", "ACL SETUSER default resetpass >secret");
        var client = await test.ConnectAsync();
        var request = $"ECHO {new string('a', 15_000)}";
        Assert.All(await client.ExecutePipelineAsync(request, request, request, request), AssertIsRefused);

        await test.TransferLeadershipAsync("follower1");

        AssertIsRefused(await client.ExecuteAsync(request));
        Assert.Equal("+OK", await client.ExecuteAsync("AUTH secret"));

        static void AssertIsRefused(string reply) => Assert.Equal("-NOAUTH Authentication required.", reply);
    }

    [Fact]
    public async Task A_session_whose_password_has_changed_is_closed_rather_than_restored_as_another_user()
    {
        await using var test = await RelayScenario.StartAsync();
        var admin = await test.ConnectAsync("ACL SETUSER ada on >old ~ada:* +@all");
        var client = await test.ConnectAsync("AUTH ada old");
        await admin.ExecuteAsync("ACL SETUSER ada resetpass >new");

        await test.TransferLeadershipAsync("follower1");

        Assert.Null(await client.ReadReplyAsync());
    }

    [Fact]
    public async Task A_leader_without_a_Redis_listener_is_named_in_the_error()
    {
        await using var test = await RelayScenario.StartAsync(proxySettings: new() { ["LEADER_TIMEOUT_MS"] = "300" });
        test.HidesRedisListener = true;
        await Eventually.IsTrueAsync(
            "the next poll", () => Task.FromResult(test.Proxy.Tracker.Current is { Claim.RedisEndPoint: null }));

        var client = await test.ConnectAsync();

        Assert.Matches("^-TRYAGAIN .* has no REDIS_PORT", await client.ExecuteAsync("GET city"));
    }
}
