namespace KvStore.Node.Replication;

/// <summary>What becomes of a read that has to wait (Rule 14).</summary>
internal enum ReadOutcome
{
    Ready,

    /// <summary>What the session has seen was lost in a failover: another term stands there.</summary>
    SessionLost,

    TimedOut,

    NotLeader,
}

/// <summary>The reads that clients wait for, and when they may be answered.</summary>
internal sealed class PendingReads(RaftNode raft, TimeSpan patience)
{
    private readonly List<Pending> _reads = [];
    private long? _round; // Of this step.
    private bool _hasEnded;

    public TimeSpan NextDeadline => _reads.Count > 0 ? _reads.Min(read => read.Deadline) : TimeSpan.MaxValue;

    /// <summary>A session waits until everything that it has seen is visible here.</summary>
    public void AddSessionRead(LogPosition after, TimeSpan now, Action<ReadOutcome> complete) => Add(
        () => raft.ContainsEntry(after) switch
        {
            true when after.Index <= raft.VisibleIndex => ReadOutcome.Ready,
            false => ReadOutcome.SessionLost,
            _ => null,
        },
        now + patience, complete);

    /// <summary>
    /// Something was read at the end of this leader's log, and waits until it is committed and S followers have said
    /// that nobody else leads.
    /// </summary>
    public void AddLinearizableRead(long index, TimeSpan now, Action<ReadOutcome> complete)
    {
        var term = raft.Term;
        var round = _round ??= raft.ReadIndex();
        Add(
            () => raft.Role != Role.Leader || raft.Term != term ? ReadOutcome.NotLeader
                : index <= raft.CommitIndex && raft.IsTermConfirmed(round) ? ReadOutcome.Ready
                : null,
            now + patience, complete);
    }

    /// <summary>Why this node cannot read the newest, or write, for a session; null when it can.</summary>
    /// <remarks>
    /// Whoever has seen a later term knows that another node leads. What this leader's log lacks of earlier ones is
    /// lost.
    /// </remarks>
    public ReadOutcome? CheckLeaderAccess(LogPosition after) =>
        raft.Role != Role.Leader || after.Term > raft.Term ? ReadOutcome.NotLeader
        : raft.ContainsEntry(after) != true ? ReadOutcome.SessionLost
        : null;

    /// <summary>Waits for what a step may bring.</summary>
    /// <param name="look">Looks after each step; null for not yet.</param>
    public void Add(Func<ReadOutcome?> look, TimeSpan deadline, Action<ReadOutcome> complete) =>
        _reads.Add(new Pending(look, deadline, complete));

    /// <summary>Nobody waits any longer: the node stops.</summary>
    public void Stop() => _hasEnded = true;

    /// <summary>Answers what a step has decided, and what waits no longer.</summary>
    public void CompleteReady(TimeSpan now)
    {
        _round = null;
        _reads.RemoveAll(read =>
        {
            var outcome = read.Look() ?? (_hasEnded || now >= read.Deadline ? ReadOutcome.TimedOut : null);
            if (outcome is { } known)
            {
                read.Complete(known);
            }

            return outcome is not null;
        });
    }

    private readonly record struct Pending(Func<ReadOutcome?> Look, TimeSpan Deadline, Action<ReadOutcome> Complete);
}
