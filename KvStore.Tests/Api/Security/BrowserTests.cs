using System.Net;
using KvStore.Client;
using KvStore.Transport;

namespace KvStore.Tests.Api;

/// <summary>What keeps a web page from using a cluster that has no password through its visitor's browser.</summary>
public sealed class BrowserTests
{
    private const string Secret = "test cluster secret";

    private static readonly string[] AllowedHosts =
    [
        "localhost:8000", "LOCALHOST.", "192.0.2.1:80", "[::1]:8000", "primary", "kvstore-app.dev.localhost:8090",
        "kvstore-0.kvstore.svc:8080", "kvstore-read.kvstore.svc.cluster.local", "host.docker.internal",
        "public.example", "listed.example", "a.b.wild.example",
    ];

    private static readonly string[] OtherHosts =
        ["other.example", "localhost.other.example", "192.0.2.1.other.example", "notwild.example", "a.listed.example"];

    [Fact]
    public async Task Without_a_password_a_node_and_a_proxy_serve_only_known_host_names()
    {
        const string Listed = "listed.example, *.wild.example";
        await using var cluster = await TestCluster.StartAsync(new TestCluster
        {
            Size = 1,
            Secret = Secret,
            Settings = { ["ALLOWED_HOSTS"] = Listed, ["PUBLIC_URL"] = "http://public.example" },
        });
        await using var proxy =
            await cluster.StartProxyAsync(new() { ["ALLOWED_HOSTS"] = $"{Listed},public.example,proxy.example" });

        foreach (var client in (HttpClient[])[cluster.Client, proxy.Client])
        {
            foreach (var host in AllowedHosts)
            {
                (await GetAsync(client, "/keys", host)).AssertOk();
            }

            foreach (var host in OtherHosts)
            {
                var refusal = await GetAsync(client, "/keys", host);
                refusal.AssertProblem(HttpStatusCode.MisdirectedRequest);
                Assert.Contains("ALLOWED_HOSTS", refusal.Text, StringComparison.Ordinal);
            }

            (await GetAsync(client, "/health", "other.example")).AssertOk();
            (await GetAsync(client, "/keys", "other.example", Secret)).AssertOk();
        }

        (await GetAsync(proxy.Client, "/keys", "proxy.example")).AssertOk();

        // A user does not protect the default user, but its password does.
        await cluster.Leader.ExecuteAsync("ACL SETUSER ana on >pw");
        (await GetAsync(proxy.Client, "/keys", "other.example", "any"))
            .AssertProblem(HttpStatusCode.MisdirectedRequest);
        await cluster.Leader.ExecuteAsync("ACL SETUSER default >pw");
        (await GetAsync(proxy.Client, "/keys", "other.example", "pw")).AssertOk();
    }

    [Fact]
    public async Task Without_a_password_a_request_from_another_origin_is_refused()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 1 });
        await using var proxy = await cluster.StartProxyAsync();

        foreach (var server in (NodeEndpoint[])[cluster.Leader, proxy])
        {
            (await SendFromAsync(server, "http://other.example")).AssertProblem(HttpStatusCode.MisdirectedRequest);
            (await SendFromAsync(server, server.Url)).AssertOk();
        }

        static Task<ApiResponse> SendFromAsync(NodeEndpoint server, string origin) =>
            server.Client.RequestAsync(HttpMethod.Get, "/admin/members", header: ("Origin", origin));
    }

    [Fact]
    public async Task The_client_of_the_tools_and_of_a_joining_node_can_use_any_host_name()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 1 });
        await using var proxy = await cluster.StartProxyAsync();
        using var http = new HttpClient { DefaultRequestHeaders = { Host = "other.example" } };

        foreach (var address in (Uri[])[cluster.Leader.Address, proxy.Address])
        {
            Assert.Single((await new NodeClient(http).GetMembersAsync(address, CancellationToken.None)).Members);
        }
    }

    private static Task<ApiResponse> GetAsync(HttpClient client, string path, string host, string? token = null) =>
        client.RequestAsync(HttpMethod.Get, path, secret: token, header: ("Host", host));
}
