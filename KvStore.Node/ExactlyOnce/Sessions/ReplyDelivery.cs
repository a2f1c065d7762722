using KvStore.Transport;

namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// Knows which of a session's replies its proxy has received, and lets a write wait for those that its receipt omits.
/// If the write were logged first, a failover would lose them: a read cannot be repeated after a later write.
/// Thread-safe, for one waiting write at a time.
/// </summary>
/// <param name="startPosition">The answered position in the handshake.</param>
/// <param name="isLeader">Returns whether this node can still accept writes.</param>
internal sealed class ReplyDelivery(TunnelStream stream, long startPosition, Func<bool> isLeader, TimeProvider time)
{
    // A heartbeat is sent only after the echo of the previous one, so this many prove that the tunnel has worked in
    // both directions for a second.
    private const int MaxStalledHeartbeats = 3;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    private long _writtenPosition;
    private long _stalledPosition = -1; // The received position at which the client was found not to read.
    private volatile bool _isAbandoned;

    /// <summary>The proxy has the replies up to this position.</summary>
    public long ReceivedPosition => startPosition + stream.Acknowledged;

    /// <summary>Whether <see cref="Abandon"/> has been called.</summary>
    public bool IsAbandoned => _isAbandoned;

    /// <summary>Notes that the replies up to a position are in the output, with their checkpoint.</summary>
    public void OnWritten(long position) => Volatile.Write(ref _writtenPosition, position);

    /// <summary>Notes that no further reply is going to be written.</summary>
    public void Abandon() => _isAbandoned = true;

    /// <summary>Returns whether a write must wait for the replies up to a position.</summary>
    public bool MustWaitFor(long position) =>
        ReceivedPosition is var received
        && received < position
        && received != Volatile.Read(ref _stalledPosition);

    /// <summary>
    /// Waits until the proxy has the replies up to a position, or its client has stopped reading. Such a client may
    /// want to send its whole pipeline first, so its writes go on.
    /// </summary>
    /// <returns>False if the proxy is not going to get them from this attempt, which must then write no more.</returns>
    public async Task<bool> WaitAsync(long position)
    {
        var progress = (stream.SentBytes, stream.Tunnel.HeartbeatCount);
        while (true)
        {
            var changed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            stream.AcknowledgedChanged = () => changed.TrySetResult();
            Interlocked.MemoryBarrier();
            var received = ReceivedPosition;
            if (stream.SentBytes != progress.SentBytes || Volatile.Read(ref _writtenPosition) < position)
            {
                progress = (stream.SentBytes, stream.Tunnel.HeartbeatCount);
            }

            var isStalled = stream.Tunnel.HeartbeatCount - progress.HeartbeatCount >= MaxStalledHeartbeats;
            if (received >= position || isStalled)
            {
                Volatile.Write(ref _stalledPosition, received < position ? received : -1);
                return true;
            }

            if (_isAbandoned || stream.IsClosed || !isLeader())
            {
                return false;
            }

            await changed.Task.WaitAsync(PollInterval, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
}
