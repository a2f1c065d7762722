using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Keeps the leader's <see cref="IdleTimes"/> current. A follower's uses of keys travel with a request for a read
/// index, and stay on the follower until such a request has succeeded.
/// </summary>
internal sealed class IdleTimeUpdater(IdleTimes idleTimes, StateMachine state, ReadIndexClient readIndexes)
{
    private volatile bool _isReporting;

    /// <summary>Processes the uses since the last call. Calls must not overlap.</summary>
    public void Update(ReplicaStatus status)
    {
        if (status.IsLeader)
        {
            idleTimes.Update(status.Term, state.LogTail.Catalog.Slots, seesAllUses: status.Peers.All(CanReport));
        }
        else if (!_isReporting && idleTimes.TakeReport() is { Count: > 0 } report)
        {
            _isReporting = true;
            readIndexes.Request(
                ReadIndexKind.Lease,
                (outcome, _) => OnReported(report, outcome),
                clientCount: 0,
                idleTimeReport: report);
        }
    }

    // Any other peer may be answering stale reads of which the leader does not hear.
    private static bool CanReport(PeerStatus peer) => peer.State == "healthy";

    private void OnReported(IReadOnlyList<ulong> report, ReadOutcome outcome)
    {
        if (outcome != ReadOutcome.Ready)
        {
            idleTimes.AddReport(report);
        }

        _isReporting = false;
    }
}
