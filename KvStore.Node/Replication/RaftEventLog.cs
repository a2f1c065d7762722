namespace KvStore.Node.Replication;

/// <summary>Writes each <see cref="RaftEvent"/> as a structured log message. Owns event IDs 1000 to 1199.</summary>
internal static partial class RaftEventLog
{
    /// <summary>Logs an event. The name of the log event is the name of the event's type.</summary>
    public static void Write(ILogger logger, RaftEvent raftEvent)
    {
        Action write = raftEvent switch
        {
            RaftEvent.CampaignStarted e => () => CampaignStarted(logger, e.Term),
            RaftEvent.BecameLeader e => () => BecameLeader(logger, e.Term, e.Change.Description),
            RaftEvent.SteppedDown e => () => SteppedDown(logger, e.NewTerm),
            RaftEvent.LeaderDiscovered e => () => LeaderDiscovered(logger, e.LeaderId, e.Term, e.Change.Description),
            RaftEvent.LeadershipTransferStarted e =>
                () => LeadershipTransferStarted(logger, e.PeerId, e.Term, e.Change.Description),
            RaftEvent.LeadershipTransferFailed e =>
                () => LeadershipTransferFailed(logger, e.PeerId, e.Term, e.Change.Description),
            RaftEvent.LearnerAdded e => () => LearnerAdded(logger, e.PeerId, e.Url, e.Index),
            RaftEvent.JointConfigurationEntered e => () => JointConfigurationEntered(logger, e.PeerId, e.Role, e.Index),
            RaftEvent.ReadReplicaAdded e => () => ReadReplicaAdded(logger, e.PeerId, e.Index),
            RaftEvent.MemberAdded e => () => MemberAdded(logger, e.PeerId, e.Index),
            RaftEvent.MemberRemoved e => () => MemberRemoved(logger, e.PeerId, e.Index),
            RaftEvent.RemovedFromCluster e => () => RemovedFromCluster(logger, e.Index),
            RaftEvent.RebuildGranted e => () => RebuildGranted(logger, e.PeerId, e.HealthyVoters),
            RaftEvent.RebuildCompleted e => () => RebuildCompleted(logger, e.Index),
            RaftEvent.LogTruncated e => () => LogTruncated(logger, e.LastIndex, e.PeerId),
            RaftEvent.LogFetchStarted e => () => LogFetchStarted(logger, e.LastIndex, e.PeerId),
            RaftEvent.SnapshotSendStarted e => () => SnapshotSendStarted(logger, e.Index, e.PeerId),
            RaftEvent.SnapshotSendResumed e => () => SnapshotSendResumed(logger, e.Index, e.PeerId, e.ChunkCount),
            RaftEvent.SnapshotInstalled e => () => SnapshotInstalled(logger, e.Index, e.PeerId),
            RaftEvent.CommittedEntriesMissing e => () => CommittedEntriesMissing(logger, e.PeerId, e.CommitIndex),
            RaftEvent.ClusterBootstrapped e => () => ClusterBootstrapped(logger, e.Index),
            RaftEvent.LearnerPromoted e => () => LearnerPromoted(logger, e.PeerId, e.Index),
            RaftEvent.StaleStoreDetected => () => StaleStoreDetected(logger),
            RaftEvent.RebuildDeclined => () => RebuildDeclined(logger),
            RaftEvent.FormatUpgraded e => () => FormatUpgraded(logger, e.Format),
            RaftEvent.StartupSettingsChanged e => () => StartupSettingsChanged(logger, e.WriteQuorum),
            RaftEvent.ClusterTimeInitialized e => () => ClusterTimeInitialized(logger, e.Time),
        };
        write();
    }

    [LoggerMessage(1000, LogLevel.Information, "Starting an election for term {Term}.")]
    private static partial void CampaignStarted(ILogger logger, long term);

    [LoggerMessage(1001, LogLevel.Information, "Became leader in term {Term}, because {Reason}.")]
    private static partial void BecameLeader(ILogger logger, long term, string reason);

    [LoggerMessage(1002, LogLevel.Warning, "Stepped down as leader because term {Term} has started.")]
    private static partial void SteppedDown(ILogger logger, long term);

    [LoggerMessage(1003, LogLevel.Information, "Following leader {LeaderId} in term {Term}, elected because {Reason}.")]
    private static partial void LeaderDiscovered(ILogger logger, string leaderId, long term, string reason);

    [LoggerMessage(1004, LogLevel.Information, "Transferring leadership to {PeerId} in term {Term}, because {Reason}.")]
    private static partial void LeadershipTransferStarted(ILogger logger, string peerId, long term, string reason);

    [LoggerMessage(1005, LogLevel.Warning,
        "The leadership transfer to {PeerId} timed out; this node remains leader in term {Term}, although {Reason}.")]
    private static partial void LeadershipTransferFailed(ILogger logger, string peerId, long term, string reason);

