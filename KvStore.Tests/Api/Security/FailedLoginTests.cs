using System.Net;
using static KvStore.Tests.Api.AdmissionScenario;

namespace KvStore.Tests.Api;

/// <summary>Every way of presenting credentials is slowed down after failures, on connections old and new.</summary>
[Trait(Speed.Trait, Speed.Slow)]
[Trait(Needs.Trait, Needs.Certificates)]
public sealed class FailedLoginTests
{
    private const int Failures = 8;

    [Theory]
    [InlineData("node", "AUTH guess")]
    [InlineData("node", "HELLO 3 AUTH default guess")]
    [InlineData("node", "TUNNEL/1 guess")]
    [InlineData("node", "/keys")]
    [InlineData("node", "/admin/members")]
    [InlineData("node", "/replicate")]
    [InlineData("proxy", "/keys")]
    public async Task Failures_delay_the_logins_from_that_address_and_correct_ones_still_succeed(
        string kind, string request)
    {
        await using var test = await StartAsync(kind);

        await Eventually.IsTrueAsync("a login to be delayed", async () =>
        {
            for (var i = 0; i < Failures; i++)
            {
                await (request[0] == '/' ? test.GetAsync(request, "guess") : (Task)test.Server.ExecuteAsync(request));
            }

            return await GetMetricAsync(test.Server, "delayed_logins") > 0;
        });

        await test.LogInAsync();
        Assert.Equal(HttpStatusCode.OK, await test.GetAsync("/keys", Password));
        if (kind == "proxy")
        {
            // Otherwise one client could slow down all clients of its proxy.
            Assert.Equal(0, await GetMetricAsync(test.Cluster.Leader, "failed_logins"));
        }
    }

    [Fact]
    public async Task With_a_restricted_default_user_without_a_password_the_secret_works_and_a_guess_at_it_fails()
    {
        await using var test = await StartAsync("node", password: "");
        Assert.Equal("+OK", await test.Server.ExecuteAsync("ACL SETUSER default -@all"));

        Assert.Equal("+PONG", await (await test.LogInAsync(Secret)).ExecuteAsync("PING"));
        Assert.Matches("^-NOPERM", await (await test.LogInAsync("guess")).ExecuteAsync("PING"));
        Assert.Equal(HttpStatusCode.Unauthorized, await test.GetAsync("/keys", "guess"));
        await Eventually.IsTrueAsync(
            "both guesses to count", async () => await GetMetricAsync(test.Server, "failed_logins") == 2);
    }

    [Fact]
    public async Task The_leader_delays_the_pipelined_logins_of_a_relayed_client()
    {
        await using var test = await StartAsync("proxy");
        var client = await test.ConnectAsync();
        var guesses = Enumerable.Repeat("AUTH guess", Failures);

        var replies = await client.ExecutePipelineAsync([.. guesses, $"AUTH {Password}"]);

        Assert.Equal("+OK", replies[^1]);
        Assert.InRange(await GetMetricAsync(test.Cluster.Leader, "delayed_logins"), 1, Failures);
    }

    [Theory]
    [InlineData("node")]
    [InlineData("proxy")]
    public async Task A_password_counts_as_a_failure_only_where_the_answer_shows_that_it_is_not_the_secret(string kind)
    {
        await using var test = await StartAsync(kind, password: "");
        Assert.Equal(HttpStatusCode.OK, await test.ListKeysAsync("default:any"));
        Assert.Equal(HttpStatusCode.MisdirectedRequest, await test.ListKeysAsync("default:guess", "example.com"));
        Assert.Equal("+OK", await test.Server.ExecuteAsync("ACL SETUSER default -@all"));
        Assert.Equal(HttpStatusCode.Forbidden, await test.ListKeysAsync("default:"));
        Assert.Equal(HttpStatusCode.Forbidden, await test.ListKeysAsync("default:guess"));

        await WaitForFailuresAsync(test.Server, 2);
        await WaitForFailuresAsync(test.Cluster.Leader, kind == "node" ? 2 : 0);
    }

    [Fact]
    public async Task A_password_for_any_user_that_has_none_counts_as_a_guess_at_the_secret()
    {
        await using var test = await StartAsync("node", password: "");
        var client = await test.LogInAsync("any");
        Assert.Equal("+OK", await client.ExecuteAsync("ACL SETUSER guest on nopass ~* &* +@all"));

        Assert.Equal("+OK", await client.ExecuteAsync("AUTH guest guess"));

        await WaitForFailuresAsync(test.Server, 1);
    }

    [Fact]
    public async Task A_full_node_blames_neither_a_correct_password_nor_a_proxy()
    {
        await using var test = await StartAsync("node", password: "");
        await using var proxy = await test.Cluster.StartProxyAsync();
        Assert.Equal("+OK", await (await test.ConnectAsync()).ExecuteAsync("ACL SETUSER ana on >pw ~* +@all"));
        await Eventually.IsTrueAsync(
            "the node to be full", async () => await (await test.ConnectAsync()).ExecuteAsync("PING") != "+PONG");
        using var request = new HttpRequestMessage(HttpMethod.Get, "/keys");
        request.Headers.Authorization = new("Bearer", "guess");

        Assert.Equal(HttpStatusCode.ServiceUnavailable, await test.ListKeysAsync("ana:pw"));
        Assert.Equal(HttpStatusCode.ServiceUnavailable, (await proxy.Client.RequestAsync(request)).Status);

        await WaitForFailuresAsync(test.Server, 0);
        await WaitForFailuresAsync(proxy, 1);
    }

    [Fact]
    public async Task A_client_that_is_killed_during_delayed_logins_gets_no_more_messages_or_commands()
    {
        await using var test = await StartAsync("node");
        var admin = await test.LogInAsync();
        var client = await test.LogInAsync();
        var id = (await client.ExecutePipelineAsync("HELLO 3", "CLIENT ID", "PSUBSCRIBE *"))[1][1..];
        await client.SendPipelineAsync([.. Enumerable.Repeat("AUTH guess", 40), "ECHO protected"]);
        await client.ReadRepliesAsync(5);

        Assert.Equal(":1", await admin.ExecuteAsync($"CLIENT KILL ID {id}"));
        await admin.ExecuteAsync("PUBLISH news protected");

        while (await client.ReadReplyAsync() is { } reply)
        {
            Assert.StartsWith("-WRONGPASS", reply);
        }
    }

    private static Task<int> WaitForFailuresAsync(InProcessHost server, int count) => Eventually.WaitForAsync(
        () => GetMetricAsync(server, "failed_logins"), actual => actual == count, actual => $"{actual}", "failures");
}
