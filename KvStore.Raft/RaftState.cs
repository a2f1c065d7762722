using System.Collections.ObjectModel;

namespace KvStore.Raft;

/// <summary>What a node is in its term.</summary>
public enum Role
{
    /// <summary>It follows a leader, or looks for one.</summary>
    Follower,

    /// <summary>It asks for votes.</summary>
    Candidate,

    /// <summary>It leads.</summary>
    Leader,
}

/// <summary>
/// What a node knows in every role, as in figure 2 of the Raft paper: its term and vote, its log, the other nodes and
/// the time; and what this step has decided. The roles share it, and <see cref="RaftNode"/> hands them what comes in.
/// Others read it between steps.
/// </summary>
public abstract class RaftState(RaftOptions options, string storeId, HardState saved, LogBounds bounds, Random random)
{
    /// <summary>Who has been silent for so long does not answer.</summary>
    internal static readonly TimeSpan ResponseTimeout = TimeSpan.FromSeconds(4);

    /// <summary>So long a leader may be silent: longer than an fsync may take it.</summary>
    internal static readonly TimeSpan ElectionTimeout = TimeSpan.FromSeconds(6);

    private readonly int _restoredFormat = saved.Format; // Of a snapshot, which has no CONFIG.

    // What this step has decided so far.
    private readonly List<(RaftEvent What, string Text)> _events = [];
    private readonly List<LogChange> _changes = [];
    private readonly List<ProgressUpdate> _progress = [];
    private readonly List<(string To, Message Message)> _messages = [];
    private readonly List<(string To, Message Message)> _responses = [];

    /// <summary>The newest term that this node has seen.</summary>
    public long Term { get; internal set; } = saved.Term;

    /// <summary>What the node is in it.</summary>
    public Role Role => Leader is not null ? Role.Leader : IsCandidate ? Role.Candidate : Role.Follower;

    /// <summary>Who leads the term, as far as this node knows; it may be silent.</summary>
    public string? LeaderId => Leader is not null ? Options.NodeId : Follower?.Leader.Id;

    /// <summary>The leader, if it is heard now; null while nobody can tell.</summary>
    public string? ActiveLeaderId => Follower is { Leader: var leader } && !IsActive(leader) ? null : LeaderId;

    /// <summary>Whether this node hears a leader whom a majority follows, or is one (Rule 4).</summary>
    public bool HasActiveLeader => Leader?.HasMajority ?? (Now - LeaderHeardAt < ElectionTimeout);

    /// <summary>Whether this node leads, and enough followers answer for an entry to be committed.</summary>
    public bool CanCommit => Leader?.CanCommit ?? false;

    /// <summary>
    /// Whether this node leads, but for a while too few have answered for it to know that no other node does.
    /// </summary>
    public bool IsIsolated => Leader?.IsAlone ?? false;

    /// <summary>Whether new proposals must wait, since leadership is being transferred.</summary>
    public bool IsTransferringLeadership => Leader?.Transfer.IsUnderWay ?? false;

    /// <summary>Why this node cannot take part, as a sentence that says what to do; null when it can.</summary>
    public string? ExclusionReason { get; internal set; }

    /// <summary>The cluster; empty while the node has heard of none.</summary>
    public string ClusterId { get; internal set; } = saved.ClusterId;

    /// <summary>Whether the log holds more than a founding CONFIG (Rule 11).</summary>
    public bool BelongsToCluster => ClusterId.Length > 0 && LastIndex > BootstrapIndex;

    /// <summary>Rule 11: whether this node's own disk votes and stands.</summary>
    public bool IsVoter => Log.ConfigAt(CommitIndex)?.GetStoreId(Options.NodeId) == StoreId
        || BugInjection.IsActive(InjectedBug.WipedStoreVotes)
        || (BugInjection.IsActive(InjectedBug.CaughtUpLearnerCounts) && Follower?.IsCaughtUp == true);

    /// <summary>The settings that hold here; null before the cluster is founded.</summary>
    public ClusterSettings? Settings => Log.ConfigAt(Leader is null ? CommitIndex : PersistedIndex)?.Settings;

    /// <summary>The newest settings in the log, committed or not; null before the cluster is founded.</summary>
    public ClusterSettings? LatestSettings => Log.ConfigAt(LastIndex)?.Settings;

    /// <summary>What log and state may hold: the newest CONFIG says so, committed or not (Rule 16).</summary>
    public int Format => Log.ConfigAt(LastIndex)?.Format ?? _restoredFormat;

    /// <summary>Where each term of the log began.</summary>
    public LogTerms Terms => Log.Terms;

    /// <summary>The oldest entry in the log; the one after the last when it is empty.</summary>
    public long FirstIndex => Log.FirstIndex;

    /// <summary>The end of the log.</summary>
    public long LastIndex => Log.LastIndex;

    /// <summary>Up to here the log is on this node's disk.</summary>
    public long PersistedIndex => Log.PersistedIndex;

