namespace KvStore.Raft;

/// <summary>What a node knows while it hears the leader of its term.</summary>
internal sealed class FollowerState(RaftState state, Peer leader, Election election, SnapshotTransfer supply)
{
    private bool _isProbed; // Since this process started.
    private long _probeNumber; // Of the one to be answered; 0 for none.
    private bool _responds;
    private bool _hasGap;
    private long _leaderCommitIndex;
    private long _round;
    private IReadOnlyList<long> _visible = [];

    public Peer Leader => leader;

    /// <summary>Whether the last entries followed upon this node's own.</summary>
    public bool IsCaughtUp { get; private set; }

    /// <summary>How many followers of the leader show an entry.</summary>
    public int AcknowledgedBy(long index) => _visible.Count(upTo => upTo >= index);

    /// <summary>This node's log is not what the leader found it to be.</summary>
    public void ForgetProbe()
    {
        _isProbed = false;
        _responds = true;
    }

    /// <summary>Where the terms differ, the follower cuts its log (Rule 8).</summary>
    public void Take(Probe probe)
    {
        election.OnLeaderContact(probe.HasMajority);
        if (BugInjection.IsActive(InjectedBug.CommitBeforeProbe))
        {
            state.Commit(Math.Min(probe.CommitIndex, state.PersistedIndex));
        }

        // Entries of the leader's own term are its own: a probe that lacks them is older than they are.
        var log = state.Log;
        var terms = LogTerms.From(probe.Terms);
        var match = log.Terms.LastTerm == state.Term
            ? log.LastIndex
            : log.Terms.FindMatchIndex(terms, log.LastIndex, probe.LastIndex);
        if (match > log.CommitIndex && log.Terms.LastTerm < state.Term && terms.TermAt(match) == 0)
        {
            _isProbed = false;
            _probeNumber = probe.Number; // The leader thought that this node knew more to be committed.
            return;
        }

        if (BugInjection.IsActive(InjectedBug.ProbeDropsUncommitted) && !_isProbed)
        {
            match = Math.Min(match, state.CommitIndex);
        }

        if (!state.TryTruncate(match, leader.Id))
        {
            return;
        }

        _isProbed = true;
        _probeNumber = probe.Number;
        _hasGap = false;
        _leaderCommitIndex = Math.Max(_leaderCommitIndex, probe.CommitIndex);
    }

    /// <summary>Appends what follows upon this node's log (Rule 6).</summary>
    public void Take(AppendEntries entries)
    {
        election.OnLeaderContact(entries.HasMajority);
        if (_isProbed && !state.WasProcessPaused)
        {
            // Else it may have been on its way for long.
            state.Clock.ObserveLeaderTime(entries.ClusterTimeMs, state.Now);
        }

        _leaderCommitIndex = Math.Max(_leaderCommitIndex, entries.CommitIndex);
        _round = Math.Max(_round, entries.Round);
        _visible = entries.VisibleIndexes;
        _responds |= entries.Count == 0 || !_isProbed;
        IsCaughtUp = entries.FirstIndex == state.LastIndex + 1;
        if (!_isProbed || entries.FirstIndex > state.LastIndex + 1)
        {
            _responds |= !_hasGap; // Once for a gap, and again with each heartbeat: the leader goes back only once.
            _hasGap = _isProbed;
            return;
        }

        _hasGap = false;
        _responds |= entries.LastIndex > state.LastIndex;
        state.Append(entries, entries.LagMs);
    }

    /// <summary>The leader has compacted what comes next here: its state comes.</summary>
    public void Take(InstallSnapshot part) =>
        _responds |= !_isProbed || part.Index <= state.LastIndex || supply.Install(leader, part);

    /// <summary>Says how far this node is when the step is on disk.</summary>
    /// <param name="hasLagEnded">Whether something has become visible that the leader must hear of.</param>
    public void Respond(bool hasLagEnded)
    {
        if (_isProbed)
        {
            // Rule 9: only what is the leader's log here, on disk, can be committed here.
            state.Commit(Math.Min(_leaderCommitIndex, state.LastIndex));
        }

        if (!_responds && _probeNumber == 0 && !(hasLagEnded && _isProbed))
        {
            return;
        }

        // Within a term the leader's log is only appended to, so the message's term and an index name one entry.
        var entries = state.Visibility.Entries;
        List<long>? above = _probeNumber > 0 ? [.. entries.Above]
            : entries.Above.Count > 0 ? state.Visible.FindAll(index => index > state.VisibleIndex) : null;
        state.Respond(
            leader,
            new AppendResponse(_isProbed ? state.LastIndex : 0, _isProbed ? entries.UpTo : 0, _isProbed ? above : null)
            {
                ProbeNumber = _probeNumber,
                NeedsProbe = !_isProbed,
                HasGap = _hasGap,
                Round = _round,
                WallClockMs = state.WallMs,
                HasActiveMajority = state.IsPreferredLeader && election.HasActiveMajority,
                IsDiskSlow = state.IsSlow,
            });
        _responds = false;
        _probeNumber = 0;
    }
}
