using System.Net.Sockets;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

public sealed class NodeClientTests
{
    // HttpClient throws a bare SocketException if the node is killed just after accepting the connection. Any exception
    // other than NodeException would permanently stop the polling of that node.
    [Fact]
    public async Task A_bare_SocketException_is_reported_as_a_NodeException()
    {
        using var nodes = new StubNodes((_, _) => throw new SocketException((int)SocketError.NotConnected));

        await Assert.ThrowsAsync<NodeException>(
            () => nodes.Client.GetAsync<object>(new Uri("http://leader"), "/replication", default));
    }
}
