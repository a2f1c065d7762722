namespace KvStore.Raft;

/// <summary>
/// What one node's driver tells another's. The protocol carries it between the leader and each follower, and never
/// reads it: the decisions that depend on it are the driver's.
/// </summary>
/// <param name="IsUnfitToLead">From a follower: whether it cannot serve its clients (Rule 13).</param>
/// <param name="HeadroomBytes">
/// From a follower: the size of the entries after its match index that it has space for (Rule 19); null for no limit.
/// </param>
/// <param name="ArchivedIndex">
/// From the leader: the index up to which the backups no longer need the log (Rule 12); 0 if that is unknown.
/// </param>
/// <param name="OverdraftBytes">
/// From a follower: what the workers of a job queue may log beyond the headroom (Rule 19).
/// </param>
/// <param name="BackupSnapshotTimeMs">
/// From any node: the cluster time of the latest snapshot in the backups; 0 if that is unknown.
/// </param>
/// <param name="ArchivedUntilMs">
/// From any node: the cluster time by which all committed entries are in the backups; 0 if that is unknown.
/// </param>
public readonly record struct NodeHealth(
    bool IsUnfitToLead = false,
    long? HeadroomBytes = null,
    long ArchivedIndex = 0,
    long OverdraftBytes = 0,
    long BackupSnapshotTimeMs = 0,
    long ArchivedUntilMs = 0);
