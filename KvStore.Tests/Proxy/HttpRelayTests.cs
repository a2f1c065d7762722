using System.Net;
using KvStore.Node.Http;
using KvStore.Tests.Api;
using KvStore.Transport;

namespace KvStore.Tests.Proxy;

/// <summary>Tests the HTTP primary endpoint in front of real nodes.</summary>
public sealed class HttpRelayTests
{
    private const string Secret = "a-secret-of-the-tests-that-is-long-enough";

    [Fact]
    public async Task Requests_and_responses_pass_through_unchanged()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 2, Secret = Secret });
        await using var proxy = await cluster.StartProxyAsync();

        string[] targets = ["a/b", "a%252Fb", ".", "..", "../alive", "a//b/./c", "%41%20%3F"];
        foreach (var target in targets)
        {
            var key = Uri.UnescapeDataString(target);
            var write = await proxy.Client.PutKeyAsync(key, $"value of {key}");
            Assert.Equal(write.AssertOk().GetString("token"), write.Headers.GetValues("KvStore-Token").Single());

            var direct = await RawHttp.GetAsync(cluster.Leader.Address, $"/keys/{target}");
            var relayed = await RawHttp.GetAsync(proxy.Address, $"/keys/{target}");
            Assert.Equal((HttpStatusCode.OK, direct.Body), (relayed.Status, relayed.Body));
            Assert.Equal(HttpStatusCode.OK, (await RawHttp.DeleteAsync(proxy.Address, $"/keys/{target}")).Status);
            (await proxy.Client.GetKeyAsync("missing")).AssertKeyNotFound();
        }

        Assert.Empty((await proxy.Client.GetJsonAsync("/state")).GetProperty("store").GetPropertyNames());
        Assert.Equal("leader", (await proxy.Client.GetJsonAsync("/health")).GetString("role"));
        Assert.Empty((await proxy.Client.RequestAsync(HttpMethod.Head, "/health")).Body);
        (await proxy.Client.PostRawAsync("/keys", "{")).AssertProblem(HttpStatusCode.UnprocessableEntity);
        (await proxy.Client.PostRawAsync("/alive", "")).AssertProblem(HttpStatusCode.MethodNotAllowed);
        (await proxy.Client.PostRawAsync("/keys", new string(' ', (int)ApiLimits.MaxBodyBytes + 1)))
            .AssertProblem(HttpStatusCode.RequestEntityTooLarge);

        // The proxy knows the secret, but only the client's credentials count.
        const string Pause = "/admin/replication/follower1/pause";
        (await proxy.Client.PostAdminAsync(Pause)).AssertProblem(HttpStatusCode.Unauthorized);
        (await proxy.Client.PostAdminAsync(Pause, Secret)).AssertOk();
        await cluster.ResumeReplicationAsync("follower1");
    }

    [Fact]
    public async Task Every_write_succeeds_once_while_leadership_moves_and_a_watch_ends_with_its_leader()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Secret = Secret, Settings = { ["WRITE_QUORUM"] = "1" } });
        await using var proxy = await cluster.StartProxyAsync();
        using var events = new StreamReader(await proxy.Client.GetStreamAsync("/watch", TestRun.Token));
        (await proxy.Client.PutKeyAsync("city", "Soroca")).AssertOk();
        await Eventually.IsTrueAsync("the event", async () => await events.ReadLineAsync() == "event: put");

        await WriteDuringAsync(
            "transfer",
            async () => (await proxy.Client.PostAdminAsync("/admin/handover/follower1", Secret)).AssertOk());
        await events.ReadToEndAsync(TestRun.Token).WaitAsync(TimeSpan.FromSeconds(60), TestRun.Token);
        await WriteDuringAsync("shutdown", () => cluster.StopNodeAsync("follower1"));

        Assert.Equal("Soroca", (await proxy.Client.GetJsonAsync("/keys/city?latest=true")).GetString("value"));

        // Each write creates its key, so a repeated one would fail its precondition.
        async Task WriteDuringAsync(string prefix, Func<Task> change)
        {
            var changing = Task.Run(change);
            var count = 0;
            do
            {
                var write = await proxy.Client.PutKeyIfAsync($"{prefix}{count++}", "", "If-None-Match", "*");
                if (write.Status != HttpStatusCode.OK)
                {
                    var problem = write.AssertProblem(HttpStatusCode.ServiceUnavailable);
                    Assert.Equal("unknown", problem.GetString("outcome"));
                }

                (await proxy.Client.FetchAsync("/config/quorum")).AssertOk();
            }
            while (!changing.IsCompleted);
            await changing;
        }
    }

    [Fact]
    [Trait(Needs.Trait, Needs.Certificates)]
    public async Task Both_hops_can_use_TLS_and_a_client_cannot_open_the_replication_stream()
    {
        using var authority = new TestCertificateAuthority("trusted authority");
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 2, Scheme = "https", Settings = authority.IssueNodeSettings("127.0.0.1") });
        await using var proxy = await cluster.StartProxyAsync();

        (await proxy.Client.PutKeyAsync("city", "Soroca")).AssertOk();
        Assert.Equal("Soroca", await proxy.Client.GetValueAsync("city"));

        using var upgrade = new HttpRequestMessage(HttpMethod.Get, "/replicate");
        upgrade.Headers.Add("Connection", "Upgrade");
        upgrade.Headers.Add("Upgrade", Node.Peers.PeerConnectionManager.Protocol);
        (await proxy.Client.RequestAsync(upgrade)).AssertProblem(HttpStatusCode.UpgradeRequired);
    }
}
