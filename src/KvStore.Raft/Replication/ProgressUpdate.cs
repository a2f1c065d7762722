namespace KvStore.Raft;

/// <summary>Reports that a follower has acknowledged an inclusive range of entries.</summary>
/// <param name="IsVisible">True if the entries have become visible; false if they have been persisted.</param>
public readonly record struct ProgressUpdate(string FollowerId, long FirstIndex, long LastIndex, bool IsVisible);
