namespace KvStore.Tests.Harness;

/// <summary>
/// How the nodes of a <see cref="ProcessCluster"/> reach each other. This class connects them directly, on the loopback
/// interface; its subclasses can fail. The test and its clients can always reach every node.
/// </summary>
internal class Network
{
    /// <summary>Returns the IP address of a host. Each node has its own host, and they are numbered from 0.</summary>
    public virtual string GetAddress(int host) => "127.0.0.1";

    /// <summary>Returns the command that runs a program on a host.</summary>
    public virtual IEnumerable<string> GetCommandPrefix(int host) => [];

    /// <summary>Returns the URL that a node has in the <c>NODES</c> of another.</summary>
    public virtual string GetPeerUrl(NodeEndpoint from, NodeEndpoint to) => to.Url;

    /// <summary>Returns the URL with which to add a node as a member.</summary>
    public virtual string GetMemberUrl(NodeEndpoint node) => node.Url;

    /// <summary>Returns the environment variables that a node needs to resolve <see cref="GetMemberUrl"/>.</summary>
    public virtual IEnumerable<KeyValuePair<string, string>> GetVariables(NodeEndpoint node) => [];

    /// <summary>Creates the network between a cluster's initial nodes, before they start.</summary>
    public virtual Task StartAsync(IReadOnlyList<NodeEndpoint> nodes) => Task.CompletedTask;

    /// <summary>Removes all partitions.</summary>
    public virtual Task HealAsync() => Task.CompletedTask;

    /// <summary>Removes the network, after the nodes have exited.</summary>
    public virtual Task StopAsync() => Task.CompletedTask;
}
