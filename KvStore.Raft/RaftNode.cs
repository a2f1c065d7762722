namespace KvStore.Raft;

/// <summary>
/// The protocol of one node: Raft with two quorums, and a lag behind the log. Messages, proposals and times go in; what
/// to do comes out as data. It does nothing itself, and knows places in the log, never values.
/// </summary>
/// <remarks>
/// A step is: <see cref="Tick"/>; <see cref="Propose(int, int)"/> and <see cref="Step"/> for whatever has come;
/// <see cref="Ready"/>, which is carried out; <see cref="Advance"/>. Properties are read between steps. One thread does
/// all this. This class hands each message to the role that it is for. docs/replication.md has the rules that the
/// comments name.
/// </remarks>
public sealed class RaftNode : RaftState
{
    private const int NeededLogs = 4; // So much more than usual is kept for who would else need a snapshot.

    private static readonly TimeSpan TickPauseMax = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan SlowSync = TimeSpan.FromSeconds(1.5);

    private readonly Membership _membership;
    private readonly Election _election;
    private readonly SnapshotTransfer _supply;
    private long _durableIndex; // Where the state is on disk, which needs no log up to there.
    private TimeSpan _syncTime; // On average, of the newest few.
    private bool _hasTicked;

    /// <summary>Begins as a follower on what is on disk.</summary>
    /// <param name="options">What the node is told at its start.</param>
    /// <param name="storeId">Its disk: an empty one gets another id.</param>
    /// <param name="saved">The newest <see cref="Ready.HardState"/>.</param>
    /// <param name="bounds">What is in the log.</param>
    /// <param name="random">For time-outs and lags.</param>
    public RaftNode(RaftOptions options, string storeId, HardState saved, LogBounds bounds, Random random)
        : base(options, storeId, saved, bounds, random)
    {
        _membership = new Membership(this);
        _election = new Election(this, _membership);
        _supply = new SnapshotTransfer(this, _election);
        if (BugInjection.IsActive(InjectedBug.LeaderResumesTerm)
            && VotedFor == options.NodeId
            && Terms.LastTerm == Term)
        {
            Lead();
        }
    }

    /// <summary>When the next step is due at the latest.</summary>
    public TimeSpan NextTimer =>
        new[]
        {
            IsHardStateDirty ? Now : Leader?.NextTimer ?? _election.NextTimer,
            Visibility.NextTimer,
            Now + TickPauseMax
        }.Min();

    /// <summary>Tells what time it is, before anything else of a step.</summary>
    /// <param name="now">Elapsed time, from any fixed instant.</param>
    /// <param name="wallMs">
    /// The machine's wall clock, in milliseconds since 1970: only ever one voice among many.
    /// </param>
    public void Tick(TimeSpan now, long wallMs)
    {
        var pause = now - Now;
        WasProcessPaused = pause > 2 * TickPauseMax && _hasTicked;
        _hasTicked = true;
        if (WasProcessPaused)
        {
            _election.OnProcessPause(pause);
        }

        Now = now;
        WallMs = wallMs;
        Clock.ObserveWallClock(wallMs, now);
    }

    /// <summary>There is a connection to another node now, or none any more.</summary>
    /// <param name="format">The newest format that it can read; null for what it has said before.</param>
    public void SetConnected(string peerId, bool isConnected, int? format = null)
    {
        var peer = PeerOf(peerId);
        peer.IsConnected = isConnected;
        peer.Format = format ?? peer.Format;
        peer.RejectionReason = null;
        peer.SnapshotIndex = 0;
        Leader?.Probe(peer);
        _election.Connected(peer);
    }

    /// <summary>
    /// Puts entries of this leader's term at the end of the log, after <see cref="RaftState.LastIndex"/>.
    /// </summary>
    /// <param name="count">How many.</param>
    /// <param name="bytes">How many bytes they have in the log.</param>
    public void Propose(int count, int bytes)
    {
        Invariant.Check(Leader is not null, $"ONE LEADER: {Options.NodeId} takes writes and does not lead.");
        Append(count, bytes);
    }

    /// <summary>Puts new settings at the end of this leader's log, as an entry without a value.</summary>
    /// <returns>Its index. The settings hold once it is on disk, and for good once it is committed.</returns>
    public long Propose(ClusterSettings settings) =>
        Append(1, RaftLog.ConfigBytes, Log.ConfigAt(LastIndex)! with { Settings = settings });

    /// <summary>Stops or resumes sending entries to a follower. What it misses meanwhile comes without a lag.</summary>
    public void SetReplicationPaused(string follower, bool isPaused) => Leader?.Pause(follower, isPaused);

    /// <summary>
    /// Asks all followers whether this leader's term is still the newest they know (section 6.4 of Ongaro's thesis).
    /// </summary>
    /// <returns>The round, for <see cref="IsTermConfirmed"/>.</returns>
    public long ReadIndex() => Leader!.ReadIndex();

    /// <summary>
    /// Whether nobody led a later term when a round began: every election needs one of those who have answered it.
    /// </summary>
    public bool IsTermConfirmed(long round) => Leader?.IsTermConfirmed(round) ?? false;

    /// <summary>
    /// Transfers leadership to whichever follower is nearest, if this node leads: it is about to stop.
    /// </summary>
    public void TransferLeadership() => Leader?.Transfer.Leave();

