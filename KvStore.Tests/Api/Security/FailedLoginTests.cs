using System.Net;
using static KvStore.Tests.Api.AdmissionScenario;

namespace KvStore.Tests.Api;

/// <summary>Every way of presenting credentials is slowed down after failures, on connections old and new.</summary>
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
}
