namespace KvStore.Tests.Harness;

/// <summary>
/// A loopback network in which each node dials each of its peers through a <see cref="TcpLink"/>. Unlike a firewall, a
/// link can block one direction only, and delivers late what it has held back.
/// </summary>
internal sealed class LinkedNetwork : Network
{
    private readonly Dictionary<(NodeEndpoint From, NodeEndpoint To), TcpLink> _links = [];
    private IReadOnlyList<NodeEndpoint> _nodes = [];

    private IEnumerable<(NodeEndpoint First, NodeEndpoint Second)> Pairs =>
        _nodes.SelectMany((first, index) => _nodes.Skip(index + 1).Select(second => (first, second)));

    /// <inheritdoc />
    public override string GetPeerUrl(NodeEndpoint from, NodeEndpoint to) =>
        from == to ? to.Url : _links[(from, to)].Url;

    /// <summary>
    /// <c>NODES</c> does not apply to an added member, so this is a service discovery name that each node resolves to
    /// its own link.
    /// </summary>
    public override string GetMemberUrl(NodeEndpoint node) => $"{node.Address.Scheme}://linked{node.Id}";

    /// <inheritdoc />
    public override IEnumerable<KeyValuePair<string, string>> GetVariables(NodeEndpoint node) => _nodes.ToDictionary(
        peer => $"services__linked{peer.Id}__{peer.Address.Scheme}__0", peer => GetPeerUrl(node, peer));

    /// <inheritdoc />
    public override Task StartAsync(IReadOnlyList<NodeEndpoint> nodes)
    {
        _nodes = nodes;
        foreach (var (first, second) in Pairs)
        {
            _links[(first, second)] = new TcpLink(second.Address);
            _links[(second, first)] = new TcpLink(first.Address);
        }

        return Task.CompletedTask;
    }

    /// <summary>Breaks every link between a node and its peers.</summary>
    public void Isolate(NodeEndpoint node, LinkFault fault)
    {
        foreach (var (first, second) in Pairs.Where(pair => pair.First == node || pair.Second == node))
        {
            Break(first, second, fault);
        }
    }

    /// <summary>Creates a partial partition between about a third of the pairs of nodes, and names those.</summary>
    public IEnumerable<string> BreakRandomLinks(Random random)
    {
        var broken = Pairs.Where(_ => random.Next(3) == 0).ToList();
        broken.ForEach(pair => Break(pair.First, pair.Second, random.GetItems(Enum.GetValues<LinkFault>(), 1)[0]));
        return broken.Select(pair => $"{pair.First}-{pair.Second}");
    }

    /// <inheritdoc />
    public override Task HealAsync()
    {
        foreach (var link in _links.Values)
        {
            link.Heal();
        }

        return Task.CompletedTask;
    }

    /// <inheritdoc />
    public override Task StopAsync() => Task.WhenAll(_links.Values.Select(link => link.DisposeAsync().AsTask()));

    // Either node can dial the other. The fault affects the same direction of traffic, whichever did.
    private void Break(NodeEndpoint client, NodeEndpoint server, LinkFault fault)
    {
        _links[(client, server)].Break(fault);
        _links[(server, client)].Break(fault switch
        {
            LinkFault.HeldRequests => LinkFault.HeldResponses,
            LinkFault.HeldResponses => LinkFault.HeldRequests,
            _ => fault,
        });
    }
}
