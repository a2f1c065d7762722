using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Sends the chunks of one snapshot to one peer, as the Raft core requests them. Chunks are read one at a time on a
/// worker thread, so that writes never wait for them. Members must be called on the replication loop.
/// </summary>
/// <param name="reader">The snapshot, which this instance disposes.</param>
/// <param name="runOnWorker">Runs its first argument on a worker thread, and then its second on the loop.</param>
/// <param name="send">Sends a message to the peer.</param>
internal sealed class SnapshotSender(
    SnapshotReader reader, Action<Action, Action> runOnWorker, Action<InstallSnapshot> send) : IDisposable
{
    private readonly Queue<SendRequest.Chunk> _requests = new(); // The chunk for the first request is being read.
    private readonly Lock _readerGate = new(); // Keeps the reader from being disposed during a read.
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
        if (_requests.Count == 1)
        {
            ReadNextChunk();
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

    private void ReadNextChunk()
    {
        SnapshotChunk? chunk = null;
        runOnWorker(() => chunk = ReadChunk(), () => OnChunkRead(chunk));
    }

    // Runs on a worker thread. Returns null if the transfer has been canceled or cannot continue.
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

    private void OnChunkRead(SnapshotChunk? chunk)
    {
        if (_isDisposed || chunk is null)
        {
            return;
        }

        send(_requests.Dequeue().CreateMessage(chunk, chunk.IsLast));
        if (chunk.IsLast)
        {
            Dispose();
        }
        else if (_requests.Count > 0)
        {
            ReadNextChunk();
        }
    }
}
