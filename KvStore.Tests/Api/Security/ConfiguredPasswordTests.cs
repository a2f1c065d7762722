using System.Net;
using KvStore.Tests.Cli;

namespace KvStore.Tests.Api;

/// <summary><c>REDIS_PASSWORD</c> holds, whatever <c>ACL SETUSER default</c> has stored.</summary>
public sealed class ConfiguredPasswordTests
{
    private const string Secret = AdmissionScenario.Secret;

    [Theory]
    [InlineData("", "-flushall")]
    [InlineData("", "reset on nopass ~* +@all")]
    [InlineData("", ">old")]
    [InlineData("old", "-flushall")]
    [InlineData("first", ">old")]
    public async Task After_a_restart_only_the_configured_password_is_accepted(string previous, string rules)
    {
        await using var cluster = await StartAsync(previous);
        await SetDefaultUserAsync(cluster, previous, rules);

        await RestartAsync(cluster, "new");

        await AssertOnlyNewPasswordIsAcceptedAsync(cluster.Leader);
        await using var proxy = await cluster.StartProxyAsync();
        await AssertOnlyNewPasswordIsAcceptedAsync(proxy);
    }

    [Fact]
    public async Task A_restored_cluster_has_its_own_password_and_the_stored_permissions()
    {
        using var folder = new TemporaryFolder();
        var file = Path.Combine(folder.Path, "backup.snap");
        await using (var source = await TestCluster.StartAsync(new() { Size = 1, Secret = Secret }))
        {
            await SetDefaultUserAsync(source, password: "", "-echo");
            await source.Leader.ExecuteAsync("SET city Soroca");
            await source.WaitForConvergenceAsync();
            string[] save = ["snapshot", "save", file, "--node", source.Leader.Url];
            (await KvStoreCli.RunAsync(save, new() { ["CLUSTER_SECRET"] = Secret }, TestRun.Token)).AssertSuccess();
        }

        await using var cluster = new TestCluster { Size = 1, Settings = { ["REDIS_PASSWORD"] = "new" } };
        (await KvStoreCli.RunAsync("snapshot", "restore", file, "--data", cluster.GetDataDirectory("leader")))
            .AssertSuccess();
        await cluster.InitializeAsync();

        await AssertOnlyNewPasswordIsAcceptedAsync(cluster.Leader);
        using var client = await cluster.Leader.ConnectRedisAsync();
        Assert.StartsWith("-NOPERM", (await client.ExecutePipelineAsync("AUTH new", "ECHO a"))[1]);
    }

    [Fact]
    public async Task No_rule_removes_the_configured_password()
    {
        await using var cluster = await StartAsync("new");
        using var client = await cluster.Leader.ConnectRedisAsync();
        Assert.Equal("+OK", await client.ExecuteAsync("AUTH new"));

        foreach (var rules in new[] { "nopass", "resetpass", "<new", "resetpass >old", "reset on nopass +@all" })
        {
            Assert.StartsWith("-ERR REDIS_PASSWORD sets", await client.ExecuteAsync($"ACL SETUSER default {rules}"));
        }

        Assert.Equal("+OK", await client.ExecuteAsync("ACL SETUSER default off nopass"));
        Assert.Equal("+OK", await client.ExecuteAsync("ACL SETUSER default on"));
        await AssertOnlyNewPasswordIsAcceptedAsync(cluster.Leader);
    }

    [Fact]
    public async Task A_password_is_changed_without_a_moment_in_which_neither_is_accepted()
    {
        await using var cluster = await StartAsync("old");
        await SetDefaultUserAsync(cluster, "old", ">new");
        await SetDefaultUserAsync(cluster, "new", "-echo");

        await RestartAsync(cluster, "new");
        await SetDefaultUserAsync(cluster, "old", "<old");

        await AssertOnlyNewPasswordIsAcceptedAsync(cluster.Leader);
    }

    [Fact]
    public async Task A_proxy_with_a_password_serves_nothing_from_nodes_that_would_not_ask_for_it()
    {
        await using var cluster = await StartAsync(password: "");
        await using var proxy = await TestProxy.StartAsync(
        [
            new("NODES", cluster.NodesSetting),
            new("REDIS_PASSWORD", "new"),
            new("LEADER_TIMEOUT_MS", "2000"),
        ]);

        (await proxy.Client.PutKeyAsync("city", "Soroca")).AssertProblem(HttpStatusCode.ServiceUnavailable);
        Assert.NotEqual("+OK", await proxy.ExecuteAsync("SET city Soroca"));

        await RestartAsync(cluster, "new");
        await Eventually.IsTrueAsync(
            "the proxy to relay",
            async () => (await proxy.ExecuteAsync("GET city")).StartsWith("-NOAUTH", StringComparison.Ordinal));
    }

    private static Task<TestCluster> StartAsync(string password) =>
        TestCluster.StartAsync(new() { Size = 1, Settings = { ["REDIS_PASSWORD"] = password } });

    private static async Task RestartAsync(TestCluster cluster, string password)
    {
        await cluster.StopAllAsync();
        cluster.Settings["REDIS_PASSWORD"] = password;
        await cluster.InitializeAsync();
    }

    private static async Task SetDefaultUserAsync(TestCluster cluster, string password, string rules)
    {
        using var client = await cluster.Leader.ConnectRedisAsync();
        Assert.Equal(
            ["+OK", "+OK"],
            await client.ExecutePipelineAsync($"AUTH default \"{password}\"", $"ACL SETUSER default {rules}"));
    }

    private static async Task AssertOnlyNewPasswordIsAcceptedAsync(InProcessHost server)
    {
        using var client = await server.ConnectRedisAsync();
        Assert.StartsWith("-NOAUTH", await client.ExecuteAsync("GET city"));
        Assert.StartsWith("-WRONGPASS", await client.ExecuteAsync("AUTH default old"));
        Assert.Equal(["+OK", "+OK"], await client.ExecutePipelineAsync("AUTH new", "SET city Orhei"));

        Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync(token: null));
        Assert.Equal(HttpStatusCode.Unauthorized, await GetAsync("old"));
        Assert.Equal(HttpStatusCode.OK, await GetAsync("new"));

        async Task<HttpStatusCode> GetAsync(string? token)
        {
            using var request = new HttpRequestMessage(HttpMethod.Get, "/keys/city");
            request.Headers.Authorization = token is null ? null : new("Bearer", token);
            return (await server.Client.RequestAsync(request)).Status;
        }
    }
}
