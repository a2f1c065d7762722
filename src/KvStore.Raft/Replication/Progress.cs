namespace KvStore.Raft;

/// <summary>The leader's view of one follower's replication progress in the current term.</summary>
public sealed class Progress
{
    internal Progress(Peer peer) => Peer = peer;

    /// <summary>The follower.</summary>
    public Peer Peer { get; }

    /// <summary>Whether the follower has responded to a probe, so that it can be sent entries (Rule 8).</summary>
    public bool IsProbed { get; internal set; }

    /// <summary>Whether the follower counts towards quorums, by its store (Rule 11) and its role (Rule 22).</summary>
    public bool IsVoter => IsStoreListed && Peer.Role.IsVoting;

    /// <summary>Whether the operator has paused replication to the follower.</summary>
    public bool IsPaused { get; internal set; }

    /// <summary>Whether entries or snapshot chunks were lost on the way, and the follower has not recovered.</summary>
    public bool IsBehindAfterLoss => LatestLoss is not null;

    /// <summary>
    /// The highest index up to which the follower has persisted the leader's log. Never decreases for the same store.
    /// </summary>
    public long MatchIndex { get; internal set; }

    /// <summary>
    /// The last entry that the follower missed, for example while it was disconnected. The follower has caught up when
    /// its match index reaches this index. Entries up to it are sent without simulated lag.
    /// </summary>
    public long CatchUpIndex { get; internal set; }

    /// <summary>The entries that are visible to readers on the follower.</summary>
    public VisibleEntries Visible { get; } = new();

    /// <summary>The follower's last response in this term, with its health; null before the first.</summary>
    public AppendResponse? LastResponse { get; internal set; }

    /// <summary>Whether the follower's last response reported a damaged store (Rule 20).</summary>
    public bool IsDamaged => LastResponse is { IsDamaged: true };

    /// <summary>Whether the follower cannot open its store. It responds, but accepts no entries (Rule 20).</summary>
    public bool LacksStore => IsDamaged && !IsStoreListed;

    /// <summary>The store that <see cref="MatchIndex"/> refers to.</summary>
    internal string StoreId { get; set; } = "";

    /// <summary>The follower's commit index when it was probed, as far as its log matches the leader's.</summary>
    internal long ProbedCommitIndex { get; set; }

    /// <summary>Whether the committed configuration lists the follower's store, and that store is not stale.</summary>
    public bool IsStoreListed { get; internal set; }

    /// <summary>Whether the store has lost acknowledged entries, which invalidates <see cref="MatchIndex"/>.</summary>
    internal bool IsStaleStore { get; set; }

    /// <summary>When a loss was last noticed, and the leader's last index then; null after the recovery.</summary>
    internal (TimeSpan At, long LastIndex)? LatestLoss { get; set; }

    /// <summary>The next entry to send. Greater than <see cref="MatchIndex"/> once the follower is probed.</summary>
    internal long NextIndex { get; set; }

    /// <summary>When entries were last sent.</summary>
    internal TimeSpan EntriesSentAt { get; set; }

    /// <summary>When the follower last asked for a read index; null if it never has.</summary>
    internal TimeSpan? ReadAt { get; set; }

    /// <summary>The commit index in the last <see cref="AppendEntries"/> that was sent.</summary>
    internal long SentCommitIndex { get; set; }

    /// <summary>The probe whose response is awaited; 0 for none. Responses to other probes are stale.</summary>
    internal long PendingProbeNumber { get; set; }

    /// <summary>When the last probe was sent.</summary>
    internal TimeSpan ProbeSentAt { get; set; }

    /// <summary>Whether the follower has responded in this term, and so no longer leads an earlier one.</summary>
    internal bool HasResponded { get; set; }

    /// <inheritdoc cref="AppendResponse.LedUntilMs"/>
    internal long LedUntilMs { get; set; }

    /// <summary>The follower's latest reading of its wall clock; null before the first response.</summary>
    internal WallClockSample? WallClock { get; set; }

    /// <summary>Makes the leader resend everything after <see cref="MatchIndex"/>.</summary>
    internal void Rewind()
    {
        CatchUpIndex = Math.Max(CatchUpIndex, NextIndex - 1);
        NextIndex = MatchIndex + 1;
    }
}
