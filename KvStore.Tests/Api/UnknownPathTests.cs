using System.Net;

namespace KvStore.Tests.Api;

/// <summary>Paths that nobody serves, and methods that a path does not have.</summary>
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
    public async Task A_wrong_method_on_the_leader_is_405_and_names_the_right_ones(
        string method, string path, string allowed)
    {
        var answer = await cluster.Client.RequestAsync(new HttpMethod(method), path);

        answer.AssertProblem(HttpStatusCode.MethodNotAllowed, "Method Not Allowed");
        Assert.Equal(allowed, string.Join(", ", answer.ContentHeaders.Allow.Order()));
    }

    [Theory]
    [InlineData("/", HttpStatusCode.OK)]
    [InlineData("/keys", HttpStatusCode.OK)]
    [InlineData("/keys/none", HttpStatusCode.NotFound)]
    [InlineData("/state", HttpStatusCode.OK)]
    [InlineData("/replication", HttpStatusCode.OK)]
    [InlineData("/health", HttpStatusCode.OK)]
    [InlineData("/nothing", HttpStatusCode.NotFound)]
    public async Task HEAD_is_answered_as_GET_without_a_body(string path, HttpStatusCode status)
    {
        foreach (var node in cluster.Nodes)
        {
            var answer = await node.Client.RequestAsync(HttpMethod.Head, path);

            Assert.Equal(status, answer.Status);
            Assert.Equal(
                status == HttpStatusCode.OK ? "application/json" : "application/problem+json", answer.MediaType);
            Assert.Empty(answer.Body);
        }
    }
}
