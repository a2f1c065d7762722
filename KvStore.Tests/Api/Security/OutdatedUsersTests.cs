using System.Net;
using KvStore.Node.Replication;
using KvStore.Tests.Cli;
using KvStore.Transport;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Api;

/// <summary>Whom a node admits while its users may be out of date, and which sessions survive the update.</summary>
public sealed class OutdatedUsersTests : IAsyncLifetime
{
    private const string Secret = "test cluster secret";
    private const string AsOperator = $"AUTH default \"{Secret}\"";
    private const string NoAuth = "-NOAUTH Authentication required.";
    private const string Subscribed = "*3 $9 subscribe $4 news :1";

    private readonly TestCluster _cluster = new() { Size = 3, Secret = Secret, Settings = { ["WRITE_QUORUM"] = "1" } };

    public ValueTask InitializeAsync() => _cluster.InitializeAsync();

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_wiped_or_restarted_node_admits_only_the_operator_until_it_has_caught_up(bool wipeData)
    {
        await AdministerAsync("SET k protected", "ACL SETUSER ana on >pw ~* +@all", "ACL SETUSER default off");
        await _cluster.WaitUntilVisibleEverywhereAsync();
        await _cluster.StopAllAsync();
        var node = await _cluster.StartNodeAsync("follower2", wipeData: wipeData);

        using var early = await node.ConnectRedisAsync();
        string[] commands = ["AUTH default any", "AUTH any", "HELLO 3 AUTH ana pw", "HELLO 3", "SUBSCRIBE a", "GET k"];
        foreach (var command in commands)
        {
            Assert.StartsWith("-LOADING follower2 has not caught up", await early.ExecuteAsync(command));
        }

        using var flooding = await node.ConnectRedisAsync();
        await flooding.SendAsync(Encoding.ASCII.GetBytes(new string('\n', (64 << 10) + 1)));
        Assert.StartsWith("-LOADING", await flooding.ReadReplyAsync());

        await AssertHttpIsUnavailableAsync(node);
        using var admin = await node.ConnectRedisAsync();
        Assert.Equal(["+OK", "+PONG"], await admin.ExecutePipelineAsync(AsOperator, "PING"));
        (await _cluster.SendAdminAsync(node, HttpMethod.Get, "/keys")).AssertOk();
        (await node.Client.FetchAsync("/replication")).AssertOk();

        await StartAsync("leader", "follower1");
        using var late = await node.ConnectRedisAsync(); // A new leader closes the earlier connections.
        Assert.Equal([NoAuth, "+OK", "$9 protected"], await late.ExecutePipelineAsync("GET k", "AUTH ana pw", "GET k"));
    }

    [Fact]
    public async Task Refused_clients_are_admitted_on_the_same_connections_once_their_node_has_caught_up()
    {
        await _cluster.StopNodeAsync("follower2");
        await _cluster.PauseReplicationAsync("follower2");
        await AdministerAsync("SET k v");
        var node = await _cluster.StartNodeAsync("follower2", wipeData: true);
        await node.WaitForStatusAsync("to know the leader", status => status.HasProperty("leader"));
        using var busy = await node.ConnectRedisAsync();
        using var idle = await node.ConnectRedisAsync();

        // Each batch waits 2 s for the node, so both clients wait at once. The limit before a login is 256 requests.
        var ping = idle.ExecuteAsync("PING");
        var replies = await busy.ExecutePipelineAsync([.. Enumerable.Repeat("PING", 270)]);
        Assert.All(replies, reply => Assert.StartsWith("-LOADING", reply));
        Assert.StartsWith("-LOADING", await ping);

        await _cluster.ResumeReplicationAsync("follower2");

        await Eventually.IsTrueAsync("the node to serve", async () => await busy.ExecuteAsync("GET k") == "$1 v");
        await Eventually.IsTrueAsync(
            "both clients to be admitted", async () => await AdmissionScenario.GetMetricAsync(node, "clients") > 1);
        Assert.StartsWith("$20000", await idle.ExecuteAsync($"ECHO {new string('a', 20_000)}"));
    }

