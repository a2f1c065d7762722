using KvStore.Node.Runtime;

namespace KvStore.Node.Peers;

/// <summary>Sends the replica's messages over the connections that the peers have at the moment.</summary>
internal sealed class PeerNetwork(PeerDirectory peers) : IPeerNetwork
{
    public void SetPeers(IReadOnlyList<Member> members) => peers.SetMembers(members);

    public void Send(string to, Message message) => peers.Find(to)?.Connection?.Send(message);

    public void SendBuffered()
    {
        foreach (var peer in peers.All)
        {
            peer.Connection?.SendBuffered();
        }
    }

    public void DisconnectPeers()
    {
        foreach (var peer in peers.All)
        {
            peer.Connection?.Abort();
        }
    }

    public string? GetHandshakeError(string peer) =>
        peers.Find(peer) is { IsRefused: true, Connection: null } refused ? refused.ConnectionError : null;

    /// <inheritdoc cref="PeerConnection.CheckKeepAlive"/>
    public void CheckKeepAlives(bool wasProcessPaused)
    {
        foreach (var peer in peers.All)
        {
            peer.Connection?.CheckKeepAlive(wasProcessPaused);
        }
    }
}
