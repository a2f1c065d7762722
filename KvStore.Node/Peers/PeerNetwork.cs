using KvStore.Node.Runtime;

namespace KvStore.Node.Peers;

/// <summary>Sends the replica's messages over the connections that the peers have at the moment.</summary>
internal sealed class PeerNetwork(PeerDirectory peers) : IPeerNetwork
{
    // Several heartbeat intervals.
    private static readonly TimeSpan LeaderSilence = TimeSpan.FromSeconds(1.25);

    private string? _leaderId;

    public void SetPeers(IReadOnlyList<Member> members) => peers.SetMembers(members);

    public void Send(string to, Message message) => peers.Find(to)?.Connection?.Send(message);

    public void SendNow(string to, Message message)
    {
        var connection = peers.Find(to)?.Connection;
        connection?.Send(message);
        connection?.SendBuffered();
    }

    public void SendBuffered()
    {
        foreach (var peer in peers.All)
        {
            peer.Connection?.SendBuffered();
        }
    }

    /// <summary>Sends a keep-alive to each peer whose heartbeat is overdue. Thread-safe.</summary>
    public void SendKeepAlives()
    {
        foreach (var peer in peers.All)
        {
            peer.Connection?.SendKeepAlive();
        }
    }

    public TimeSpan? GetSilence(string peer) => peers.Find(peer)?.Connection?.Silence;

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
    /// <param name="leaderId">Null while there is no leader.</param>
    /// <param name="unplannedTerm">That leader's term if its predecessor has not handed over; otherwise 0.</param>
    public void CheckConnections(bool wasProcessPaused, string? leaderId, long unplannedTerm)
    {
        foreach (var peer in peers.All)
        {
            peer.Connection?.CheckKeepAlive(wasProcessPaused);
        }

        // If a leader is replaced without its knowledge, the pub/sub messages that it has yet to deliver would
        // arrive after those that their publishers send to its successor.
        if (leaderId is not null && _leaderId is not null && leaderId != _leaderId)
        {
            var previous = peers.Find(_leaderId)?.Connection;
            previous?.AbortIfSilentFor(LeaderSilence);
            previous?.AbortIfBeforeTerm(unplannedTerm);
        }

        _leaderId = leaderId ?? _leaderId;
    }
}
