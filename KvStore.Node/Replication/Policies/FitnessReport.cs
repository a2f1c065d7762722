namespace KvStore.Node.Replication;

/// <summary>
/// What each node regularly tells every other about its fitness to lead (Rule 13). Raft never sees it, and its term
/// changes nobody's. The JSON names of the properties are part of the wire format.
/// </summary>
/// <param name="SyncMs">How long the sender's fsyncs take.</param>
/// <param name="QuorumSyncMs">See <see cref="Fitness.QuorumSyncMs"/>; null if the sender reaches no quorum.</param>
/// <param name="ReachedCount">The number of other voters that the sender reaches.</param>
/// <param name="IsVoter">Whether the sender's store counts towards quorums, which a wiped one does not.</param>
internal sealed record FitnessReport(double SyncMs, double? QuorumSyncMs, int ReachedCount, bool IsVoter) : Message
{
    /// <summary>Whether the receiver's reports arrive at the sender, so that the link works both ways.</summary>
    public bool IsReceiverActive { get; init; }

    /// <summary>For how long the sender's loop has been waiting for one write to its disk; 0 if it is not.</summary>
    public int DiskWaitMs { get; init; }
}