    /// <summary>
    /// A person asks for the preferred leader: it need not wait longer for how often it has died (Rule 13).
    /// </summary>
    public void ResetFailbackBackoff() => FailbackBackoff.Forget();

    /// <summary>The state has come so far; a follower that needs it gets it as it is then.</summary>
    public void AppliedTo(long index) => Log.AppliedIndex = index;

    /// <summary>Takes a message.</summary>
    /// <exception cref="ArgumentException">The sender is no node of this cluster.</exception>
    public void Step(string from, Message message)
    {
        var peer = PeerOf(from);
        if (peer.Format < Format)
        {
            return; // Rule 16. It is sent nothing either.
        }

        peer.LastContactAt = Now;
        peer.StoreId = message.StoreId;
        peer.CommitIndex = message.CommitIndex;
        if (!_membership.Admits(peer, message) || !(ChangesNoTerm(message) || IsOfThisTerm(peer, message)))
        {
            return;
        }

        switch (message)
        {
            case PreVote ask: _election.Take(peer, ask); break;
            case PreVoteResponse response: _election.Take(peer, response); break;
            case RequestVote request: _election.Take(peer, request); break;
            case VoteResponse response when _election.Take(peer, response): Lead(); break;
            // Without asking, as its leader wants.
            case TimeoutNow when IsLeader(peer) && IsVoter: _election.Campaign(); break;
            case Probe probe: Follow(peer).Take(probe); break;
            case AppendEntries entries: Follow(peer).Take(entries); break;
            case AppendResponse response: Leader?.Take(peer, response); break;
            case FetchRequest fetch: _supply.Take(peer, fetch); break;
            case FetchResponse entries: _supply.Take(peer, entries); break;
            case InstallSnapshot { RequesterPosition: not null } part: _supply.TakeAsked(peer, part); break;
            case InstallSnapshot part: Follow(peer).Take(part); break;
            case SnapshotResponse response: _supply.Take(peer, response); break;
            case Rejected { IsStaleStore: true } when IsLeader(peer): _membership.RenewDisk(); break;
        }
    }

    /// <summary>Ends the step.</summary>
    /// <returns>What it has decided.</returns>
    public Ready Ready()
    {
        var isCompacted = Compact();
        if (Leader is null)
        {
            _election.Tick();
        }

        Leader?.Tick();
        _supply.Tick();
        var hasLagEnded = Visibility.Show(Visible, Now);
        Leader?.SendEntries();
        Follower?.Respond(hasLagEnded);
        return MakeReady(isCompacted ? FirstIndex : null);
    }

    /// <summary>What the last <see cref="Ready"/> says is done, and on disk.</summary>
    /// <param name="syncTime">
    /// How long the fsync took, which tells whether the disk is fit for a leader; null when there was none.
    /// </param>
    /// <param name="durableIndex">Up to here the state is on disk, so that the log is no longer needed for it.</param>
    public void Advance(TimeSpan? syncTime, long durableIndex)
    {
        _syncTime += ((syncTime ?? _syncTime) - _syncTime) / 4;
        IsSlow = _syncTime > SlowSync;
        _durableIndex = durableIndex;
        EndStep();
        Leader?.Commit(); // Rule 6: the leader's own copy counts from now on.
    }

    // What only asks or gives: whoever cannot be elected must not disturb a leader.
    private static bool ChangesNoTerm(Message message) =>
        message is PreVote or PreVoteResponse or FetchRequest or FetchResponse or SnapshotResponse
            or InstallSnapshot { RequesterPosition: not null };

    // Rule 1: a higher term is stored before its answer leaves, and a lower one is rejected.
    private bool IsOfThisTerm(Peer peer, Message message)
    {
        if (message.Term > Term)
        {
            _election.BecomeFollower(message.Term);
        }
        else if (message.Term < Term)
        {
            Respond(peer, new Rejected($"Term {Term} has begun."));
        }

        return message.Term == Term;
    }

    private bool IsLeader(Peer peer) => Follower?.Leader == peer;

    private void Lead()
    {
        Leader = new LeaderState(this, _membership, _supply);
        Leader.Begin(_election.Clocks);
    }

    // The term's leader spoke.
    private FollowerState Follow(Peer leader)
    {
        Invariant.Check(
            Leader is null && (Follower is null || IsLeader(leader)),
            $"ONE LEADER: term {Term} has {LeaderId}, and {leader.Id} leads it too.");
        if (Follower is null)
        {
            Follower = new FollowerState(this, leader, _election, _supply);
            NoteLeader(leader.Id);
            Note(RaftEvent.Following, $"{leader.Id} leads term {Term}");
        }

        return Follower;
    }

    // Rule 12.
    private bool Compact()
    {
        var bytes = Options.Limits.RetainedLogBytes;
        if (!Log.ShouldCompact(bytes))
        {
            return false;
        }

        var neededAfter = Math.Min(_supply.NeededAfter ?? long.MaxValue, Leader?.NeededAfter ?? long.MaxValue);
        // Whoever is slower begins anew (BOUNDED).
        var isBounded = Log.BytesBetween(neededAfter, LastIndex) <= NeededLogs * bytes;
        return Log.Compact(bytes, isBounded ? Math.Min(_durableIndex, neededAfter) : _durableIndex);
    }

    private Peer PeerOf(string id) =>
        Peers.FirstOrDefault(peer => peer.Id == id) ?? throw new ArgumentException($"'{id}' is not in NODES.");
}
