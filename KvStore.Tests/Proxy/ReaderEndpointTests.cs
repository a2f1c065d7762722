using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net.Security;
using KvStore.Node.Execution;
using KvStore.Node.Redis;
using KvStore.Tests.Api;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Proxy;

/// <summary>Clients of the reader endpoint while no node fails.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ReaderEndpointTests(ReaderScenario shared) : IClassFixture<ReaderScenario>
{
    [Fact]
    public async Task Every_kind_of_read_sees_the_last_write_although_its_follower_lags()
    {
        await using var test = await ReaderScenario.StartAsync();
        await test.Cluster.SetLagAsync(0, 60);
        using var writer = await test.Proxy.ConnectRedisAsync();
        using var first = await test.ConnectAsync();
        using var second = await test.ConnectAsync();
        string[][] reads =
        [
            ["STRLEN k"], ["EVAL \"return redis.call('strlen', KEYS[1])\" 1 k"], ["MULTI", "STRLEN k", "EXEC"],
            ["DBSIZE"], ["EVAL_RO \"for i = 1, 1000000 do end return #redis.call('keys', '*')\" 0"],
        ];

        await writer.ExecuteAsync("SET k x");
        for (var length = 2; length < 22; length++)
        {
            await writer.ExecutePipelineAsync("APPEND k x", $"SET other{length} x");
            var read = reads[length % reads.Length];
            var replies = await Task.WhenAll(first.ExecutePipelineAsync(read), second.ExecutePipelineAsync(read));
            Assert.All(replies, reply => Assert.EndsWith($":{length}", reply[^1]));
        }
    }

    [Fact]
    public async Task A_read_does_not_use_the_index_of_an_earlier_one_that_still_waits()
    {
        await using var test = await ReaderScenario.StartAsync();
        using var client = await test.ConnectAsync();
        var node = test.Cluster[await test.FindNodeAsync(client)];
        await node.ExecuteAsync("CLIENT PAUSE 60000");
        await client.SendPipelineAsync("GET other");
        await test.WaitUntilBlockedAsync(node.Id);

        // The follower receives nothing while it syncs.
        await Task.WhenAll(node.DelayNextFsync(TimeSpan.FromMilliseconds(500)), test.Proxy.ExecuteAsync("SET k old"));
        await test.Proxy.ExecuteAsync("SET k new");
        await client.SendPipelineAsync("GET k");
        node.Services.GetRequiredService<ClientPause>().ResumeIfOlderThan(long.MaxValue);

        Assert.Equal(["$-1", "$3 new"], await client.ReadRepliesAsync(2));
    }

    [Fact]
    public async Task A_blocked_read_that_times_out_gets_an_entry_that_its_follower_has_yet_to_receive()
    {
        await using var test = await ReaderScenario.StartAsync();

        await Eventually.IsTrueAsync("an entry to be added before the timeout", async () =>
        {
            var key = $"{Guid.NewGuid():N}";
            using var client = await test.ConnectAsync();
            var node = test.Cluster[await test.FindNodeAsync(client)];
            var reading = client.ExecuteAsync($"XREAD BLOCK 400 STREAMS {key} 0");
            await test.WaitUntilBlockedAsync(node.Id, reading);
            await Task.WhenAll(node.DelayNextFsync(TimeSpan.FromMilliseconds(700)), test.Proxy.ExecuteAsync("INCR n"));
            await test.Proxy.ExecuteAsync($"XADD {key} 1-1 n new");
            return (await reading).EndsWith("$3 new", StringComparison.Ordinal);
        });
    }

    [Fact]
    public async Task The_endpoint_is_a_replica_of_the_primary_endpoint_even_on_a_single_node()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1 });
        await using var proxy = await cluster.StartProxyAsync();
        using var client = await RedisClient.ConnectAsync(proxy.ReaderPort);
        string[] writes =
        [
            "SET k v", "BLPOP k 0", "FLUSHALL", "EVAL \"return redis.call('set', 'k', 'v')\" 0", "ACL SETUSER a",
            "CONFIG SET maxmemory 1gb", "SCRIPT FLUSH", "FUNCTION FLUSH", "GETEX k",
        ];

        Assert.All(await client.ExecutePipelineAsync(writes), reply => Assert.StartsWith("-READONLY", reply));
        var transaction = await client.ExecutePipelineAsync("MULTI", "SET k v", "EXEC");
        Assert.Matches(@"^\+OK -READONLY .* -EXECABORT", string.Join(' ', transaction));
        Assert.Equal(":0", await client.ExecuteAsync("DBSIZE"));
        Assert.Contains($"slave $9 127.0.0.1 :{proxy.RedisPort} $9 connected", await client.ExecuteAsync("ROLE"));
        Assert.Matches(@"(?s)role:slave.*master_link_status:up", await client.ExecuteAsync("INFO"));
        Assert.Contains("role $7 replica", await client.ExecuteAsync("HELLO"));
        Assert.StartsWith("-ERR WAIT cannot", await client.ExecuteAsync("WAIT 0 0"));
    }

    [Theory]
    [InlineData("SCRIPT LOAD \"return 1\"", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", ":1")]
    [InlineData("EVAL_RO \"return 2\" 0", "7f923f79fe76194c868d7e1d0820de36700eb649", ":2")]
    public async Task A_script_that_one_follower_has_cached_works_on_every_node(string load, string sha1, string reply)
    {
        using var client = await shared.ConnectAsync();
        await client.ExecuteAsync(load);

        Assert.Equal(reply, await shared.Proxy.ExecuteAsync($"EVALSHA {sha1} 0"));
        Assert.Equal(reply, await client.ExecuteAsync($"EVALSHA_RO {sha1} 0"));
        await shared.Proxy.ExecuteAsync("SCRIPT FLUSH");
        Assert.StartsWith("-NOSCRIPT", await client.ExecuteAsync($"EVALSHA_RO {sha1} 0"));
    }

    [Fact]
    public async Task A_blocked_read_times_out_or_gets_the_next_entry()
    {
        using var client = await shared.ConnectAsync();
        var node = await shared.FindNodeAsync(client);
        await shared.Proxy.ExecuteAsync("XADD events 1-1 n old");

        Assert.Equal("*-1", await client.ExecuteAsync("XREAD BLOCK 1 STREAMS events $"));
        var reading = client.ExecuteAsync("XREAD BLOCK 0 STREAMS events $");
        await shared.WaitUntilBlockedAsync(node);
        await shared.Proxy.ExecuteAsync("XADD events 2-1 n new");
        Assert.Equal("*1 *2 $6 events *1 *2 $3 2-1 *2 $1 n $3 new", await reading);
    }

    [Fact]
    public async Task A_cached_key_is_invalidated()
    {
        using var client = await shared.ConnectAsync();
        await client.ExecutePipelineAsync("HELLO 3", "CLIENT TRACKING ON", "GET cached");
        await shared.Proxy.ExecuteAsync("SET cached 1");

        Assert.Equal(">2 $10 invalidate *1 $6 cached", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task A_key_with_a_tracked_prefix_is_invalidated_without_a_read()
    {
        using var client = await shared.ConnectAsync();
        await client.ExecutePipelineAsync("HELLO 3", "CLIENT TRACKING ON BCAST PREFIX city:");
        await shared.Proxy.ExecuteAsync("SET town:1 1");
        await shared.Proxy.ExecuteAsync("SET city:1 1");

        Assert.Equal(">2 $10 invalidate *1 $6 city:1", await client.ReadReplyAsync());
    }

    [Fact]
    public Task A_key_is_invalidated_when_it_expires() => Eventually.IsTrueAsync("a separate message", async () =>
    {
        var key = $"{Guid.NewGuid():N}";
        using var client = await shared.ConnectAsync();
        await client.ExecutePipelineAsync("HELLO 3", $"CLIENT TRACKING ON BCAST PREFIX {key}");
        await shared.Proxy.ExecuteAsync($"SET {key} 1 PX 500");
        Assert.Equal($">2 $10 invalidate *1 $32 {key}", await client.ReadReplyAsync());
        if (await shared.Proxy.ExecuteAsync($"EXISTS {key}") == ":0")
        {
            return false; // That message may stand for both the write and the expiration.
        }

        Assert.Equal($">2 $10 invalidate *1 $32 {key}", await client.ReadReplyAsync());
        return true;
    });

    [Fact]
    public async Task A_flush_invalidates_all_keys()
    {
        await using var test = new ReaderScenario();
        test.Cluster.Settings["ALLOW_FLUSH"] = "true";
        await test.InitializeAsync();
        await test.Proxy.ExecuteAsync("SET cached 1");
        using var client = await test.ConnectAsync();
        await client.ExecutePipelineAsync("HELLO 3", "CLIENT TRACKING ON", "GET cached");

        Assert.Equal("+OK", await test.Proxy.ExecuteAsync("FLUSHDB"));
        Assert.Equal(">2 $10 invalidate _", await client.ReadReplyAsync());
    }

    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task Both_endpoints_share_one_limit_on_clients()
    {
        await using var test = await AdmissionScenario.StartAsync("proxy", password: "");
        int[] ports = [test.Server.RedisPort, ((TestProxy)test.Server).ReaderPort];
        for (var i = 0; i < AdmissionScenario.MaxClients; i++)
        {
            Assert.Equal("+PONG", await PingAsync(ports[i % 2]));
        }

        Assert.StartsWith("-ERR max number of clients reached", await PingAsync(ports[0]));
        Assert.StartsWith("-ERR max number of clients reached", await PingAsync(ports[1]));

        async Task<string?> PingAsync(int port) =>
            await (await test.OpenAsync(port, count: 1, "PING\r\n"))[0].ReadReplyAsync();
    }

    [Fact]
    public async Task A_redirect_to_an_unknown_client_is_an_error()
    {
        using var client = await shared.ConnectAsync();

        Assert.StartsWith("-ERR The client ID", await client.ExecuteAsync("CLIENT TRACKING ON REDIRECT 987654"));
    }

    [Fact]
    public async Task A_change_of_the_users_applies_to_the_next_request_although_the_follower_lags()
    {
        await using var test = await ReaderScenario.StartAsync();
        await test.Cluster.SetLagAsync(0, 60);
        using var client = await test.ConnectAsync();
        for (var i = 0; i < 6; i++)
        {
            await test.Proxy.ExecuteAsync($"ACL SETUSER user{i} on >password ~* +get");
            Assert.Equal(["+OK", "$-1"], await client.ExecutePipelineAsync($"AUTH user{i} password", "GET k"));
            await test.Proxy.ExecuteAsync($"ACL SETUSER user{i} -get");
            Assert.StartsWith("-NOPERM", await client.ExecuteAsync("GET k"));
        }
    }

    [Fact]
    public async Task A_held_read_does_not_return_what_was_written_after_its_permission_was_revoked()
    {
        await using var test = await ReaderScenario.StartAsync();
        await test.Proxy.ExecuteAsync("ACL SETUSER ada on nopass ~* +@all");
        using var writer = await test.Proxy.ConnectRedisAsync();
        using var client = await test.ConnectAsync();
        await client.ExecuteAsync("AUTH ada any");
        var node = test.Cluster[await test.FindNodeAsync(client)];
        await test.Cluster.SetLagAsync(1000, 1000);
        await node.ExecuteAsync("CLIENT PAUSE 60000");
        var reading = client.ExecuteAsync("GET secret");
        await test.WaitUntilBlockedAsync(node.Id);

        // Both entries are in the follower's log, but not visible, when the read goes on.
        var lastIndex = await test.Cluster.GetLastIndexAsync();
        var revoking = test.Proxy.ExecuteAsync("ACL SETUSER ada -get");
        await node.WaitForStatusAsync("to log the change", status => status.GetInt64("last_index") > lastIndex);
        await writer.SendPipelineAsync("SET secret 42");
        await node.WaitForStatusAsync("to log the write", status => status.GetInt64("last_index") > lastIndex + 1);
        node.Services.GetRequiredService<ClientPause>().ResumeIfOlderThan(long.MaxValue);

        Assert.StartsWith("-NOPERM", await reading);
        await revoking;
    }

    [Fact]
    public async Task A_client_can_replace_the_connection_that_gets_its_invalidations()
    {
        using var client = await shared.ConnectAsync();
        for (var i = 0; i < 3; i++)
        {
            using var target = await shared.ConnectAsync();
            var id = await target.ExecuteAsync("CLIENT ID");
            Assert.Equal("+OK", await client.ExecuteAsync($"CLIENT TRACKING ON REDIRECT {id[1..]}"));
            Assert.StartsWith("-ERR", await client.ExecuteAsync($"CLIENT TRACKING ON REDIRECT {id[1..]} BCAST"));
            Assert.StartsWith("-ERR The client ID", await client.ExecuteAsync("CLIENT TRACKING ON REDIRECT 987654"));
            Assert.Equal(id, await client.ExecuteAsync("CLIENT GETREDIR"));
        }
    }

    [Fact]
    public async Task The_leader_learns_which_keys_are_read()
    {
        using var client = await shared.ConnectAsync();
        await shared.Proxy.ExecuteAsync("CONFIG SET maxmemory-policy allkeys-lfu");
        await shared.Proxy.ExecuteAsync("SET popular 1");

        await Eventually.IsTrueAsync("the key to count as popular", async () =>
        {
            await client.ExecutePipelineAsync([.. Enumerable.Repeat("GET popular", 300)]);
            return await shared.Proxy.ExecuteAsync("OBJECT FREQ popular") == ":255";
        });
        Assert.Matches("^-ERR .* primary endpoint", await client.ExecuteAsync("OBJECT FREQ popular"));
    }

    [Fact]
    public async Task A_trace_shows_what_a_read_has_waited_for()
    {
        var traceId = ActivityTraceId.CreateRandom();
        var spans = new ConcurrentQueue<Activity>();
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == "KvStore.Node",
            Sample = (ref options) => options.Parent.TraceId == traceId
                ? ActivitySamplingResult.AllDataAndRecorded
                : ActivitySamplingResult.None,
            ActivityStopped = spans.Enqueue,
        };
        ActivitySource.AddActivityListener(listener);
        using var client = await shared.ConnectAsync();

        await client.ExecutePipelineAsync($"TRACEPARENT 00-{traceId}-{ActivitySpanId.CreateRandom()}-01", "GET k");

        await Eventually.IsTrueAsync("the read's span to end", () => Task.FromResult(GetNames().Contains("GET")));
        Assert.Equal(["read index", "catch up", "GET"], GetNames());

        List<string> GetNames() => [.. spans.Where(span => span.TraceId == traceId).Select(span => span.DisplayName)];
    }

    [Fact]
    public async Task A_setting_makes_the_own_port_of_a_follower_linearizable()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = { ["FOLLOWER_READS"] = "linearizable", ["WRITE_QUORUM"] = "1" } });
        await cluster.PauseReplicationAsync("follower1");
        await cluster.Leader.ExecuteAsync("SET k new");
        using var client = await cluster["follower1"].ConnectRedisAsync();

        Assert.StartsWith("-TRYAGAIN", await client.ExecuteAsync("GET k"));
        Assert.Contains("role:slave", await client.ExecuteAsync("INFO"));
        await cluster.PostAdminAsync("/admin/replication/follower1/resume");
        Assert.Equal("$3 new", await client.ExecuteAsync("GET k"));
    }

    [Fact]
    public async Task A_redirect_to_a_client_of_another_proxy_is_refused_with_the_remedy()
    {
        await using var other = await shared.Cluster.StartProxyAsync();
        using var target = await RedisClient.ConnectAsync(other.ReaderPort);
        using var client = await shared.ConnectAsync();
        var id = (await target.ExecuteAsync("CLIENT ID"))[1..];

        Assert.Matches("^-ERR .* session affinity", await client.ExecuteAsync($"CLIENT TRACKING ON REDIRECT {id}"));
    }

    [Theory]
    [InlineData("XREAD BLOCK 0 STREAMS events $")]
    [InlineData("EVAL_RO \"for i = 1, 1e6 do end\" 0")]
    public async Task A_script_is_shared_before_its_reply_although_a_later_request_waits(string later)
    {
        await using var test = await ReaderScenario.StartAsync();
        using var client = await test.ConnectAsync();
        var server = test.Cluster[await test.FindNodeAsync(client)].Services.GetRequiredService<RedisServer>();
        var connection = server.Connections.Single(candidate => candidate.IsReader);
        await client.ExecuteAsync("EVAL_RO \"for i = 1, 1e6 do end\" 0"); // So that only one script is new below.
        await test.Cluster.SetLagAsync(300, 300);

        await client.SendPipelineAsync("SCRIPT LOAD \"return 3\"", later);
        var sha1 = (await client.ReadReplyAsync())![4..];

        Assert.True(connection.UnsharedScripts!.Sharing.IsCompleted);
        Assert.Equal(":3", await test.Proxy.ExecuteAsync($"EVALSHA {sha1} 0"));
    }

    [Theory]
    [InlineData("REPLICAS")]
    [InlineData("SENTINELS")]
    public async Task A_sentinel_reports_the_silence_after_which_a_follower_is_down(string subcommand)
    {
        var reply = await shared.Cluster.Leader.ExecuteAsync($"SENTINEL {subcommand} mymaster");

        Assert.Contains("down-after-milliseconds $4 3000", reply);
    }

    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task The_endpoint_uses_TLS_if_the_primary_endpoint_does()
    {
        using var authority = new TestCertificateAuthority("trusted authority");
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 2, Scheme = "https", Settings = authority.IssueNodeSettings("127.0.0.1") });
        await using var proxy = await cluster.StartProxyAsync();
        var tls = new SslClientAuthenticationOptions
        {
            TargetHost = "127.0.0.1",
            RemoteCertificateValidationCallback = static (_, certificate, _, _) => certificate is not null,
        };
        using var writer = await RedisClient.ConnectAsync(proxy.RedisPort, tls);
        using var reader = await RedisClient.ConnectAsync(proxy.ReaderPort, tls);

        Assert.Equal("+OK", await writer.ExecuteAsync("SET k v"));
        Assert.Equal("$1 v", await reader.ExecuteAsync("GET k"));
    }

    [Fact]
    public async Task The_trace_of_an_HTTP_read_shows_its_wait_for_a_commit()
    {
        var traceId = ActivityTraceId.CreateRandom();
        var spans = new ConcurrentQueue<Activity>();
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name is "KvStore.Node" or "Microsoft.AspNetCore",
            Sample = (ref options) => options.Parent.TraceId == traceId
                ? ActivitySamplingResult.AllDataAndRecorded
                : ActivitySamplingResult.None,
            ActivityStopped = spans.Enqueue,
        };
        ActivitySource.AddActivityListener(listener);
        await using var test = await ReaderScenario.StartAsync();
        await test.Cluster.SetLagAsync(500, 500);
        var node = test.Cluster["follower1"];
        var header = ("traceparent", $"00-{traceId}-{ActivitySpanId.CreateRandom()}-01");

        await Eventually.IsTrueAsync("a read to find a write after its index", async () =>
        {
            // While the read waits for the lag of the first write, the later ones arrive.
            List<Task> requests = [];
            for (var i = 0; i < 3; i++)
            {
                var lastIndex = await test.Cluster.GetLastIndexAsync();
                requests.Add(test.Proxy.ExecuteAsync("INCR n"));
                await node.WaitForStatusAsync("to log the write", status => status.GetInt64("last_index") > lastIndex);
                requests.Add(node.Client.RequestAsync(HttpMethod.Get, "/keys/n?latest=true", header: header));
            }

            await Task.WhenAll(requests);
            return spans.Any(span => span.TraceId == traceId && span.DisplayName == "commit wait");
        });
    }
}