    /// <summary>Up to here this node knows the log to be committed. Never falls.</summary>
    public long CommitIndex => Log.CommitIndex;

    /// <summary>About how many bytes the entries have that this node does not know to be committed.</summary>
    public long UncommittedBytes => Log.BytesBetween(CommitIndex, LastIndex);

    /// <summary>Up to here everything is committed and visible: so far the state may go.</summary>
    public long ApplicableIndex => Math.Min(CommitIndex, VisibleIndex);

    /// <summary>Up to here everything is visible.</summary>
    public long VisibleIndex => Visibility.Entries.UpTo;

    /// <summary>The other nodes.</summary>
    public ReadOnlyCollection<Peer> Peers { get; } =
        options.Nodes.Where(node => node != options.NodeId).Select(node => new Peer(node)).ToList().AsReadOnly();

    /// <summary>What the leader knows of its followers; null elsewhere.</summary>
    public IReadOnlyList<Progress>? Followers => Leader?.Followers;

    /// <summary>
    /// The cluster's time since 1970, less the elapsed time that <see cref="RaftNode.Tick"/> is told.
    /// </summary>
    public TimeSpan ClockOffset => Clock.Offset;

    /// <summary>When the newest part came of a snapshot that this node fetches; null when it fetches none.</summary>
    internal TimeSpan? PartFetchedAt { get; set; }

    internal RaftOptions Options { get; } = options;

    internal Quorums Quorums { get; } = Quorums.ForClusterSize(options.Nodes.Count);

    internal Random Random { get; } = random;

    internal RaftLog Log { get; } = new(saved, bounds);

    internal VisibilityTracker Visibility { get; } = new(bounds.LastIndex);

    /// <summary>Entries that become visible with this step.</summary>
    internal List<long> Visible { get; } = [];

    internal ClusterClock Clock { get; } = new(Math.Max(saved.ClusterTimeMs, bounds.TimeMs));

    internal FailbackBackoff FailbackBackoff { get; } = new();

    /// <summary>This node as the leader of the term; null while it is not.</summary>
    internal LeaderState? Leader { get; set; }

    /// <summary>This node as a follower of the term's leader; null while it knows none.</summary>
    internal FollowerState? Follower { get; set; }

    internal bool IsCandidate { get; set; }

    /// <summary>Who has this node's vote in the term; empty for nobody.</summary>
    internal string VotedFor { get; set; } = saved.VotedFor;

    /// <summary>
    /// When it last heard a leader whom a majority follows; null when the connection to it has closed since.
    /// </summary>
    internal TimeSpan? LeaderHeardAt { get; set; }

    /// <summary>Where the founding CONFIG stands.</summary>
    internal long BootstrapIndex { get; set; } = saved.BootstrapIndex;

    /// <summary>This node's disk, and what it is to be called from the next fsync on.</summary>
    internal string StoreId { get; private set; } = storeId;

    internal string? NextStoreId { get; set; }

    /// <inheritdoc cref="HardState" path="/param[@name='StartSettings']"/>
    internal ClusterSettings? StartSettings { get; set; } = saved.StartupSettings;

    /// <summary>Elapsed time, from any fixed instant.</summary>
    internal TimeSpan Now { get; set; }

    internal long WallMs { get; set; }

    /// <summary>
    /// Whether what comes in this step may have waited here to be read, since the whole machine stood still.
    /// </summary>
    internal bool WasProcessPaused { get; set; }

    /// <summary>Whether this node's disk is so slow that another should lead.</summary>
    internal bool IsSlow { get; set; }

    /// <summary>Whether the next <see cref="Ready"/> has a <see cref="HardState"/>.</summary>
    internal bool IsHardStateDirty { get; set; }

    internal bool IsPreferredLeader =>
        (Log.ConfigAt(CommitIndex)?.Settings.PreferredLeader ?? Options.Nodes[0]) == Options.NodeId;

    internal ClockReading ClockReading => Clock.IsSynchronized ? new(Clock.GetTimeMs(Now), true) : new(WallMs, false);

    /// <summary>Whether another node answers.</summary>
    public bool IsActive(Peer peer) => peer.IsConnected && Now - peer.LastContactAt < ResponseTimeout;

    /// <summary>
    /// Whether an entry is in the log. False when it is lost for good, and null while this node cannot know.
    /// </summary>
    public bool? ContainsEntry(LogPosition at) =>
        at.Index <= LastIndex && Terms.TermAt(at.Index) == at.Term ? true
        // Its own end of the log may be what is cut.
        : at.Index <= CommitIndex || Terms.TermAt(CommitIndex) > at.Term ? false
        : null;

    /// <summary>Whether an entry is on disk here and readers see it.</summary>
    public bool IsVisible(long index) => Visibility.Entries.Contains(index);

    /// <summary>
    /// How many followers have an entry on disk and show it. Whoever does not lead goes by what the leader has said
    /// last, and only for what is committed.
    /// </summary>
    public int CountAcknowledgements(long index) =>
        Leader?.AcknowledgedBy(index) ?? (index <= CommitIndex ? Follower?.AcknowledgedBy(index) ?? 0 : 0);

