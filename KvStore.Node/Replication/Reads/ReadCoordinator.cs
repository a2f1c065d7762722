using KvStore.Node.Execution;
using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Decides when the result of a local, session or linearizable read may be returned (Rule 14 in docs/replication.md).
/// Members must be used on the replication loop unless they are documented as thread-safe.
/// </summary>
internal sealed class ReadCoordinator(
    NodeStore store,
    RaftStatus raft,
    PendingReads pending,
    StatusPublisher status,
    ClusterTime clock,
    INodeThreads threads)
{
    // Outlives its term until the log shows which of that term's entries were committed. Null on other followers.
    private volatile LeaderReads? _leaderReads;

    /// <summary>Whether this node leads, and holds a lease. Thread-safe.</summary>
    /// <remarks>The simulation checks this after every commit. A read would renew the lease that it looks at.</remarks>
    public bool HasLease => _leaderReads?.HasLease(clock.Elapsed) == true;

    /// <summary>Whether a read that began now would be <see cref="ReadTicket.IsEarly"/>. Thread-safe.</summary>
    public bool IsEarly => _leaderReads is { IsDeposed: false, HasOutwaitedPreviousLease: false };

    /// <summary>Starts a read of the visible state. Call it before the read looks at any key. Thread-safe.</summary>
    public ReadTicket BeginRead() => new(_leaderReads, clock);

    /// <summary>
    /// Calls <paramref name="complete"/> once every entry up to a session's position is visible, or the wait fails.
    /// </summary>
    public void ReadAfter(LogPosition after, Action<ReadOutcome> complete) =>
        pending.AddSessionRead(after, clock.Elapsed, complete);

    /// <summary>
    /// Confirms a linearizable read (Rule 14): calls <paramref name="complete"/> once what was read is committed and
    /// this node is confirmed as the leader, or the wait fails.
    /// </summary>
    /// <param name="after">The latest position that the client's session has seen.</param>
    /// <param name="read">The position that the read depends on. It must have been validated in this iteration.</param>
    public void ConfirmLinearizableRead(LogPosition after, LogPosition read, Action<ReadOutcome> complete)
    {
        switch (pending.CheckLeaderAccess(after))
        {
            case null:
                pending.AddLinearizableRead(read.Index, clock.Elapsed, complete);
                break;
            case ReadOutcome.SessionLost:
                // The loss is certain only once the entries that replaced the session's position are committed.
                pending.AddLinearizableRead(
                    raft.LastIndex,
                    clock.Elapsed,
                    outcome => complete(outcome == ReadOutcome.Ready ? ReadOutcome.SessionLost : outcome));
                break;
            default:
                complete(ReadOutcome.NotLeader);
                break;
        }
    }

    /// <summary>Calls <paramref name="complete"/> once it is no longer early, or the node stops.</summary>
    public void OutwaitPreviousLease(Action<ReadOutcome> complete) =>
        pending.Add(() => IsEarly ? null : ReadOutcome.Ready, deadline: TimeSpan.MaxValue, complete);

    /// <summary>Calls <paramref name="complete"/> once a condition is true or a timeout has elapsed.</summary>
    /// <param name="condition">Evaluated after each iteration.</param>
    public void WaitUntil(Func<RaftStatus, bool> condition, TimeSpan timeout, Action complete) =>
        pending.Add(() => condition(raft) ? ReadOutcome.Ready : null, clock.Elapsed + timeout, _ => complete());

    /// <summary>Starts to confirm the reads that other threads have queued since the last iteration.</summary>
    public void StartConfirmation() => _leaderReads?.StartConfirmation(pending, clock);

    /// <summary>
    /// Advances <see cref="LeaderReads.SafeTimeMs"/> to the present if the whole log is visible. Call it only while no
    /// command is backdated: every further write is then validated at the present time or later.
    /// </summary>
    public void AdvanceSafeTime()
    {
        if (raft.VisibleIndex == raft.LastIndex)
        {
            _leaderReads?.SafeTimeMs = clock.NowMs;
        }
    }

    /// <summary>Gives up the lease, if this node has one, and fails the reads that wait for a confirmation.</summary>
    public void Depose() => _leaderReads?.Depose();

    /// <summary>
    /// Tells the threads that serve reads about this node's role, commit index and lease. It must precede the messages
    /// of an iteration: a response in a later term tells the next leader that this node has given up its lease.
    /// </summary>
    public void PublishLeaderReads(in Ready ready)
    {
        var reads = _leaderReads;
        var isLeader = raft.Role == Role.Leader;
        if (reads is { IsDeposed: false } && reads.Term != raft.Term)
        {
            status.Refresh(); // No client may be told that this node leads, and then get a local read.
            reads.Depose();
        }

        if (!isLeader)
        {
            Invariant.Check(
                reads is not { IsDeposed: false },
                $"Linearizability: the {raft.Role} of term {raft.Term} still serves reads as its leader.");

            // The store's terms change with the fsync, when an installed snapshot also replaces the old entries.
            if (reads is not null && store.Log.Terms.TermAt(raft.CommitIndex) > reads.Term)
            {
                _leaderReads = null;
            }

            return;
        }

        if (reads?.Term != raft.Term)
        {
            // The entries whose simulated lag the election has cancelled may be committed, so no read may miss them.
            foreach (var index in ready.NewlyVisible)
            {
                if (index <= raft.PersistedIndex)
                {
                    store.State.MakeVisible(index);
                }
            }

            reads = new LeaderReads(raft.Term, threads);
        }

        reads.Publish(raft.CommitIndex, raft.LeaseExpiresAt, raft.LeaseDuration);
        reads.HasOutwaitedPreviousLease = !raft.IsPreviousLeaseActive;
        _leaderReads = reads;
    }
}
