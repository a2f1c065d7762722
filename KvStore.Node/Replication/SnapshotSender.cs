using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Sends the chunks of one snapshot to one peer, as the Raft core requests them. Chunks are read one at a time on a
/// worker thread, so that writes never wait for them. Members must be called on the replication loop.
/// </summary>
/// <remarks>
/// Each read starts the next one without waiting for the loop. A busy leader accepts megabytes of writes in one
/// iteration, and would outrun a snapshot that advanced by one chunk per iteration.
/// </remarks>
/// <param name="reader">The snapshot, which this instance disposes.</param>
/// <param name="runOnWorker">
/// Runs its first argument on a worker thread, and then its second on the loop. It must be thread-safe.
/// </param>
/// <param name="send">Sends a message to the peer.</param>
internal sealed class SnapshotSender(
    SnapshotReader reader, Action<Action, Action> runOnWorker, Action<InstallSnapshot> send) : IDisposable
{
    // The core's limit on the bytes in flight bounds both queues.
    private readonly ConcurrentQueue<SendRequest.Chunk> _requests = new();
    private readonly ConcurrentQueue<InstallSnapshot> _unsent = new();
    private readonly Lock _readerGate = new(); // Keeps the reader from being disposed during a read.
    private int _unreadCount; // The requests whose read has not finished. Reads continue while there are any.
    private bool _isDisposed;

    /// <summary>
    /// Queues a request for the next chunk. Requests beyond the last chunk are ignored: the Raft core pipelines them
    /// without knowing how many chunks there are.
    /// </summary>
    public void Send(SendRequest.Chunk request)
    {
        if (_isDisposed)
        {
            return;
        }

        _requests.Enqueue(request);
        if (Interlocked.Increment(ref _unreadCount) == 1)
        {
            runOnWorker(ReadNextChunk, SendUnsentChunks);
        }
    }

    /// <summary>Stops sending and releases the snapshot. It waits for a read that is in progress.</summary>
    public void Dispose()
    {
        lock (_readerGate)
        {
            if (!_isDisposed)
            {
                _isDisposed = true;
                reader.Dispose();
            }
        }
    }

    // Runs on a worker thread. The final read leaves its request counted, so that no other read starts.
    private void ReadNextChunk()
    {
        if (ReadChunk() is not { } chunk || !_requests.TryDequeue(out var request))
        {
            return;
        }

        _unsent.Enqueue(request.CreateMessage(chunk, chunk.IsLast));
        if (!chunk.IsLast && Interlocked.Decrement(ref _unreadCount) > 0)
        {
            runOnWorker(ReadNextChunk, SendUnsentChunks);
        }
    }

    // Returns null if the transfer has been canceled or cannot continue.
    private SnapshotChunk? ReadChunk()
    {
        lock (_readerGate)
        {
            try
            {
                return _isDisposed ? null : reader.ReadChunk();
            }
            catch (CorruptionException)
            {
                return null; // The store has reported the damage, which aborts the transfer.
            }
        }
    }

    private void SendUnsentChunks()
    {
        while (!_isDisposed && _unsent.TryDequeue(out var message))
        {
            send(message);
            if (message.IsLast)
            {
                Dispose();
            }
        }
    }
}