    // A node serves only two scans of its store at a time.
    [Theory]
    [InlineData("/state /keys /keys/k")]
    [InlineData("/keys?limit=10 /replication/digest")]
    public async Task A_read_that_has_waited_for_its_session_is_checked_against_the_users_of_then(string paths)
    {
        await _cluster.WaitForConvergenceAsync();
        await _cluster.PauseReplicationAsync("follower2");
        await AdministerAsync("ACL SETUSER default off", "SET k protected");
        var token = (await _cluster.SendAdminAsync(_cluster.Leader, HttpMethod.Get, "/keys/k"))
            .AssertOk().GetString("token");
        var node = _cluster["follower2"];

        var reads = paths.Split(' ')
            .Select(path => node.Client.RequestAsync(HttpMethod.Get, path, header: (ApiHeaders.SessionToken, token)))
            .ToList();
        await Eventually.IsTrueAsync(
            "the reads to be accepted",
            async () => await AdmissionScenario.GetMetricAsync(node, "clients") >= reads.Count);
        await _cluster.ResumeReplicationAsync("follower2");

        // On a busy machine, a read can time out first.
        HttpStatusCode[] refusals = [HttpStatusCode.Unauthorized, HttpStatusCode.ServiceUnavailable];
        Assert.All(await Task.WhenAll(reads), read => Assert.Contains(read.Status, refusals));
    }

    [Fact]
    public async Task A_restored_node_admits_nobody_until_its_cluster_has_a_leader()
    {
        using var folder = new TemporaryFolder();
        var file = Path.Combine(folder.Path, "backup.snapshot");
        await AdministerAsync("SET k v");
        await _cluster.StopAllAsync();
        (await KvStoreCli.RunAsync("snapshot", "save", "--data", _cluster.GetDataDirectory("leader"), file))
            .AssertSuccess();
        await using var restored = new TestCluster { Size = 2 };
        (await KvStoreCli.RunAsync("snapshot", "restore", file, "--data", restored.GetDataDirectory("leader")))
            .AssertSuccess();

        using var client = await (await restored.StartNodeAsync("leader")).ConnectRedisAsync();
        Assert.StartsWith("-LOADING", await client.ExecuteAsync("GET k"));

        await restored.StartNodeAsync("follower1");
        await restored.WaitUntilHealthyAsync();
        Assert.Equal("$1 v", await restored.Leader.ExecuteAsync("GET k"));
    }

    [Fact]
    public async Task A_restarted_node_without_users_serves_at_once_and_checks_its_sessions_later()
    {
        await AdministerAsync("SET k public");
        await _cluster.WaitForConvergenceAsync();
        await _cluster.StopNodeAsync("follower2");
        await AdministerAsync("ACL SETUSER default off", "SET k protected");
        await _cluster.StopAllAsync();
        var node = await _cluster.StartNodeAsync("follower2");

        Assert.Equal("public", await node.Client.GetValueAsync("k"));
        using var anonymous = await SubscribeAfterAsync("PING");
        using var loggedIn = await SubscribeAfterAsync("AUTH default any");
        using var administering = await SubscribeAfterAsync("ACL SETUSER fails-without-a-leader");

        await StartAsync("leader", "follower1");
        await AdministerAsync("PUBLISH news protected");
        Assert.Null(await anonymous.ReadReplyAsync());
        Assert.Null(await loggedIn.ReadReplyAsync());
        Assert.Null(await administering.ReadReplyAsync());

        async Task<RedisClient> SubscribeAfterAsync(string login)
        {
            var client = await node.ConnectRedisAsync();
            await client.ExecuteAsync(login);
            Assert.Equal("$6 public", await client.ExecuteAsync("GET k"));
            Assert.Equal(Subscribed, await client.ExecuteAsync("SUBSCRIBE news"));
            return client;
        }
    }

    [Fact]
    public async Task A_node_that_has_not_caught_up_exchanges_no_messages_with_its_peers()
    {
        await _cluster.WaitForConvergenceAsync();
        await _cluster.StopNodeAsync("follower2");
        await _cluster.PauseReplicationAsync("follower2");
        await AdministerAsync("ACL SETUSER default off");
        using var member = await _cluster.Leader.ConnectRedisAsync();
        Assert.Equal(["+OK", Subscribed], await member.ExecutePipelineAsync(AsOperator, "SUBSCRIBE news"));
        var node = await _cluster.StartNodeAsync("follower2");
        await node.WaitForStatusAsync("to know the leader", status => status.HasProperty("leader"));

        using var subscriber = await node.ConnectRedisAsync();
        Assert.Equal(Subscribed, await subscriber.ExecuteAsync("SUBSCRIBE news"));
        await AdministerAsync("PUBLISH news protected");
        Assert.Equal("*3 $7 message $4 news $9 protected", await member.ReadReplyAsync());
        await node.ExecuteAsync("PUBLISH news forged");
        Assert.Equal("*3 $7 message $4 news $6 forged", await subscriber.ReadReplyAsync());

        await _cluster.ResumeReplicationAsync("follower2");
        Assert.Null(await subscriber.ReadReplyAsync());
        using var admin = await node.ConnectRedisAsync();
        await admin.ExecutePipelineAsync(AsOperator, "PUBLISH news genuine");
        Assert.Equal("*3 $7 message $4 news $7 genuine", await member.ReadReplyAsync());
    }

