namespace KvStore.Node.Peers;

/// <summary>The sending side of a connection to a peer.</summary>
/// <remarks>Members must be called on the replication loop unless documented as thread-safe.</remarks>
internal interface IPeerConnection
{
    /// <summary>The timestamp at which the peer last sent anything, including a keep-alive. Thread-safe.</summary>
    long LastReceivedAt { get; }

    /// <summary>Buffers a Raft message. If the buffer is full the message is dropped, and Raft retransmits.</summary>
    void Send(Message message);

    /// <summary>Buffers pub/sub messages. If the buffer is full they are lost.</summary>
    /// <param name="publications">The messages, already in wire format. They must not change.</param>
    void Publish(ReadOnlyMemory<byte> publications);

    /// <summary>Transmits everything that is buffered, in one write.</summary>
    void SendBuffered();

    /// <summary>Buffers a keep-alive if one is due, and aborts the connection if the peer has been silent.</summary>
    /// <param name="wasProcessPaused">
    /// Whether this process was paused. Received data might be unread then, so silence is not the peer's fault.
    /// </param>
    void CheckKeepAlive(bool wasProcessPaused);

    /// <summary>Closes the connection. Thread-safe.</summary>
    void Abort();
}
