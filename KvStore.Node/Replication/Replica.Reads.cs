namespace KvStore.Node.Replication;

/// <content>Session reads and linearizable reads (Rule 14 in docs/replication.md).</content>
internal sealed partial class Replica
{
    // Outlives its term until the log shows which of that term's entries were committed. Null on other followers.
    private volatile LeaderReads? _leaderReads;

    /// <summary>Starts a read of the visible state. Call it before the read looks at any key. Thread-safe.</summary>
    public ReadTicket BeginRead() => new(_leaderReads, _clock);

    /// <summary>
    /// Calls <paramref name="complete"/> once every entry up to a session's position is visible, or the wait fails.
    /// </summary>
    public void ReadAfter(LogPosition after, Action<ReadOutcome> complete) =>
        _reads.AddSessionRead(after, Now, complete);

    /// <summary>
    /// Confirms a linearizable read (Rule 14): calls <paramref name="complete"/> once what was read is committed and
    /// this node is confirmed as the leader, or the wait fails.
    /// </summary>
    /// <param name="after">The latest position that the client's session has seen.</param>
    /// <param name="read">The position that the read depends on. It must have been validated in this iteration.</param>
    public void ConfirmLinearizableRead(LogPosition after, LogPosition read, Action<ReadOutcome> complete)
    {
        switch (_reads.CheckLeaderAccess(after))
        {
            case null:
                _reads.AddLinearizableRead(read.Index, Now, complete);
                break;
            case ReadOutcome.SessionLost:
                // The loss is certain only once the entries that replaced the session's position are committed.
                _reads.AddLinearizableRead(
                    _raft.LastIndex,
                    Now,
                    outcome => complete(outcome == ReadOutcome.Ready ? ReadOutcome.SessionLost : outcome));
                break;
            default:
                complete(ReadOutcome.NotLeader);
                break;
        }
    }

    /// <summary>
    /// Tells the threads that serve reads about this node's role, commit index and lease. It must precede the messages
    /// of an iteration: a response in a later term tells the next leader that this node has given up its lease.
    /// </summary>
    private void PublishLeaderReads(in Ready ready)
    {
        var reads = _leaderReads;
        var isLeader = _raft.Role == Role.Leader;
        if (reads is { IsDeposed: false } && reads.Term != _raft.Term)
        {
            if (BugInjection.IsActive(InjectedBug.DeposedLeaderKeepsLease) && reads.HasLease(Now))
            {
                return;
            }

            RefreshStatus(); // No client may be told that this node leads, and then get a local read.
            reads.Depose();
        }

        if (!isLeader)
        {
            // The store's terms change with the fsync, when an installed snapshot also replaces the old entries.
            if (reads is not null && _store.Terms.TermAt(_raft.CommitIndex) > reads.Term)
            {
                _leaderReads = null;
            }

            return;
        }

        if (reads?.Term != _raft.Term)
        {
            // The entries whose simulated lag the election has cancelled may be committed, so no read may miss them.
            foreach (var index in ready.NewlyVisible)
            {
                if (index <= _raft.PersistedIndex)
                {
                    _store.MakeVisible(index);
                }
            }

            reads = new LeaderReads(_raft.Term, _output);
        }

        reads.Publish(_raft.CommitIndex, _raft.LeaseExpiresAt);
        _leaderReads = reads;
    }
}
