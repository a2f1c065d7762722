namespace KvStore.Tests.Model;

/// <summary>A deviation from the protocol, for which the model checker must find a counterexample.</summary>
public enum ModelBug
{
    None,

    /// <summary>A voter is added or removed by a single entry, as in chapter 4 of the Raft thesis.</summary>
    SkipsJointConfiguration,

    /// <summary>The leader leaves a joint configuration that is not committed yet.</summary>
    LeavesJointBeforeCommit,

    /// <summary>A joint configuration commits with a quorum of its old half.</summary>
    CommitsInOldHalfOnly,

    /// <summary>A joint configuration commits with a quorum of its new half.</summary>
    CommitsInNewHalfOnly,

    /// <summary>A joint configuration elects with a majority of its old half.</summary>
    ElectsInOldHalfOnly,

    /// <summary>A joint configuration elects with a majority of its new half.</summary>
    ElectsInNewHalfOnly,

    /// <summary>A joint configuration confirms reads with a quorum of its new half.</summary>
    ReadsInNewHalfOnly,

    /// <summary>A leader that is being removed counts its own copy in the new half.</summary>
    OutgoingLeaderCountsItself,

    /// <summary>An empty store votes in place of the one that it has replaced.</summary>
    WipedStoreVotes,

    /// <summary>A store votes before it knows that a committed configuration lists it.</summary>
    StoreVotesBeforeCommit,

    /// <summary>The leader counts a store's acknowledgements before the entry that lists it is committed.</summary>
    StoreCountsBeforeCommit,
}
