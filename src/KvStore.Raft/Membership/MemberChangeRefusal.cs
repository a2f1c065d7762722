namespace KvStore.Raft;

/// <summary>Why a node does not start a membership change. Nothing has been logged.</summary>
/// <param name="Reason">What is wrong and what to do, as a message for the operator.</param>
public sealed record MemberChangeRefusal(RefusalKind Kind, string Reason);

/// <summary>The kinds of <see cref="MemberChangeRefusal"/>.</summary>
public enum RefusalKind
{
    /// <summary>Only the leader changes the membership.</summary>
    NotLeader,

    /// <summary>Another change or an election has to complete first, which usually takes milliseconds.</summary>
    Busy,

    /// <summary>No member has the ID.</summary>
    UnknownMember,

    /// <summary>The change contradicts the cluster's members, settings or health.</summary>
    Conflict,
}
