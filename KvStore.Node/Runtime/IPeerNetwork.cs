namespace KvStore.Node.Runtime;

/// <summary>
/// The connections to the other nodes, as the replication loop uses them. The node implements this with sockets, and
/// the simulation with a virtual network.
/// </summary>
/// <remarks>No member blocks. Members are called on the replication loop unless documented as thread-safe.</remarks>
internal interface IPeerNetwork
{
    /// <summary>
    /// Sets the nodes to stay connected to. Any other node may still connect, and be sent messages: it can be a member
    /// that this node has not heard of yet. The first call is from the replica's constructor.
    /// </summary>
    void SetPeers(IReadOnlyList<Member> peers);

    /// <summary>Buffers a message for a peer. The message can be dropped, because Raft retransmits.</summary>
    void Send(string to, Message message);

    /// <summary>Transmits a message after those that are buffered, without waiting for the loop. Thread-safe.</summary>
    void SendNow(string to, Message message);

    /// <summary>Transmits the buffered messages, in one write per peer. Called before and after each fsync.</summary>
    void SendBuffered();

    /// <summary>Returns the time since any bytes have arrived from a peer; null without a connection.</summary>
    TimeSpan? GetSilence(string peer);

    /// <summary>Closes all peer connections, so that the peers need no timeout to notice a halted replica.</summary>
    void DisconnectPeers();

    /// <summary>
    /// Returns the configuration error that keeps a peer from connecting, as a message for the operator; null if none
    /// is known.
    /// </summary>
    string? GetHandshakeError(string peer);
}
