namespace KvStore.Raft;

/// <summary>A lease that a follower has granted to a leader (Rule 17).</summary>
/// <param name="HolderId">The leader; null if any node may hold the lease, because the follower has restarted.</param>
/// <param name="ExpiresAt">The time, on this node's monotonic clock, by which the holder has stopped using it.</param>
/// <param name="EndTimeMs">The holder's cluster time at the end of the lease; 0 if it is unknown (Rule 15).</param>
internal readonly record struct GrantedLease(string? HolderId, TimeSpan ExpiresAt, long EndTimeMs = 0);
