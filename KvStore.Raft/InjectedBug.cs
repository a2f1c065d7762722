namespace KvStore.Raft;

/// <summary>
/// Mistakes that one could make in the protocol, made on demand: tests show that the simulation notices each. In a
/// release build <see cref="BugInjection.IsActive"/> is constant, and the compiler drops what hangs on it.
/// </summary>
public enum InjectedBug
{
    None,

    /// <summary>Half of the nodes elect a leader: E = 3 of 6.</summary>
    ElectionByHalf,

    /// <summary>A disk that no committed CONFIG names votes.</summary>
    WipedStoreVotes,

    /// <summary>The leader counts its own copy before its fsync.</summary>
    LeaderCountsBeforeFsync,

    /// <summary>At a probe a follower drops all that it does not know to be committed.</summary>
    ProbeDropsUncommitted,

    /// <summary>The longest log wins, whatever its last term.</summary>
    LongestLogWins,

    /// <summary>A new disk counts as soon as it has caught up.</summary>
    CaughtUpLearnerCounts,

    /// <summary>A new disk counts once a CONFIG names it, before that is committed.</summary>
    PromotionCountsBeforeCommit,

    /// <summary>A follower believes the leader's commit index before its own old tail is cut.</summary>
    CommitBeforeProbe,

    /// <summary>A lag outlives its entry: an acknowledgement goes by the index alone.</summary>
    LagOutlivesEntry,

    /// <summary>A leader that restarts goes on in its term.</summary>
    LeaderResumesTerm,

    /// <summary>Entries of an older term are committed by counting (figure 8 of the Raft paper).</summary>
    CommitsOldTermByCounting,

    /// <summary>Who hears a leader waits for it, whether a majority follows it or not.</summary>
    MinorityLeaderBlocksElection,

    /// <summary>Who could win but lacks entries does not fetch them.</summary>
    NoLogFetch,

    /// <summary>The leader's own wall clock is the cluster's.</summary>
    WallClockIsClusterTime,

    /// <summary>An answer leaves when the entry is on the leader's disk.</summary>
    RespondsBeforeCommit,

    /// <summary>A *latest* read asks one follower whether this node still leads.</summary>
    ReadIndexWithoutQuorum,

    /// <summary>A command goes by what it read before its turn, though that has changed since.</summary>
    SkipsValidation,

    /// <summary>A write is answered as soon as it has its place in the log, while that is not on disk.</summary>
    RespondsBeforeFsync,

    /// <summary>Of answers that leave together, all clients get the same.</summary>
    ResponsesMixedUp,

    /// <summary>A batch waits for all clients that wrote before, whether they write again or not.</summary>
    GroupCommitWaitsForAllClients,

    /// <summary>
    /// A command that takes long is not decided anew when what it read has changed, and nobody answers it.
    /// </summary>
    ExpensiveCommandNotReexecuted,
}

/// <summary>Which mistake the code makes now, on this thread.</summary>
public static class BugInjection
{
#if FAULT_POINTS
    [ThreadStatic]
    private static InjectedBug _made;

    /// <summary>Has this thread make a mistake from now on.</summary>
    public static void Inject(InjectedBug mistake) => _made = mistake;

    /// <summary>Whether the code is to make this mistake.</summary>
    public static bool IsActive(InjectedBug mistake) => _made == mistake;
#else
    /// <summary>Whether the code is to make this mistake: never.</summary>
    public static bool IsActive(InjectedBug mistake) => false;
#endif
}