    [LoggerMessage(1020, LogLevel.Warning,
        "Truncated the uncommitted entries after index {Index}, which {PeerId} does not have. "
        + "Their writes are saved in the folder 'cut'.")]
    private static partial void LogTruncated(ILogger logger, long index, string peerId);

    [LoggerMessage(1021, LogLevel.Information,
        "Fetching the entries after index {Index} from {PeerId} in order to win an election.")]
    private static partial void LogFetchStarted(ILogger logger, long index, string peerId);

    [LoggerMessage(1022, LogLevel.Information,
        "Sending a snapshot at index {Index} to {PeerId}, which is too far behind to catch up from the log.")]
    private static partial void SnapshotSendStarted(ILogger logger, long index, string peerId);

    [LoggerMessage(
        1025, LogLevel.Information, "Resuming the snapshot at index {Index} to {PeerId} after {ChunkCount} chunks.")]
    private static partial void SnapshotSendResumed(ILogger logger, long index, string peerId, int chunkCount);

    [LoggerMessage(1023, LogLevel.Information, "Installed a snapshot at index {Index} from {PeerId}.")]
    private static partial void SnapshotInstalled(ILogger logger, long index, string peerId);

    [LoggerMessage(1024, LogLevel.Warning,
        "{PeerId} lacks committed entries that this node has, up to index {CommitIndex}. "
        + "Data directories were replaced by stale copies.")]
    private static partial void CommittedEntriesMissing(ILogger logger, string peerId, long commitIndex);

    [LoggerMessage(1040, LogLevel.Information, "Bootstrapping a new cluster at index {Index}.")]
    private static partial void ClusterBootstrapped(ILogger logger, long index);

    [LoggerMessage(1041, LogLevel.Information, "{PeerId} has caught up. Listing its store at index {Index}.")]
    private static partial void LearnerPromoted(ILogger logger, string peerId, long index);

    [LoggerMessage(1042, LogLevel.Warning,
        "The local store is a stale copy that lacks acknowledged entries. Rejoining as a learner with a new store ID.")]
    private static partial void StaleStoreDetected(ILogger logger);

    [LoggerMessage(1053, LogLevel.Warning,
        "No damage is known since the restart. Keeping the data, and rejoining as a learner with a new store ID.")]
    private static partial void RebuildDeclined(ILogger logger);

    [LoggerMessage(1043, LogLevel.Information,
        "Upgraded the cluster to format {Format}. Releases that cannot read this format can no longer join.")]
    private static partial void FormatUpgraded(ILogger logger, int format);

    [LoggerMessage(1044, LogLevel.Information,
        "Recorded the startup settings (write quorum {WriteQuorum} and the simulated lag). "
        + "They replace the cluster's settings if they have changed since this node last led.")]
    private static partial void StartupSettingsChanged(ILogger logger, int writeQuorum);

    [LoggerMessage(1045, LogLevel.Information,
        "No node knew the cluster time. Initialized it to {Time:O} from the nodes' wall clocks.")]
    private static partial void ClusterTimeInitialized(ILogger logger, DateTimeOffset time);

    [LoggerMessage(
        1046, LogLevel.Warning, "Allowed {PeerId} to rebuild its damaged store; {HealthyVoters} healthy voters remain")]
    private static partial void RebuildGranted(ILogger logger, string peerId, int healthyVoters);

    [LoggerMessage(1047, LogLevel.Information, "Rebuilt the store, which is a voter as of index {Index}")]
    private static partial void RebuildCompleted(ILogger logger, long index);

    [LoggerMessage(1048, LogLevel.Information, "Adding {PeerId} at {Url} as a learner at index {Index}.")]
    private static partial void LearnerAdded(ILogger logger, string peerId, string url, long index);

    [LoggerMessage(1049, LogLevel.Information, "Entering a joint configuration at index {Index}: {PeerId} is {Role}.")]
    private static partial void JointConfigurationEntered(ILogger logger, string peerId, MemberRole role, long index);

    [LoggerMessage(1050, LogLevel.Information, "{PeerId} is a voter as of index {Index}.")]
    private static partial void MemberAdded(ILogger logger, string peerId, long index);

    [LoggerMessage(1054, LogLevel.Information, "{PeerId} is a read replica as of index {Index}.")]
    private static partial void ReadReplicaAdded(ILogger logger, string peerId, long index);

    [LoggerMessage(1051, LogLevel.Information, "{PeerId} is no longer a member as of index {Index}.")]
    private static partial void MemberRemoved(ILogger logger, string peerId, long index);

    [LoggerMessage(1052, LogLevel.Warning,
        "This node has been removed from the cluster as of index {Index}, and serves no requests. Its data is kept.")]
    private static partial void RemovedFromCluster(ILogger logger, long index);
}
