using System.Net.Http.Headers;
using System.Net.Sockets;
using KvStore.Client;
using KvStore.Tests.Web;

namespace KvStore.Tests.Client;

public sealed class NodeClientTests
{
    // HttpClient throws a bare SocketException if the node is killed just after accepting the connection. Any exception
    // other than NodeException would permanently stop the polling of that node.
    [Fact]
    public async Task A_bare_SocketException_is_reported_as_a_NodeException()
    {
        using var nodes = new StubNodes((_, _) => throw new SocketException((int)SocketError.NotConnected));

        await Assert.ThrowsAsync<NodeException>(
            () => nodes.Client.GetReplicationAsync(new Uri("http://leader"), isLoadBalancer: false, TestRun.Token));
    }

    [Fact]
    public async Task Another_server_that_answers_with_JSON_is_not_taken_for_a_node()
    {
        using var nodes = new StubNodes((_, _) => new { id = "other", role = "leader" });

        var error = await Assert.ThrowsAsync<NodeException>(
            () => nodes.Client.GetInfoAsync(new Uri("http://other"), isLoadBalancer: false, TestRun.Token));

        Assert.StartsWith("http://other is not a KvStore node", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Another_server_that_answers_in_an_unknown_character_set_is_not_taken_for_a_node()
    {
        using var http = new HttpMessageInvoker(new UnknownCharacterSetServer());

        var error = await Assert.ThrowsAsync<NodeException>(
            () => new NodeClient(http).GetInfoAsync(new Uri("http://other"), isLoadBalancer: false, TestRun.Token));

        Assert.StartsWith("http://other is not a KvStore node", error.Message, StringComparison.Ordinal);
    }

    private sealed class UnknownCharacterSetServer : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            var page = new StringContent("<html></html>", new MediaTypeHeaderValue("text/html", "windows-1251"));
            return Task.FromResult(new HttpResponseMessage { Content = page });
        }
    }
}
