namespace KvStore.Raft;

/// <summary>
/// Bugs that tests switch on with <see cref="BugInjection"/>, to prove that the simulation detects each of them.
/// </summary>
public enum InjectedBug
{
    /// <summary>The code behaves correctly.</summary>
    None,

    /// <summary>Half of the nodes, 3 of 6, can elect a leader.</summary>
    ElectionByHalf,

    /// <summary>The commit quorum is one node too small in a cluster of odd size.</summary>
    CommitQuorumAssumesEvenSize,

    /// <summary>A peer counts as active for as long as its connection is open, even if it is silent.</summary>
    SilentPeerStaysActive,

    /// <summary>A node keeps its store ID when the leader reports that the store is stale.</summary>
    StaleStoreKeepsId,

    /// <summary>A store that no committed configuration lists counts as a voter.</summary>
    WipedStoreVotes,

    /// <summary>The leader counts its own copy of an entry without an fsync.</summary>
    LeaderCountsBeforeFsync,

    /// <summary>A probe makes a follower truncate all entries above its commit index.</summary>
    ProbeDropsUncommitted,

    /// <summary>Voters compare only the length of the logs and ignore the last term.</summary>
    LongestLogWins,

    /// <summary>A learner counts as a voter as soon as it has caught up.</summary>
    CaughtUpLearnerCounts,

    /// <summary>A learner counts as a voter before the entry that promotes it is committed.</summary>
    PromotionCountsBeforeCommit,

    /// <summary>A follower adopts the leader's commit index before it truncates its conflicting entries.</summary>
    CommitBeforeProbe,

    /// <summary>A truncated entry's lag timer still fires, and acknowledges the entry that replaced it.</summary>
    LagOutlivesEntry,

    /// <summary>A restarted leader resumes its term without an election.</summary>
    LeaderResumesTerm,

    /// <summary>Entries of an earlier term are committed by counting replicas (figure 8 of the Raft paper).</summary>
    CommitsOldTermByCounting,

    /// <summary>A leader without a majority still keeps its followers from electing another.</summary>
    MinorityLeaderBlocksElection,

    /// <summary>A node that could win an election with an up-to-date log does not fetch the missing entries.</summary>
    NoLogFetch,

    /// <summary>The local wall clock is used as the cluster time.</summary>
    WallClockIsClusterTime,

    /// <summary>An entry is reported as committed as soon as it is on the leader's disk.</summary>
    RespondsBeforeCommit,

    /// <summary>A linearizable read confirms leadership with one follower instead of a quorum.</summary>
    ReadIndexWithoutQuorum,

    /// <summary>A transaction is logged without validating that its reads are still current.</summary>
    SkipsValidation,

    /// <summary>A write is reported as successful as soon as it has an index, before the fsync.</summary>
    RespondsBeforeFsync,

    /// <summary>All clients in a batch of responses receive the same response.</summary>
    ResponsesMixedUp,

    /// <summary>Group commit waits for all recent writers, even if they never write again.</summary>
    GroupCommitWaitsForAllClients,

    /// <summary>A long-running command that fails validation is not re-executed, and never completes.</summary>
    LongRunningCommandNotReexecuted,

    /// <summary>A watcher receives entries that are visible but not committed.</summary>
    WatchReadsUncommitted,

    /// <summary>A watch that starts beyond its node's commit index gets an ID with a guessed term.</summary>
    WatchIdPrecedesCommit,

    /// <summary>A watch continues after its database has been flushed or swapped.</summary>
    WatchIgnoresFlush,

    /// <summary>A swap of databases does not wake the clients that are blocked on the keys that it brings in.</summary>
    SwapWakesNoClient,

    /// <summary>A leader that steps down leaves its blocked clients waiting.</summary>
    DeposedLeaderKeepsClientsBlocked,

    /// <summary>The cache evicts the version of a key that is not on disk yet.</summary>
    EvictsUnappliedKey,

    /// <summary>The cache evicts a leaf of a tree although it has writes that are not on disk yet.</summary>
    EvictsUnappliedLeaf,

    /// <summary>State hashes are compared although the nodes computed them at different indexes.</summary>
    HashesComparedAcrossIndexes,

    /// <summary>The most frequent state hash is taken for the correct one, even without a majority.</summary>
    HashPluralityWins,

    /// <summary>A new leader commits entries without waiting for its predecessor's lease.</summary>
    NewLeaderIgnoresLease,

    /// <summary>A restarted follower votes as if it had granted no lease.</summary>
    RestartForgetsLease,

    /// <summary>A leader that steps down, for example in a transfer, uses its lease until it expires.</summary>
    DeposedLeaderKeepsLease,

    /// <summary>The leader uses a lease for as long as its followers honour it, without a margin.</summary>
    LeaseIgnoresClockDrift,

    /// <summary>A leader with a lease returns a value without waiting for it to be committed.</summary>
    LeaseReadSkipsCommit,

    /// <summary>The leader counts damaged voters towards the quorum that must remain after a rebuild.</summary>
    DamagedVotersCountAsHealthy,

    /// <summary>A node whose store cannot be opened acknowledges entries, which its placeholder discards.</summary>
    PlaceholderAcceptsEntries,

    /// <summary>A node that is rebuilding its store serves reads from it.</summary>
    RebuildingStoreServesReads,

    /// <summary>A node carries on after a write has failed on a full disk, as if the write had succeeded.</summary>
    IgnoresFullDisk,

    /// <summary>The leader archives the entries on its disk without waiting for them to be committed.</summary>
    ArchivesUncommittedEntries,

    /// <summary>A write that is refused for lack of space is logged all the same.</summary>
    RefusedWriteIsLogged,

    /// <summary>The leader accepts writes while it has space itself, whatever its followers report.</summary>
    QuotaIgnoresFollowers,

    /// <summary>A voter is added or removed by a single entry, which is safe only with majority quorums.</summary>
    SkipsJointConfiguration,

    /// <summary>Under a joint configuration, a commit quorum of the old half is enough.</summary>
    CommitsInOldConfigOnly,

    /// <summary>Under a joint configuration, a majority of the new half elects a leader.</summary>
    ElectsInNewConfigOnly,

    /// <summary>The acknowledgement of a new member counts towards the write quorum before its promotion.</summary>
    LearnerCountsTowardsWriteQuorum,

    /// <summary>A vote request from a removed node is handled like any other, and so deposes the leader.</summary>
    RemovedNodeGetsVotes,

    /// <summary>A node that has missed its removal is not told of it, and keeps serving outdated data.</summary>
    RemovedNodeIsNotTold,
}
