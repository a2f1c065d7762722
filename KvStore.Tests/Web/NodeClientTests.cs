using System.Net.Sockets;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

/// <summary>
/// Any other exception than a <see cref="NodeException"/> would end the page's look at a node for good.
/// </summary>
public sealed class NodeClientTests
{
    [Fact]
    public async Task A_node_that_is_killed_as_it_takes_the_connection_does_not_answer()
    {
        // As HttpClient does then.
        using var nodes = new StubNodes((_, _) => throw new SocketException((int)SocketError.NotConnected));

        await Assert.ThrowsAsync<NodeException>(() =>
            nodes.Client.GetAsync<object>(new("http://leader"), "/replication", default));
    }
}
