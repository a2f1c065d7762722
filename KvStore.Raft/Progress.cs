namespace KvStore.Raft;

/// <summary>What a leader knows of a follower.</summary>
public sealed class Progress(Peer peer)
{
    /// <summary>The follower.</summary>
    public Peer Peer => peer;

    /// <summary>Whether it has said up to where its log is the leader's.</summary>
    public bool IsProbed { get; internal set; }

    /// <summary>Whether its disk counts towards commits (Rule 11).</summary>
    public bool IsVoter { get; internal set; }

    /// <summary>By hand: it gets no entries.</summary>
    public bool IsPaused { get; internal set; }

    /// <summary>Up to here its log is the leader's, on disk. Never falls while the disk is the same.</summary>
    public long MatchIndex { get; internal set; }

    /// <summary>What it missed: entries up to here come without a lag.</summary>
    public long CatchUpIndex { get; internal set; }

    /// <summary>What its readers see.</summary>
    public VisibleEntries Visible { get; } = new();

    /// <summary>The disk that <see cref="MatchIndex"/> is of.</summary>
    internal string StoreId { get; set; } = "";

    /// <summary>Whether that disk lacks what it had: <see cref="MatchIndex"/> is not true any more.</summary>
    internal bool IsStaleStore { get; set; }

    /// <summary>What it is sent next; above <see cref="MatchIndex"/>.</summary>
    internal long NextIndex { get; set; }

    /// <summary>When it was sent entries last.</summary>
    internal TimeSpan SentAt { get; set; }

    /// <summary>The newest probe, and when it left; an answer to an earlier one is out of date.</summary>
    internal (long Number, TimeSpan At) ProbeSent { get; set; }

    /// <summary>What it has said last.</summary>
    internal AppendResponse? LastResponse { get; set; }

    /// <summary>How its wall clock differed from elapsed time, in milliseconds; null before it has said so.</summary>
    internal long? WallOffsetMs { get; set; }

    /// <summary>Since when it has kept up with the log; null while it does not.</summary>
    internal TimeSpan? KeepsUpSince { get; set; }

    /// <summary>Sends again what is not on its disk.</summary>
    internal void GoBack()
    {
        CatchUpIndex = Math.Max(CatchUpIndex, NextIndex - 1);
        NextIndex = MatchIndex + 1;
    }
}
