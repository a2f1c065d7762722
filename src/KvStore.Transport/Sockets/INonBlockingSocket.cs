namespace KvStore.Transport;

/// <summary>
/// What a <see cref="SocketReader"/> and a <see cref="SocketWriter"/> operate on: a socket of the kernel, a stream
/// of a tunnel, or TLS. It notifies them when an operation that would have blocked can succeed.
/// </summary>
internal interface INonBlockingSocket
{
    /// <summary>How much a receive would return now at most, if that is known without a system call.</summary>
    int MaxAvailableBytes => int.MaxValue;

    /// <summary>
    /// Whether the calling thread can process this connection's input. The thread of a different poller cannot: it came
    /// here only to write a reply, and its own sockets are waiting.
    /// </summary>
    bool CanContinueInline { get; }

    /// <summary>Queues work to run on the thread that reads this connection. Thread-safe.</summary>
    void Post(IThreadPoolWorkItem work);

    /// <summary>Makes the thread that reads this connection try to complete the pending read.</summary>
    void ScheduleRead();

    /// <returns>The number of bytes received, 0 at the end of the stream, or a negated Linux error number.</returns>
    int Receive(Span<byte> buffer);

    /// <returns>The number of bytes accepted, or a negated Linux error number.</returns>
    int Send(ReadOnlySpan<byte> bytes);
}