    /// <summary>Sends a message now: it says nothing that is not on disk.</summary>
    internal void Send(Peer peer, Message message) => Add(_messages, peer, message);

    /// <summary>Sends a message when this step's fsync is done.</summary>
    internal void Respond(Peer peer, Message message) => Add(_responses, peer, message);

    internal void Note(RaftEvent what, string text) => _events.Add((what, text));

    internal void Progressed(string follower, long from, long to, bool isVisible) =>
        _progress.Add(new(follower, from, to, isVisible));

    /// <summary>A change of the log on disk.</summary>
    internal void Change(LogChange change) => _changes.Add(change);

    /// <summary>Somebody has begun to lead the term.</summary>
    internal void NoteLeader(string leader)
    {
        if (leader == LatestSettings?.PreferredLeader)
        {
            FailbackBackoff.Note(leader, Now);
        }
    }

    /// <summary>Puts entries of this leader's own at the end of the log.</summary>
    /// <returns>The index of the first.</returns>
    internal long Append(int count, int bytes, ClusterConfig? config = null)
    {
        var first = LastIndex + 1;
        IsHardStateDirty |= Log.Append(
            first,
            count,
            bytes,
            Terms.LastTerm == Term ? null : [new(Term, first)],
            config is null ? null : [new(first, config)]);
        Visibility.Add(first, count, null, 0, Now);
        return first;
    }

    /// <summary>Appends what of some entries is new here.</summary>
    internal void Append(EntriesMessage message, IReadOnlyList<int>? lagMs)
    {
        var first = LastIndex + 1;
        var count = (int)(message.LastIndex - LastIndex);
        if (count > 0)
        {
            Change(new LogChange.Append(message, first));
            IsHardStateDirty |= Log.Append(first, count, message.PayloadBytes, message.Terms, message.Configs);
            Visibility.Add(first, count, lagMs, (int)(first - message.FirstIndex), Now);
        }
    }

    /// <summary>Cuts off what another node lacks that has been elected, or whose log is newer.</summary>
    /// <returns>False when that is committed: no such node can be, unless disks have been put back.</returns>
    internal bool TryTruncate(long lastIndex, string by)
    {
        if (lastIndex < CommitIndex)
        {
            ExclusionReason =
                $"{by} lacks what was committed here up to version {CommitIndex}: its disk, and others, are old copies. "
                    + $"Stop all nodes, and found a new cluster with the data of {Options.NodeId}.";
            Note(
                RaftEvent.CommittedLost,
                $"{by} lacks what was committed here up to version {CommitIndex}: disks have been put back");
            return false;
        }

        ExclusionReason = null;
        if (lastIndex < LastIndex)
        {
            Log.Truncate(lastIndex);
            Visibility.Truncate(lastIndex);
            IsHardStateDirty = true;
            Change(new LogChange.Truncate(lastIndex, by));
            Note(
                RaftEvent.Truncated,
                $"What this node had after version {lastIndex} was never committed, and {by} lacks it: "
                    + "it is saved to the folder 'cut', and cut from the log");
        }

        return true;
    }

    /// <summary>This node knows more to be committed.</summary>
    internal void Commit(long index)
    {
        if (index > CommitIndex)
        {
            // What a CONFIG names votes once that is committed, also after a restart: so it is saved that it is.
            IsHardStateDirty |= Log.ConfigsBetween(CommitIndex + 1, index) is not null;
            Log.CommitIndex = index;
        }
    }

    /// <summary>All that this step has decided.</summary>
    private protected Ready MakeReady(long? firstIndex)
    {
        var state = !IsHardStateDirty ? null : new HardState(
            Term,
            VotedFor,
            ClusterId,
            BootstrapIndex,
            CommitIndex,
            Clock.IsSynchronized ? Clock.GetTimeMs(Now) : 0,
            StartSettings,
            Format)
        {
            Terms = Terms.Starts,
            Configs = [.. Log.Configs],
        };
        return new Ready(_events, _changes, firstIndex, _progress, _messages, NextStoreId, state, Visible, _responses);
    }

    /// <summary>That is done, and on disk.</summary>
    private protected void EndStep()
    {
        Log.PersistedIndex = LastIndex;
        StoreId = NextStoreId ?? StoreId;
        NextStoreId = null;
        IsHardStateDirty = false;
        _events.Clear();
        _changes.Clear();
        _progress.Clear();
        _messages.Clear();
        _responses.Clear();
        Visible.Clear();
    }

    private void Add(List<(string To, Message Message)> messages, Peer peer, Message message)
    {
        (message.ClusterId, message.Term, message.StoreId, message.CommitIndex) =
            (ClusterId, Term, StoreId, CommitIndex);
        if (peer.Format >= Format)
        {
            messages.Add((peer.Id, message));
        }
    }
}
