using KvStore.Storage;

namespace KvStore.Node.Peers;

/// <summary>
/// Carries large batches of pub/sub frames over one peer connection, in both directions. They travel in fragments, of
/// which only a few are unacknowledged at a time, so a Raft message never queues behind more than those.
/// </summary>
/// <remarks>One thread at a time may receive. The other members need the connection's send lock.</remarks>
internal sealed class FragmentedPublications
{
    private const int FragmentBytes = 128 << 10;
    private const int MaxInflightBytes = 512 << 10;
    private const int MaxQueuedBytes = 2 * Limits.MaxRequestBytes; // The connections to all peers share the batches.

    private readonly Queue<ReadOnlyMemory<byte>> _outgoing = new();
    private long _queuedBytes;
    private int _sentBytes; // Of the first outgoing batch.
    private int _inflightBytes;
    private int _unacknowledgedBytes;
    private byte[]? _incoming; // Null while an unwanted batch is being skipped.
    private int _receivedBytes;

    /// <summary>Whether a batch is being sent. Later messages must then queue behind it, to stay in order.</summary>
    public bool IsSending => _outgoing.Count > 0;

    /// <summary>Queues a batch of frames, or drops it if the queue is full.</summary>
    public void Enqueue(ReadOnlyMemory<byte> batch)
    {
        if (!batch.IsEmpty && _queuedBytes + batch.Length <= MaxQueuedBytes)
        {
            _outgoing.Enqueue(batch);
            _queuedBytes += batch.Length;
        }
    }

    /// <summary>Writes the acknowledgement and the fragments that are due.</summary>
    public void WriteTo(ArrayBufferWriter<byte> output)
    {
        if (Volatile.Read(ref _unacknowledgedBytes) > 0)
        {
            var bytes = Interlocked.Exchange(ref _unacknowledgedBytes, 0);
            MessageCodec.Write(new PublicationFragment(BatchBytes: 0, bytes, Data: default), output);
        }

        while (_outgoing.TryPeek(out var batch) && Volatile.Read(ref _inflightBytes) < MaxInflightBytes)
        {
            var data = batch.Slice(_sentBytes, Math.Min(FragmentBytes, batch.Length - _sentBytes));
            MessageCodec.Write(new PublicationFragment(batch.Length, AcknowledgedBytes: 0, data), output);
            Interlocked.Add(ref _inflightBytes, data.Length);
            _sentBytes += data.Length;
            if (_sentBytes == batch.Length)
            {
                _queuedBytes -= _outgoing.Dequeue().Length;
                _sentBytes = 0;
            }
        }
    }

    /// <summary>Handles a fragment or an acknowledgement, after which <see cref="WriteTo"/> is due.</summary>
    /// <param name="isWanted">Whether a batch that starts with this fragment is worth assembling.</param>
    /// <returns>The frames of the batch if the fragment completes it; otherwise nothing.</returns>
    /// <exception cref="InvalidDataException">The fragment does not fit its batch.</exception>
    public ReadOnlySequence<byte> Receive(PublicationFragment fragment, bool isWanted)
    {
        Interlocked.Add(ref _inflightBytes, -fragment.AcknowledgedBytes);
        if (fragment.Data.IsEmpty)
        {
            return default;
        }

        var batchBytes = _incoming?.Length ?? fragment.BatchBytes;
        if (batchBytes > MaxQueuedBytes || _receivedBytes + fragment.Data.Length > batchBytes)
        {
            throw new InvalidDataException($"A fragment does not fit into its batch of {batchBytes} bytes.");
        }

        if (_receivedBytes == 0 && (isWanted || batchBytes <= Limits.LargeBytes))
        {
            _incoming = GC.AllocateUninitializedArray<byte>(batchBytes);
        }

        if (_incoming is not null)
        {
            fragment.Data.CopyTo(_incoming.AsMemory(_receivedBytes));
        }

        Interlocked.Add(ref _unacknowledgedBytes, fragment.Data.Length);
        _receivedBytes += fragment.Data.Length;
        if (_receivedBytes < batchBytes)
        {
            return default;
        }

        var frames = new ReadOnlySequence<byte>(_incoming ?? []);
        _incoming = null;
        _receivedBytes = 0;
        return frames;
    }
}