    [Fact]
    public async Task A_login_on_an_isolated_node_ends_if_its_password_had_been_revoked()
    {
        await AdministerAsync("ACL SETUSER ana on >revoked >kept ~* &* +@all");
        await _cluster.WaitForConvergenceAsync();
        var node = _cluster["follower2"];
        (await _cluster.SendAdminAsync(node, HttpMethod.Post, "/admin/cut/600")).AssertOk();
        await node.WaitForStatusAsync("to lose its leader", status => !status.HasProperty("leader"));
        await AdministerAsync("ACL SETUSER ana <revoked");

        using var revoked = await node.ConnectRedisAsync();
        using var kept = await node.ConnectRedisAsync();
        Assert.Equal(["+OK", Subscribed], await revoked.ExecutePipelineAsync("AUTH ana revoked", "SUBSCRIBE news"));
        Assert.Equal("+OK", await kept.ExecuteAsync("AUTH ana kept"));

        (await _cluster.SendAdminAsync(node, HttpMethod.Post, "/admin/cut/1")).AssertOk();
        await _cluster.WaitForConvergenceAsync();
        await AdministerAsync("PUBLISH news protected");
        Assert.Null(await revoked.ReadReplyAsync());
        Assert.Equal("+PONG", await kept.ExecuteAsync("PING"));
    }

    [Fact]
    public async Task A_node_that_installs_a_snapshot_keeps_its_sessions_and_admits_no_others()
    {
        await AdministerAsync("ACL SETUSER ana on >pw ~* +@all");
        await _cluster.WaitForConvergenceAsync();
        var node = _cluster["follower2"];
        using var established = await node.ConnectRedisAsync();
        Assert.Equal("+OK", await established.ExecuteAsync("AUTH ana pw"));
        (await _cluster.SendAdminAsync(node, HttpMethod.Post, "/admin/cut/600")).AssertOk();
        await node.WaitForStatusAsync("to lose its leader", status => !status.HasProperty("leader"));
        await AdministerAsync("SET k v");

        // A real transfer is too short to observe, so this reports the first chunk of one that has stalled.
        await node.Services.GetRequiredService<ReplicationLoop>()
            .InvokeAsync(replica => replica.Reporting.CatchUp.OnSnapshotChunk());

        Assert.Equal("+PONG", await established.ExecuteAsync("PING"));
        Assert.StartsWith("-LOADING", await node.ExecuteAsync("AUTH ana pw"));
        await AssertHttpIsUnavailableAsync(node);
        (await _cluster.SendAdminAsync(node, HttpMethod.Post, "/admin/cut/1")).AssertOk();
        await node.WaitForHealthAsync(HttpStatusCode.OK);
        await _cluster.WaitForConvergenceAsync(); // Without a real snapshot, the node does not know that it is behind.
        Assert.Equal("$1 v", await node.ExecuteAsync("GET k"));
    }

    [Fact]
    public async Task A_login_with_any_password_ends_when_the_default_user_is_secured()
    {
        await using var proxy = await _cluster.StartProxyAsync();
        using var relayed = await RedisClient.ConnectAsync(proxy.RedisPort);
        using var admin = await _cluster.Leader.ConnectRedisAsync();
        Assert.Equal(["+OK", Subscribed], await relayed.ExecutePipelineAsync("AUTH default any", "SUBSCRIBE news"));
        Assert.Equal("+OK", await admin.ExecuteAsync(AsOperator));

        await AdministerAsync("ACL SETUSER default off");
        Assert.Equal("+PONG", await admin.ExecuteAsync("PING"));
        await Eventually.IsTrueAsync(
            "the subscriber to be disconnected", async () => await admin.ExecuteAsync("PUBSUB CHANNELS") == "*0");
    }

    private static async Task AssertHttpIsUnavailableAsync(TestNode node)
    {
        foreach (var path in (string[])["/keys/k", "/keys", "/state", "/watch", "/replication/digest"])
        {
            using var response =
                await node.Client.GetAsync(new Uri(path, UriKind.Relative), HttpCompletionOption.ResponseHeadersRead);
            Assert.Equal(HttpStatusCode.ServiceUnavailable, response.StatusCode);
        }
    }

    private async Task AdministerAsync(params string[] commands)
    {
        using var admin = await _cluster.Leader.ConnectRedisAsync();
        var replies = await admin.ExecutePipelineAsync([AsOperator, .. commands]);
        Assert.DoesNotContain(replies, reply => reply.StartsWith('-'));
    }

    private async Task StartAsync(params string[] ids)
    {
        await Task.WhenAll(ids.Select(id => _cluster.StartNodeAsync(id)));
        await _cluster.WaitUntilHealthyAsync();
    }
}
