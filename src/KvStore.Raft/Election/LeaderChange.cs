namespace KvStore.Raft;

/// <summary>Why a term has begun. It travels with the transfer or election, so that every node can report it.</summary>
/// <param name="Reason">The kind of cause.</param>
/// <param name="Description">
/// A clause for the operator that can follow "because", such as "follower2 syncs in 2 ms, leader in 200".
/// </param>
public sealed record LeaderChange(LeaderChangeReason Reason, string Description)
{
    /// <summary>Stands in for the reason that a node of an earlier release does not give.</summary>
    public static readonly LeaderChange Unknown =
        new(LeaderChangeReason.Unknown, "a node of an earlier release decided so, and gave no reason");

    /// <summary>Returns whether the previous leader is known not to have handed over.</summary>
    public bool IsUnplanned() => Reason is >= LeaderChangeReason.NoLeader and <= LeaderChangeReason.HungDisk;
}
