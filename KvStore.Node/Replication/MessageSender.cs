using KvStore.Client;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Carries out the Raft core's requests to send. The core never sees data, so the entries and snapshot chunks are read
/// from the store here. Used only on the replication loop.
/// </summary>
/// <param name="runOnWorker">Runs its first argument on a worker thread, and then its second on the loop.</param>
internal sealed class MessageSender(
    RaftLimits limits,
    NodeStore store,
    RaftStatus raft,
    WriteStatistics statistics,
    IPeerNetwork network,
    Action<Action, Action> runOnWorker)
{
    private readonly Dictionary<string, SnapshotSender> _snapshotSenders = []; // By peer ID.

    /// <summary>Buffers the message that the Raft core has requested, with its payload.</summary>
    public void Send(SendRequest request)
    {
        switch (request)
        {
            case SendRequest.WithoutPayload plain:
                network.Send(plain.To, plain.Message);
                break;
            case SendRequest.Entries entries:
                SendEntries(entries);
                break;
            case SendRequest.Chunk chunk:
                SendChunk(chunk);
                break;
        }
    }

    /// <summary>Returns how far the snapshot for a peer has come; null if there is none.</summary>
    public SnapshotProgressInfo? GetSnapshotProgress(string peerId) =>
        _snapshotSenders.GetValueOrDefault(peerId)?.Progress is var (received, estimated)
            ? new SnapshotProgressInfo(received, estimated)
            : null;

    /// <summary>Releases the snapshots and the chunks that the Raft core will not ask for again.</summary>
    public void ReleaseSnapshots()
    {
        foreach (var (peerId, sender) in _snapshotSenders) // A dictionary allows removals while it is enumerated.
        {
            if (raft.FindPeer(peerId)?.Snapshot is { } snapshot)
            {
                sender.Confirm(snapshot.ReceivedChunkCount);
            }
            else
            {
                CloseSnapshot(peerId);
            }
        }
    }

    /// <summary>
    /// Cancels all outgoing snapshots, which would keep the store open. Call it after the last iteration.
    /// </summary>
    public void CloseSnapshots()
    {
        foreach (var peerId in _snapshotSenders.Keys.ToList())
        {
            CloseSnapshot(peerId);
        }
    }

    private void SendEntries(SendRequest.Entries request)
    {
        var batch = store.Log.Read(request.Template.FirstIndex, request.Template.LastIndex);
        var traced = request.Template is AppendEntries append ? statistics.OnSent(request.To, append) : [];
        var payload = new EntriesPayload { Batch = batch, Traced = { traced } };
        network.Send(request.To, request.CreateMessage(payload, batch.Length));
    }

    private void SendChunk(SendRequest.Chunk request)
    {
        var to = request.To;
        if (request.Template.ChunkNumber == 0)
        {
            CloseSnapshot(to);
            var reader = store.OpenSnapshot(limits.MaxMessageBytes, limits.MaxEntryBytes);
            var bytes = store.State.GetTotals([.. Enumerable.Range(0, DatabaseCatalog.DatabaseCount)]).SizeBytes;
            _snapshotSenders[to] = new SnapshotSender(reader, bytes, runOnWorker, chunk => network.Send(to, chunk));
        }

        _snapshotSenders[to].Send(request);
    }

    private void CloseSnapshot(string peerId)
    {
        if (_snapshotSenders.Remove(peerId, out var sender))
        {
            sender.Dispose();
        }
    }
}
