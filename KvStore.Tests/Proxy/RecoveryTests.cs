using System.Net;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Tests.Api;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace KvStore.Tests.Proxy;

/// <summary>Requests that are in flight when the proxy loses its leader get their true replies, exactly once.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class RecoveryTests
{
    public static TheoryData<Loss> Losses => [.. Enum.GetValues<Loss>()];

    [Theory]
    [MemberData(nameof(Losses))]
    public async Task Executed_requests_get_the_replies_that_were_lost(Loss loss)
    {
        await using var test = await RelayScenario.StartAsync();
        var reader = await test.ConnectAsync(
            "SET city Soroca", "RPUSH jobs a b", "XADD s 1 f v", "XGROUP CREATE s g 0");
        var writer = await test.ConnectAsync("PING");
        var pipeliner = await test.ConnectAsync("SET p old");
        var committer = await test.ConnectAsync("MULTI", "INCR m");
        var scripter = await test.ConnectAsync("HELLO 3");
        var worker = await test.ConnectAsync("PING");
        var consumer = await test.ConnectAsync("PING");
        var silent = await test.ConnectAsync("PING");

        test.SilenceLeader();
        await reader.SendPipelineAsync("GET city");
        await writer.SendPipelineAsync("INCR n");
        await pipeliner.SendPipelineAsync(
            "GET p", "DBSIZE x", "SETNX p no", "GETDEL p", "EXISTS p", "NOSUCH", "LPOP none", "SET p new", "GET p");
        await committer.SendPipelineAsync("INCR m", "EXEC");
        await scripter.SendPipelineAsync("EVAL \"return {map={n=redis.call('INCR', 'lua')}}\" 0");
        await worker.SendPipelineAsync("BRPOP jobs 0");
        await consumer.SendPipelineAsync("XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
        await silent.SendPipelineAsync("CLIENT REPLY OFF", "INCR quiet", "CLIENT REPLY ON", "INCR quiet");
        await test.WaitForReplyAsync("MGET n p m lua quiet", "*5 $1 1 $3 new $1 2 $1 1 $1 2");
        await test.WaitForReplyAsync("LLEN jobs", ":1");
        await test.WaitForReplyAsync("XPENDING s g", "*4 :1 $3 1-0 $3 1-0 *1 *2 $1 c $1 1");
        await test.LoseLeaderAsync(loss);

        Assert.Equal("$6 Soroca", await reader.ReadReplyAsync());
        Assert.Equal(":1", await writer.ReadReplyAsync());
        Assert.Matches(
            @"^\$3 old;-ERR wrong[^;]*;:0;\$3 old;:0;-ERR unknown[^;]*;\$-1;\+OK;\$3 new$",
            string.Join(';', await pipeliner.ReadRepliesAsync(9)));
        Assert.Equal(["+QUEUED", "*2 :1 :2"], await committer.ReadRepliesAsync(2));
        Assert.Equal("%1 $1 n :1", await scripter.ReadReplyAsync());
        Assert.Equal("*2 $4 jobs $1 b", await worker.ReadReplyAsync());
        Assert.Equal("*1 *2 $1 s *1 *2 $3 1-0 *2 $1 f $1 v", await consumer.ReadReplyAsync());
        Assert.Equal(["+OK", ":2"], await silent.ReadRepliesAsync(2));
        Assert.Equal("*5 $1 1 $3 new $1 2 $1 1 $1 2", await committer.ExecuteAsync("MGET n p m lua quiet"));
        Assert.Equal(":1", await worker.ExecuteAsync("LLEN jobs"));
        await test.Proxy.WaitForMetricAsync("recoveries.*redis", 8);
    }

    [Theory]
    [MemberData(nameof(Losses))]
    public async Task Unserved_blocking_commands_keep_waiting(Loss loss)
    {
        await using var test = await RelayScenario.StartAsync();
        var worker = await test.ConnectAsync("PING");
        var consumer = await test.ConnectAsync("XGROUP CREATE s g 0 MKSTREAM");

        test.SilenceLeader();
        await worker.SendPipelineAsync("INCR n", "BRPOP jobs 0", "INCR n");
        await test.WaitForBlockedClientAsync();
        await consumer.SendPipelineAsync("XINFO CONSUMERS s g", "XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
        await test.WaitForReplyAsync("EVAL \"return #redis.call('XINFO', 'CONSUMERS', 's', 'g')\" 0", ":1");
        await test.LoseLeaderAsync(loss);

        Assert.Equal(":1", await worker.ReadReplyAsync());
        Assert.Equal("*0", await consumer.ReadReplyAsync());
        await test.ConnectAsync("RPUSH jobs a", "XADD s 1 f v");
        Assert.Equal(["*2 $4 jobs $1 a", ":2"], await worker.ReadRepliesAsync(2));
        Assert.Equal("*1 *2 $1 s *1 *2 $3 1-0 *2 $1 f $1 v", await consumer.ReadReplyAsync());
    }

    [Theory]
    [MemberData(nameof(Losses))]
    public async Task A_blocked_XREAD_gets_the_entry_that_was_added_after_it_blocked(Loss loss)
    {
        await using var test = await RelayScenario.StartAsync();
        var writer = await test.ConnectToNodeAsync("leader");
        var reader = await test.ConnectAsync("HELLO 3", "SUBSCRIBE news");
        await reader.SendPipelineAsync("SELECT 1", "XADD s 1 f old", "XREAD BLOCK 0 STREAMS none s 0 $");
        await reader.ReadRepliesAsync(2);
        await test.WaitForBlockedClientAsync();
        await writer.ExecuteAsync("PUBLISH news hello");
        await reader.ReadReplyAsync(); // The message follows all that the leader has told the proxy of this session.

        test.SilenceLeader();
        await writer.ExecutePipelineAsync("SELECT 1", "XADD s 2 f new");
        await test.LoseLeaderAsync(loss);
        await test.ConnectAsync("SELECT 1", "XADD none 3 f later");

        Assert.EndsWith("$1 s *1 *2 $3 2-0 *2 $1 f $3 new", await reader.ReadReplyAsync(), StringComparison.Ordinal);
        Assert.Equal("_", await reader.ExecuteAsync("XREAD BLOCK 1 STREAMS none s 3 $"));
    }

    [Fact]
    public async Task A_command_that_acts_on_other_clients_is_not_repeated_after_a_later_write()
    {
        await using var test = await RelayScenario.StartAsync();
        var admin = await test.ConnectAsync("PING");
        var victim = await test.ConnectToNodeAsync("leader");
        var id = (await victim.ExecuteAsync("CLIENT ID"))[1..];
        await victim.SendPipelineAsync("BRPOP jobs 0");
        await test.WaitForBlockedClientAsync();

        test.SilenceLeader();
        await admin.SendPipelineAsync($"CLIENT UNBLOCK {id}", $"CLIENT KILL ID {id}", "INCR n");
        await test.WaitForReplyAsync("GET n", "$1 1");
        test.ResetLinks();

        Assert.Equal([":1", ":1", ":1"], await admin.ReadRepliesAsync(3));
    }

    [Fact]
    public async Task A_password_in_a_rejected_request_is_not_logged()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync();
        var loop = test.Cluster.Leader.Services.GetRequiredService<ReplicationLoop>();
        string[] mistakes =
        [
            "AUHT hunter2",
            "hunter2",
            "\"AUTH hunter2\"",
            "TUNNEL/1 hunter2",
            "HELLO 2 hunter2",
            "AUTH hunter2 bob;ACL LOG",
            "ACL hunter2",
            "ACL SETUSER bob hunter2",
            "ACL SETUSER bob <hunter2",
            "ACL SETUSER bob (+get >hunter2)",
            "ACL SETUSER bob (>hunter2",
            "CONFIG SET hunter2 requirepass",
            "CLIENT hunter2",
            $"HELLO 2 hunter2{new string('a', 500)}",
            "MULTI;AUHT hunter2;EXEC",
            "MULTI;ACL SETUSER bob hunter2;EXEC",
            "MULTI;INCR m;CONFIG SET hunter2 requirepass;EXEC",
        ];
        const string Control = "ECHO hunter2"; // Shows that the search finds a reply that is logged.

        List<string> logged = [];
        foreach (var requests in mistakes.Append(Control))
        {
            var lastIndex = await loop.QueryAsync(replica => replica.Raft.LastIndex);
            await client.ExecutePipelineAsync([.. requests.Split(';'), "INCR n"]);
            if (await loop.QueryAsync(replica => IsLoggedAfter(replica, lastIndex)))
            {
                logged.Add(requests);
            }
        }

        Assert.Equal([Control], logged);

        static bool IsLoggedAfter(Replica replica, long index) => Enumerable
            .Range(1, (int)(replica.Raft.LastIndex - index))
            .Any(offset => replica.Store.Log.ReadEntry(index + offset)!.Receipt.Span.IndexOf("hunter2"u8) >= 0);
    }

    [Fact]
    public async Task Errors_are_recovered_word_for_word()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync();
        string[] requests =
        [
            "AUHT bob hunter2", "SAVE", "AUTH bob hunter2", "XGROUP NOSUCH", "XPENDING none g",
            "CLIENT MAINT_NOTIFICATIONS ON", "CONFIG SET set", "SLOWLOG GET 1 2", "AUTH user password", "HELLO a",
            "EVAL \"return {err='ERR unknown command'}\" 0",
        ];
        var errors = await client.ExecutePipelineAsync(requests);

        test.SilenceLeader();
        await client.SendPipelineAsync([.. requests, "INCR n"]);
        await test.WaitForReplyAsync("GET n", "$1 1");
        await test.CrashLeaderAsync();

        Assert.Equal(errors, await client.ReadRepliesAsync(requests.Length));
        Assert.Equal(":1", await client.ReadReplyAsync());
    }

    [Fact]
    public async Task The_session_is_left_as_the_recovered_requests_have_changed_it()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync("ACL SETUSER ada on >secret ~* +@all");
        var selecting = await test.ConnectAsync("WATCH w");
        var watching = await test.ConnectAsync("PING");
        var caching = await test.ConnectAsync("HELLO 3", "CLIENT TRACKING ON");

        test.SilenceLeader();
        await client.SendPipelineAsync("AUTH ada secret", "SELECT 1", "CLIENT SETNAME worker", "INCR n", "SWAPDB 5 6");
        await selecting.SendPipelineAsync("MULTI", "INCR a", "SELECT 2", "INCR b", "EXEC");
        await watching.SendPipelineAsync("WATCH w", "GET w", "INCR c");
        await caching.SendPipelineAsync("GET cached", "INCR d");
        await test.WaitForReplyAsync("EXISTS a c d", ":3");
        await test.WaitForReplyAsync("EVAL \"redis.call('SELECT', 1) return redis.call('EXISTS', 'n')\" 0", ":1");
        await test.CrashLeaderAsync();

        Assert.Equal(["+OK", "+OK", "+OK", ":1", "+OK"], await client.ReadRepliesAsync(5));
        Assert.Matches("name=worker .* db=1 .* user=ada ", await client.ExecuteAsync("CLIENT INFO"));
        Assert.Equal("*3 :1 +OK :1", (await selecting.ReadRepliesAsync(5))[^1]);
        Assert.Equal("*1 :2", (await selecting.ExecutePipelineAsync("MULTI", "INCR b", "EXEC"))[^1]);
        Assert.Equal(["+OK", "$-1", ":1"], await watching.ReadRepliesAsync(3));
        Assert.Equal("*-1", (await watching.ExecutePipelineAsync("MULTI", "SET w 1", "EXEC"))[^1]);

        // The next leader does not know that the client has cached the key.
        while (await caching.ReadReplyAsync() is var reply && reply != ":1")
        {
            Assert.NotNull(reply);
        }

        Assert.Equal(">2 $10 invalidate _", await caching.ReadReplyAsync());
    }

    [Theory]
    [MemberData(nameof(Losses))]
    public async Task A_watch_between_two_recovered_writes_still_guards_its_transaction(Loss loss)
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync("PING");

        test.SilenceLeader();
        await client.SendPipelineAsync("INCR n", "WATCH n", "MULTI", "INCR n", "EXEC", "DBSIZE", "WATCH w", "INCR m");
        await test.WaitForReplyAsync("GET m", "$1 1");
        await test.LoseLeaderAsync(loss);

        Assert.Equal([":1", "+OK", "+OK", "+QUEUED", "*1 :2", ":1", "+OK", ":1"], await client.ReadRepliesAsync(8));
        await test.ConnectAsync("SET w other");
        Assert.Equal("*-1", (await client.ExecutePipelineAsync("MULTI", "SET w own", "EXEC"))[^1]);
    }

    [Theory]
    [InlineData(Loss.Crash)]
    [InlineData(Loss.BrokenLink)]
    public async Task A_message_is_not_published_twice(Loss loss)
    {
        await using var test = await RelayScenario.StartAsync();
        var subscriber = await test.ConnectToNodeAsync("follower2");
        await subscriber.ExecuteAsync("SUBSCRIBE news");
        var publisher = await test.ConnectAsync("PING");

        test.SilenceLeader();
        await publisher.SendPipelineAsync("PUBLISH news first", "INCR n", "PUBLISH news second");
        Assert.EndsWith(" first", await subscriber.ReadReplyAsync(), StringComparison.Ordinal);
        Assert.EndsWith(" second", await subscriber.ReadReplyAsync(), StringComparison.Ordinal);
        await test.LoseLeaderAsync(loss);

        Assert.Equal([":0", ":1", ":0"], await publisher.ReadRepliesAsync(3));
        await publisher.ExecuteAsync("PUBLISH news third");
        Assert.EndsWith(" third", await subscriber.ReadReplyAsync(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("UNWATCH", @"\+OK")]
    [InlineData("CLIENT ID", @":\d+")]
    [InlineData("CONFIG GET databases", @"%1 \$9 databases \$2 16")]
    [InlineData("CLIENT SETNAME late;CLIENT GETNAME", @"\+OK \$4 late")]
    public async Task A_transaction_with_commands_for_its_connection_is_recovered(string commands, string replies)
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync("HELLO 3", "HSET h f \"a\r\nb\"", "ZADD z 1.5 m");
        string[] requests = ["MULTI", "INCR n", "HGETALL h", .. commands.Split(';'), "GET none", "ZPOPMIN z", "EXEC"];

        test.SilenceLeader();
        await client.SendPipelineAsync(requests);
        await test.WaitForReplyAsync("GET n", "$1 1");
        await test.CrashLeaderAsync();

        Assert.Matches(
            $@"(?s)^\*\d :1 %1 \$1 f \$4 a.+b {replies} _ \*2 \$1 m ,1.5$",
            (await client.ReadRepliesAsync(requests.Length))[^1]);
        Assert.Equal(":2", await client.ExecuteAsync("INCR n"));
    }

    [Fact]
    public async Task A_session_leaves_a_tunnel_that_forwards_nothing_and_its_late_requests_have_no_effect()
    {
        await using var test = await RelayScenario.StartAsync();
        var subscriber = await test.ConnectToNodeAsync("leader");
        await subscriber.ExecuteAsync("SUBSCRIBE news");
        var client = await test.ConnectAsync("INCR n");

        var release = test.RedisLink.StallConnections();

        Assert.Equal([":0", ":2"], await client.ExecutePipelineAsync("PUBLISH news late", "INCR n"));
        await client.ExecuteAsync("PUBLISH news first");
        _ = release();
        Assert.Equal(":3", await client.ExecuteAsync("INCR n"));
        await client.ExecuteAsync("PUBLISH news second");
        Assert.Matches(" first,.* second$", string.Join(',', await subscriber.ReadRepliesAsync(2)));
    }

    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task An_attempt_that_has_been_superseded_publishes_nothing()
    {
        await using var test = await AdmissionScenario.StartAsync("node", password: "", secret: "");
        var subscriber = await test.ConnectAsync();
        await subscriber.ExecuteAsync("SUBSCRIBE news");
        var term = (await test.Cluster.Leader.GetStatusAsync()).GetInt64("term");
        var loop = test.Server.Services.GetRequiredService<ReplicationLoop>();
        await loop.RecoverAsync(new RelayAttempt(SessionId: 7, Number: 2, term, LostTerm: term), answeredPosition: 0);
        var stream = (await test.OpenTunnelAsync()).Tunnel.Open();

        new RelayHandshake(ClientId: 1, new(IPAddress.Loopback, 1), new(7, Number: 1, term)).WriteTo(stream.Output);
        await stream.Output.WriteAsync("PUBLISH news late\r\n"u8.ToArray(), TestRun.Token);
        await stream.ShutdownSendAsync();
        await stream.Input.CopyToAsync(Stream.Null, TestRun.Token);

        await (await test.ConnectAsync()).ExecuteAsync("PUBLISH news next");
        Assert.EndsWith(" next", await subscriber.ReadReplyAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_proxy_that_stops_during_a_failover_still_answers_what_it_has_relayed()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync("PING");
        test.SilenceLeader();
        await client.SendPipelineAsync("INCR n", "INCR n");
        await test.WaitForReplyAsync("GET n", "$1 2");

        test.Proxy.Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();
        await test.CrashLeaderAsync();

        Assert.Equal([":1", ":2"], await client.ReadRepliesAsync(2));
        Assert.Null(await client.ReadReplyAsync());
    }

    [Theory]
    [InlineData("MULTI;ACL SETUSER ada on;EXEC")]
    [InlineData("AUTH bob old;ACL SETUSER bob resetpass >new")]
    public async Task A_reply_that_cannot_be_recovered_closes_the_connection_after_the_earlier_ones(string requests)
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync("ACL SETUSER bob on >old ~* +@all");
        var lastIndex = await test.Cluster.GetLastIndexAsync();

        test.SilenceLeader();
        await client.SendPipelineAsync(["INCR n", .. requests.Split(';')]);
        await Eventually.IsTrueAsync("the writes", async () => await test.Cluster.GetLastIndexAsync() > lastIndex + 1);
        await test.CrashLeaderAsync();

        Assert.Equal(":1", await client.ReadReplyAsync());
        var answeredCount = 0;
        while (await client.ReadReplyAsync() is { } reply)
        {
            Assert.Equal(requests.Split(';')[answeredCount++] == "MULTI" ? "+OK" : "+QUEUED", reply);
        }

        await test.Proxy.WaitForMetricAsync("unknown_outcomes.*redis.*reply_not_logged", 1);
        Assert.Equal("$1 1", await (await test.ConnectAsync()).ExecuteAsync("GET n"));
    }

    [Fact]
    public async Task Without_a_leader_a_write_in_doubt_gets_no_error_that_denies_it()
    {
        await using var test = await RelayScenario.StartAsync(proxySettings: new() { ["LEADER_TIMEOUT_MS"] = "2000" });
        var client = await test.ConnectAsync("PING");
        test.SilenceLeader();
        await client.SendPipelineAsync("INCR n");
        var write = test.Proxy.Client.PutKeyAsync("city", "Soroca");
        await test.WaitForReplyAsync("EXISTS n city", ":2");

        await test.DisconnectLeaderAsync();

        Assert.Null(await client.ReadReplyAsync());
        Assert.Equal("unknown", (await write).AssertProblem(HttpStatusCode.ServiceUnavailable).GetString("outcome"));
        await test.Proxy.WaitForMetricAsync("unknown_outcomes.*redis.*no_leader", 1);
    }

    [Fact]
    public async Task Only_a_proxy_may_ask_for_a_recovery()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1, Secret = new string('s', 32) });
        using var request = new HttpRequestMessage(HttpMethod.Delete, "/keys/city");
        request.Headers.Add(ApiHeaders.Attempt, new RelayAttempt(1, 2, Term: 1, LostTerm: 1).Format());

        using var response = await cluster.Leader.Client.SendAsync(request, TestRun.Token);

        Assert.Equal(HttpStatusCode.Forbidden, response.StatusCode);
    }

    [Fact]
    public async Task A_read_that_the_proxy_has_received_is_not_logged()
    {
        await using var test = await RelayScenario.StartAsync();
        await test.ConnectAsync("SETRANGE large 10000 x", "GET large", "INCR n");

        var entry = await test.Cluster.Leader.Services.GetRequiredService<ReplicationLoop>()
            .QueryAsync(replica => replica.Store.Log.ReadEntry(replica.Raft.LastIndex)!);

        Assert.InRange(entry.Receipt.Length, 1, 40);
    }

    [Theory]
    [MemberData(nameof(Losses))]
    public async Task An_HTTP_write_gets_the_response_that_was_lost(Loss loss)
    {
        await using var test = await RelayScenario.StartAsync(secret: new string('s', 32));
        var version = (await test.Proxy.Client.PutKeyAsync("city", "Soroca")).AssertOk().GetInt64("version");

        test.SilenceLeader();
        var delete = test.Proxy.Client.RequestAsync(HttpMethod.Delete, "/keys/city");
        await test.WaitForReplyAsync("EXISTS city", ":0");
        await test.LoseLeaderAsync(loss);

        Assert.Equal(version + 1, (await delete).AssertOk().GetInt64("version"));
        await test.Proxy.WaitForMetricAsync("recoveries.*http", 1);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public async Task HTTP_requests_leave_connections_that_forward_nothing()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = test.Proxy.Client;
        await Task.WhenAll(Enumerable.Range(0, 20).Select(i => client.PutKeyAsync($"key{i}", "old")));
        var lastIndex = await test.Cluster.GetLastIndexAsync();

        // Those that began with a GET carry the polls, so the proxy keeps its leader.
        var release = test.GetHttpLink("leader").StallConnections(exceptFirstByte: 'G');
        var (write, read) = (client.PutKeyAsync("key0", "new"), client.RequestAsync(HttpMethod.Get, "/keys/key1"));

        Assert.Equal(lastIndex + 1, (await write).AssertOk().GetInt64("version"));
        (await read).AssertOk();
        await test.Proxy.WaitForMetricAsync("recoveries.*http", 1);
        await release().WaitAsync(Eventually.Deadline, TestRun.Token); // The leader gets the first attempt only now.
        Assert.Equal(lastIndex + 2, (await client.PutKeyAsync("key0", "last")).AssertOk().GetInt64("version"));
    }

    [Fact]
    public async Task Requests_that_an_isolated_leader_cannot_confirm_wait_for_the_next_one()
    {
        await using var cluster = await TestCluster.StartAsync(new()
        {
            Size = 3,
            Settings = { ["WRITE_QUORUM"] = "1", ["WRITE_TIMEOUT_MS"] = "1500" },
        });
        await using var proxy = await cluster.StartProxyAsync(new() { ["LEADER_TIMEOUT_MS"] = "60000" });
        using var reader = await proxy.ConnectRedisAsync();
        using var writer = await proxy.ConnectRedisAsync();
        await Task.WhenAll(reader.ExecuteAsync("PING"), writer.ExecuteAsync("PING"));

        // This delays the election, until which the isolated leader has to hand the requests back by itself.
        (await cluster["follower2"].Client.PostAdminAsync("/admin/cut/2")).AssertOk();
        (await cluster.PostAdminAsync("/admin/cut/600")).AssertOk();
        var delete = proxy.Client.DeleteKeyAsync("missing");
        var reads = cluster.Leader.Services.GetRequiredService<Replica>().Reads;
        await Eventually.IsTrueAsync("the lease to lapse", () => Task.FromResult(!reads.HasLease));

        var replies = await Task.WhenAll(reader.ExecuteAsync("GET missing"), writer.ExecuteAsync("DEL missing"));

        Assert.Equal(["$-1", ":0"], replies);
        (await delete).AssertKeyNotFound();
    }

    [Fact]
    public async Task A_setting_between_CLIENT_CACHING_and_its_read_is_restored()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync(
            "CLIENT TRACKING ON OPTIN", "CLIENT CACHING YES", "CLIENT SETNAME ada", "GET k");

        test.ResetLinks();

        Assert.Equal("$3 ada", await client.ExecuteAsync("CLIENT GETNAME"));
    }

    [Fact]
    public async Task A_transaction_that_never_ran_is_recovered_whatever_it_had_queued()
    {
        await using var test = await RelayScenario.StartAsync();
        var client = await test.ConnectAsync("WATCH w", "SET w 1", "MULTI", "CLIENT SETNAME late");

        test.SilenceLeader();
        await client.SendPipelineAsync("EXEC", "INCR n");
        await test.WaitForReplyAsync("GET n", "$1 1");
        test.ResetLinks();

        Assert.Equal(["*-1", ":1"], await client.ReadRepliesAsync(2));
    }

    [Fact]
    public async Task Invalidations_follow_a_redirect_target_that_has_attached_again()
    {
        await using var test = await RelayScenario.StartAsync();
        var target = await test.ConnectAsync();
        var id = (await target.ExecuteAsync("CLIENT ID"))[1..];
        await target.ExecuteAsync("SUBSCRIBE __redis__:invalidate");
        var caching = await test.ConnectToNodeAsync("leader");
        Assert.Equal("+OK", await caching.ExecuteAsync($"CLIENT TRACKING ON REDIRECT {id} BCAST"));

        test.ResetLinks();
        Assert.EndsWith("$-1", await target.ReadReplyAsync(), StringComparison.Ordinal);
        await caching.ExecuteAsync("SET city Soroca");

        Assert.DoesNotContain("broken", await caching.ExecuteAsync("CLIENT TRACKINGINFO"), StringComparison.Ordinal);
        Assert.EndsWith("city", await target.ReadReplyAsync(), StringComparison.Ordinal);
    }
}
