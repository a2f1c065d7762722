using System.Net;

namespace KvStore.Tests.Api;

/// <summary>Unknown paths, unsupported methods, and HEAD.</summary>
[Collection(SharedCluster.Name)]
public sealed class UnknownPathTests(TestCluster cluster)
{
    [Theory]
    [InlineData("/nothing")]
    [InlineData("/keys2")]
    [InlineData("/config")]
    [InlineData("/writes")]
    [InlineData("/writes/1/2")]
    [InlineData("/replicate/stream")]
    public async Task An_unknown_path_is_404_on_every_node(string path)
    {
        foreach (var node in cluster.Nodes)
        {
            (await node.Client.FetchAsync(path)).AssertProblem(HttpStatusCode.NotFound, "Not Found");
            (await node.Client.PostAsync(path, new { })).AssertProblem(HttpStatusCode.NotFound, "Not Found");
        }
    }

    [Theory]
    [InlineData("PUT", "/keys", "GET, POST")]
    [InlineData("DELETE", "/keys", "GET, POST")]
    [InlineData("PUT", "/keys/k", "DELETE, GET")]
    [InlineData("POST", "/keys/k", "DELETE, GET")]
    [InlineData("POST", "/state", "GET")]
    [InlineData("POST", "/", "GET")]
    [InlineData("POST", "/health", "GET")]
    [InlineData("DELETE", "/replication", "GET")]
    [InlineData("PUT", "/config/quorum", "GET, POST")]
    [InlineData("PUT", "/config/lag", "GET, POST")]
    [InlineData("POST", "/writes/1", "GET")]
    public async Task An_unsupported_method_on_the_leader_is_405_and_lists_the_allowed_ones(
        string method, string path, string allowed)
    {
        var response = await cluster.Client.RequestAsync(new HttpMethod(method), path);

        response.AssertProblem(HttpStatusCode.MethodNotAllowed, "Method Not Allowed");
        Assert.Equal(allowed, string.Join(", ", response.ContentHeaders.Allow.Order()));
    }

    [Theory]
    [InlineData("/", HttpStatusCode.OK)]
    [InlineData("/keys", HttpStatusCode.OK)]
    [InlineData("/keys/none", HttpStatusCode.NotFound)]
    [InlineData("/state", HttpStatusCode.OK)]
    [InlineData("/replication", HttpStatusCode.OK)]
    [InlineData("/health", HttpStatusCode.OK)]
    [InlineData("/nothing", HttpStatusCode.NotFound)]
    public async Task HEAD_responds_like_GET_without_a_body(string path, HttpStatusCode status)
    {
        foreach (var node in cluster.Nodes)
        {
            // A follower of a new cluster is healthy only once a heartbeat has brought it the commit index.
            await node.WaitForHealthAsync(HttpStatusCode.OK);

            var response = await node.Client.RequestAsync(HttpMethod.Head, path);

            Assert.Equal(status, response.Status);
            Assert.Equal(
                status == HttpStatusCode.OK ? "application/json" : "application/problem+json", response.MediaType);
            Assert.Empty(response.Body);
        }
    }
}
