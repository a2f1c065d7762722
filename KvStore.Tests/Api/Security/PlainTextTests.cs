using System.Net;
using KvStore.Client;
using KvStore.Tests.Cli;
using KvStore.Web;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Api;

/// <summary>No program sends the credentials of a cluster with TLS to an http URL.</summary>
[Trait(Speed.Trait, Speed.Medium)]
[Trait(Needs.Trait, Needs.Certificates)]
public sealed class PlainTextTests : IAsyncLifetime
{
    private const string Secret = "the secret of a TLS cluster";
    private const string Refusal = "because the cluster uses TLS";

    private readonly TestCertificateAuthority _authority = new("authority");
    private readonly TaskCompletionSource _leaked = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private TestCluster _cluster = null!;
    private WebApplication _plain = null!;

    private string PlainUrl => _plain.Urls.Single();

    private string TlsUrl => _cluster.GetUrl("leader");

    private string MixedNodes => $"leader={TlsUrl},plain={PlainUrl}";

    public async ValueTask InitializeAsync()
    {
        var settings = _authority.IssueNodeSettings("127.0.0.1");
        _cluster = new() { Size = 1, Scheme = "https", Secret = Secret, Settings = settings };
        var builder = WebApplication.CreateEmptyBuilder(new());
        builder.WebHost.UseKestrelCore().UseUrls("http://127.0.0.1:0");
        _plain = builder.Build();
        _plain.Run(context =>
        {
            if (context.Request.Headers.Authorization.Count > 0)
            {
                _leaked.TrySetResult();
            }

            context.Response.Headers[NodeInfo.WriteTimeoutHeaderName] = "5000";
            return context.Response.WriteAsync("""{"id":"plain","role":"leader","term":1,"members":[]}""");
        });
        await _plain.StartAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        await _plain.DisposeAsync();
        _authority.Dispose();
    }

    [Fact]
    public async Task The_tool_sends_none_to_a_new_shard_and_neither_does_a_shard()
    {
        _cluster.Settings["SHARD"] = "shard1";
        _cluster.Settings["SHARDS"] = $"shard1=127.0.0.1:1 {TlsUrl} 0-16383";
        await _cluster.InitializeAsync();
        await Eventually.IsTrueAsync(
            "the slots", async () => (await _cluster.Client.PutKeyAsync("a", "1")).Status == HttpStatusCode.OK);

        var adding = KvStoreCli.RunAsync(
            ["shard", "add", PlainUrl, "--node", TlsUrl],
            new() { ["CLUSTER_SECRET"] = Secret, ["TLS_CA_CERT_FILE"] = _authority.CaCertificateFile },
            TestRun.Token);

        await AssertNoLeakAsync(adding);
        (await adding).AssertError(1, Refusal);
        await AssertIsRefusedAsync(_cluster.Leader.Services);
    }

    [Fact]
    public async Task A_node_sends_none_to_a_peer()
    {
        var node = await _cluster.StartNodeAsync("leader", new() { ["NODES"] = MixedNodes });

        await AssertNoLeakAsync(WaitForRefusalAsync(node));
    }

    [Fact]
    public async Task A_node_sends_none_to_join()
    {
        var node = await _cluster.StartNodeAsync(
            "leader", new() { ["NODES"] = "", ["JOIN"] = PlainUrl, ["PEER_URL"] = TlsUrl });

        await AssertNoLeakAsync(WaitForRefusalAsync(node));
    }

    [Fact]
    public async Task A_proxy_relays_none()
    {
        await using var proxy = await _cluster.StartProxyAsync(
            new() { ["NODES"] = MixedNodes, ["LEADER_TIMEOUT_MS"] = "1000" });
        using var request = new HttpRequestMessage(HttpMethod.Get, "/keys");
        request.Headers.Authorization = new("Bearer", Secret);

        var relaying = proxy.Client.RequestAsync(request);

        await AssertNoLeakAsync(relaying);
        (await relaying).AssertProblem(HttpStatusCode.ServiceUnavailable);
    }

    [Fact]
    public async Task The_cluster_page_sends_none()
    {
        await using var page = WebApp.Build([$"--NODES={MixedNodes}", $"--CLUSTER_SECRET={Secret}"]);

        await AssertIsRefusedAsync(page.Services);
    }

    private static Task WaitForRefusalAsync(TestNode node) => Eventually.IsTrueAsync(
        "the refusal", async () => (await node.Client.FetchAsync("/replication")).Text.Contains(Refusal));

    private Task AssertIsRefusedAsync(IServiceProvider services) => AssertNoLeakAsync(Assert.ThrowsAsync<NodeException>(
        () => services.GetRequiredService<NodeClient>().GetMembersAsync(new Uri(PlainUrl), CancellationToken.None)));

    private async Task AssertNoLeakAsync(Task attempt)
    {
        await Task.WhenAny(attempt, _leaked.Task);
        Assert.False(_leaked.Task.IsCompleted, "The credentials were sent in plain text.");
        await attempt;
    }
}
