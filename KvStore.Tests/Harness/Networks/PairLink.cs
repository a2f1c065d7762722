namespace KvStore.Tests.Harness;

/// <summary>
/// The network between two nodes. Either can dial the other, so it consists of one <see cref="TcpLink"/> for each, and
/// a fault affects the same direction of traffic on both.
/// </summary>
/// <param name="getAddress">Returns a node's real address.</param>
internal sealed class PairLink(string first, string second, Func<string, Uri> getAddress) : IAsyncDisposable
{
    private readonly TcpLink _toSecond = new(() => getAddress(second));
    private readonly TcpLink _toFirst = new(() => getAddress(first));

    /// <summary>Returns whether a node is at one of the two ends.</summary>
    public bool Connects(string node) => node == first || node == second;

    /// <summary>Returns the host and port at which the other node reaches <paramref name="node"/>.</summary>
    public string GetAuthority(string node) => new Uri((node == first ? _toFirst : _toSecond).Address).Authority;

    /// <summary>Injects a fault, in which the first node counts as the client.</summary>
    public void Break(LinkFault fault)
    {
        _toSecond.Break(fault);
        _toFirst.Break(fault switch
        {
            LinkFault.HeldRequests => LinkFault.HeldResponses,
            LinkFault.HeldResponses => LinkFault.HeldRequests,
            _ => fault,
        });
    }

    /// <inheritdoc cref="TcpLink.Heal"/>
    public void Heal()
    {
        _toSecond.Heal();
        _toFirst.Heal();
    }

    public async ValueTask DisposeAsync()
    {
        await _toSecond.DisposeAsync();
        await _toFirst.DisposeAsync();
    }

    public override string ToString() => $"{first}-{second}";
}
