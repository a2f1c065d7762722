namespace KvStore.Tests.Api;

/// <summary>
/// HTTP pipelining with a mix of requests that complete on the socket thread, on the replication loop and on the thread
/// pool.
/// </summary>
[Collection(SharedCluster.Name)]
public sealed class PipelinedRequestTests(TestCluster cluster)
{
    [Fact]
    public async Task Responses_arrive_in_the_order_of_the_requests()
    {
        const int Rounds = 20;
        var requests = new List<string>();
        var expectedFragments = new List<string>();
        for (var i = 0; i < Rounds; i++)
        {
            var body = $$"""{"key":"pipelined","value":"{{i}}"}""";
            requests.Add(
                "POST /keys HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"
                + $"Content-Length: {body.Length}\r\n\r\n{body}");
            expectedFragments.Add($"\"status\":\"success\",\"key\":\"pipelined\",\"value\":\"{i}\"");
            requests.Add("GET /keys/pipelined HTTP/1.1\r\nHost: x\r\n\r\n");
            expectedFragments.Add($"\"value\":\"{i}\"");
            requests.Add("GET /replication/digest HTTP/1.1\r\nHost: x\r\n\r\n");
            expectedFragments.Add("\"digest\":");
        }

        requests.Add("GET /alive HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");

        var pipeline = Encoding.ASCII.GetBytes(string.Concat(requests));
        var bytes = await RawHttp.ExchangeAsync(cluster.Leader.Address, pipeline);

        var responses = Encoding.ASCII.GetString(bytes).Split("HTTP/1.1 200 OK")[1..];
        Assert.Equal(requests.Count, responses.Length);
        foreach (var (fragment, response) in expectedFragments.Zip(responses))
        {
            Assert.Contains(fragment, response, StringComparison.Ordinal);
        }
    }
}
