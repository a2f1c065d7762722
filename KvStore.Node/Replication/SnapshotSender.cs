using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Sends the chunks of one snapshot to one peer, as the Raft core requests them. Chunks are read one at a time on a
/// worker thread, so that writes never wait for them, and are kept until the peer has confirmed them, so that a
/// transfer can resume. Members must be called on the replication loop.
/// </summary>
/// <remarks>
/// Each read starts the next one without waiting for the loop. A busy leader accepts megabytes of writes in one
/// iteration, and would outrun a snapshot that advanced by one chunk per iteration.
/// </remarks>
/// <param name="reader">The snapshot, which this instance disposes.</param>
/// <param name="estimatedBytes">The approximate size of all chunks.</param>
/// <param name="runOnWorker">
/// Runs its first argument on a worker thread, and then its second on the loop. It must be thread-safe.
/// </param>
/// <param name="send">Sends a message to the peer.</param>
internal sealed class SnapshotSender(
    SnapshotReader reader, long estimatedBytes, Action<Action, Action> runOnWorker, Action<InstallSnapshot> send)
    : IDisposable
{
    // The peer's window bounds both collections.
    private readonly Queue<SendRequest.Chunk> _requests = new();
    private readonly ConcurrentDictionary<int, SnapshotChunk> _unconfirmed = new(); // By number.
    private readonly Lock _readerGate = new(); // Keeps the reader from being disposed during a read.
    private int _lastRequestedNumber = -1;
    private int _startedReadCount;
    private int _unreadCount; // The reads that have not finished. They continue while there are any.
    private int _confirmedCount;
    private long _confirmedBytes;
    private bool _isReaderDisposed;
    private bool _isDisposed;

    /// <summary>How much the peer has confirmed, and about how much there is.</summary>
    public (long ReceivedBytes, long EstimatedBytes) Progress =>
        (_confirmedBytes, Math.Max(estimatedBytes, _confirmedBytes));

    /// <summary>
    /// Queues a request for the next chunk or, when the transfer resumes, for an unconfirmed one. Requests beyond the
    /// last chunk are ignored: the Raft core pipelines them without knowing how many chunks there are.
    /// </summary>
    public void Send(SendRequest.Chunk request)
    {
        var number = request.Template.ChunkNumber;
        if (number != _lastRequestedNumber + 1)
        {
            _requests.Clear();
        }

        _lastRequestedNumber = number;
        _requests.Enqueue(request);
        if (number == _startedReadCount)
        {
            _startedReadCount++;
            if (Interlocked.Increment(ref _unreadCount) == 1)
            {
                runOnWorker(ReadNextChunk, SendReadChunks);
            }
        }

        SendReadChunks();
    }

    /// <summary>Releases the first chunks, which the peer has confirmed.</summary>
    public void Confirm(int chunkCount)
    {
        while (_confirmedCount < chunkCount && _unconfirmed.TryRemove(_confirmedCount, out var chunk))
        {
            _confirmedCount++;
            _confirmedBytes += chunk.CalculateSize();
        }
    }

    /// <summary>Stops sending and releases the snapshot. It waits for a read that is in progress.</summary>
    public void Dispose()
    {
        _isDisposed = true;
        DisposeReader();
    }

    private void DisposeReader()
    {
        lock (_readerGate)
        {
            if (!_isReaderDisposed)
            {
                _isReaderDisposed = true;
                reader.Dispose();
            }
        }
    }

    // Runs on a worker thread. The final read stays counted, so that no other read starts.
    private void ReadNextChunk()
    {
        if (ReadChunk() is not { } chunk)
        {
            return;
        }

        _unconfirmed[chunk.Number] = chunk;
        if (!chunk.IsLast && Interlocked.Decrement(ref _unreadCount) > 0)
        {
            runOnWorker(ReadNextChunk, SendReadChunks);
        }
    }

    // Returns null if the transfer has been canceled or cannot continue.
    private SnapshotChunk? ReadChunk()
    {
        lock (_readerGate)
        {
            try
            {
                return _isReaderDisposed ? null : reader.ReadChunk();
            }
            catch (CorruptionException)
            {
                return null; // The store has reported the damage, which aborts the transfer.
            }
        }
    }

    private void SendReadChunks()
    {
        while (!_isDisposed
            && _requests.TryPeek(out var request)
            && _unconfirmed.TryGetValue(request.Template.ChunkNumber, out var chunk))
        {
            _requests.Dequeue();
            send(request.CreateMessage(chunk, chunk.IsLast));
            if (chunk.IsLast)
            {
                DisposeReader();
            }
        }
    }
}
