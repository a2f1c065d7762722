namespace KvStore.Tests.Simulation;

/// <summary>Tells the snapshot transfers that advance from those that are stalled or keep starting over.</summary>
internal sealed class SnapshotProgress(World world)
{
    // A chunk that was lost before the faults ended costs the first attempt.
    private const int MaxAttempts = 2;

    // Exceeds the slowest read, round trip and fsync together.
    private static readonly TimeSpan MaxChunkInterval = TimeSpan.FromSeconds(1.5);

    private readonly Dictionary<(Machine Sender, string Receiver), Transfer> _transfers = [];

    /// <summary>Returns the peers to which a node's snapshots advance. Call it at each poll.</summary>
    public List<Peer> GetReceivers(Machine? sender) =>
        [.. sender?.Replica?.Raft.Peers.Where(peer => peer.SnapshotIndex > 0 && IsAdvancing(sender, peer)) ?? []];

    private bool IsAdvancing(Machine sender, Peer peer)
    {
        // An attempt repeats the previous one unless there has been an election, or the receiver has installed it.
        var receiver = world.GetMachine(peer.Id);
        var purpose = (sender.Replica!.Raft.Term, receiver.Replica?.Raft.LastIndex);
        if (!_transfers.TryGetValue((sender, peer.Id), out var transfer) || transfer.Purpose != purpose)
        {
            transfer = new Transfer { Purpose = purpose };
            _transfers[(sender, peer.Id)] = transfer;
        }

        if (transfer.SnapshotId != peer.Snapshot!.Id)
        {
            transfer.SnapshotId = peer.Snapshot.Id;
            transfer.AttemptCount++;
            transfer.AdvancedAt = world.Time.Now;
        }

        // The sender's chunk number would not do: it counts lost chunks too.
        if (receiver.NextChunkNumber != transfer.NextChunkNumber)
        {
            transfer.NextChunkNumber = receiver.NextChunkNumber;
            transfer.AdvancedAt = world.Time.Now;
        }

        return transfer.AttemptCount <= MaxAttempts && world.Time.Now - transfer.AdvancedAt < MaxChunkInterval;
    }

    private sealed class Transfer
    {
        public required (long Term, long? ReceiverLastIndex) Purpose { get; init; }

        public long? SnapshotId { get; set; }

        public int AttemptCount { get; set; }

        public int NextChunkNumber { get; set; }

        public TimeSpan AdvancedAt { get; set; }
    }
}
