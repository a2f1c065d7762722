namespace KvStore.Raft;

/// <summary>Why a term has begun. It travels with the transfer or election, so that every node can report it.</summary>
/// <param name="Reason">The kind of cause.</param>
/// <param name="Description">
/// A clause for the operator that can follow "because", such as "follower2 syncs in 2 ms, leader in 200".
/// </param>
public sealed record LeaderChange(LeaderChangeReason Reason, string Description)
{
    /// <summary>Stands in for a reason that has not reached this node, because its message was lost.</summary>
    public static readonly LeaderChange Unknown = new(LeaderChangeReason.Unknown, "of something that was not reported");

    /// <summary>Returns whether the previous leader is known not to have handed over.</summary>
    public bool IsUnplanned() => Reason is >= LeaderChangeReason.NoLeader and <= LeaderChangeReason.HungDisk;
}
