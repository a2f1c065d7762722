namespace KvStore.Raft;

/// <summary>
/// The nodes that this node knows, and its own standing among them, derived from the configurations in its log
/// (Rule 22). A node that lags behind can be connected to members that it has not heard of, even to the leader.
/// </summary>
internal sealed class Roster(RaftState state, LogPosition? removedAt)
{
    private readonly List<Peer> _all = [];
    private ClusterConfig? _latest;
    private ClusterConfig? _committed;
    private bool _isInitialized;

    /// <inheritdoc cref="RaftStatus.Members"/>
    public IReadOnlyList<Member> Members { get; private set; } = [];

    /// <inheritdoc cref="RaftStatus.PeerMembers"/>
    public IReadOnlyList<Member> PeerMembers { get; private set; } = [];

    /// <inheritdoc cref="RaftStatus.Peers"/>
    public ReadOnlyList<Peer> Peers { get; private set; } = new([]);

    /// <summary>The <see cref="Peers"/>, and the other nodes that are connected or were the last leader.</summary>
    public ReadOnlyList<Peer> All => new(_all);

    /// <summary>The quorums of the latest configuration, committed or not.</summary>
    public JointQuorum Quorum { get; private set; } = new([], "");

    /// <inheritdoc cref="RaftStatus.MemberStatus"/>
    public MemberStatus Status { get; private set; }

    /// <inheritdoc cref="HardState.RemovedAt"/>
    public LogPosition? RemovedAt { get; private set; } = removedAt;

    /// <summary>Whether the latest configuration has other members or roles than the committed one.</summary>
    public bool HasUncommittedChange { get; private set; }

    public Peer? Find(string id)
    {
        foreach (var peer in _all)
        {
            if (peer.Id == id)
            {
                return peer;
            }
        }

        return null;
    }

    public Peer GetOrAdd(string id)
    {
        if (Find(id) is not { } peer)
        {
            peer = new Peer(id);
            _all.Add(peer);
        }

        return peer;
    }

    /// <summary>Returns whether both the latest and the committed configuration exist and omit a node.</summary>
    public bool IsUnlisted(Peer peer) =>
        _committed is not null && _committed.Find(peer.Id) is null && _latest!.Find(peer.Id) is null;

    /// <summary>Forgets the non-members that are gone.</summary>
    public void Prune() =>
        _all.RemoveAll(peer => peer is { IsMember: false, IsConnected: false } && peer != state.Follower?.Leader);

    /// <summary>Records that this node is not a member as of a committed position, unless it was added later.</summary>
    public void OnNotMember(LogPosition position)
    {
        if (!state.BelongsToCluster)
        {
            Status = MemberStatus.Joining;
        }
        else if (!IsListedAfter(position, state.LastIndex) && RemovedAt?.IsOlderThan(position) != false)
        {
            RemovedAt = position;
            state.IsHardStateDirty = true;
            Rebuild();
        }
    }

    /// <summary>Follows a change of the log or of the commit index.</summary>
    public void Update()
    {
        var latest = state.Log.ConfigAt(state.LastIndex);
        var committed = state.Log.ConfigAt(state.CommitIndex);
        if (!_isInitialized || !ReferenceEquals(latest, _latest) || !ReferenceEquals(committed, _committed))
        {
            var wasChanging = HasUncommittedChange || Quorum.HasLearners;
            var isCommit = !ReferenceEquals(committed, _committed);
            (_latest, _committed) = (latest, committed);
            Rebuild();
            state.Leader?.OnMembersChanged(isChangeCommitted: wasChanging && isCommit);
        }
    }

    private static IEnumerable<(string, MemberRole)> GetRoles(IEnumerable<Member> members) =>
        members.Select(member => (member.NodeId, member.Role));

    private void Rebuild()
    {
        var nodeId = state.Options.NodeId;
        Members = _latest?.Members ?? [.. state.Options.Nodes.Select(id => new Member(id, StoreId: ""))];
        Quorum = new JointQuorum(Members, nodeId);
        HasUncommittedChange = _committed is not null && !GetRoles(Members).SequenceEqual(GetRoles(_committed.Members));
        UpdateStatus();

        // A member stays a peer until its removal is committed, because the entry may yet be truncated.
        var listed = Status == MemberStatus.Removed
            ? []
            : Members.UnionBy(_committed?.Members ?? [], member => member.NodeId).ToList();
        listed.RemoveAll(member => member.NodeId == nodeId);
        if (!listed.SequenceEqual(PeerMembers))
        {
            PeerMembers = listed;
        }

        Peers = new([.. listed.Select(member => GetOrAdd(member.NodeId))]);
        foreach (var peer in _all)
        {
            peer.IsMember = Peers.IndexOf(peer) >= 0;
            peer.Role = Members.FirstOrDefault(member => member.NodeId == peer.Id)?.Role ?? MemberRole.Learner;
        }

        Prune();
        _isInitialized = true;
    }

    private void UpdateStatus()
    {
        if (RemovedAt is { } position && IsListedAfter(position, state.CommitIndex))
        {
            RemovedAt = null; // This node has been added back.
            state.IsHardStateDirty = true;
        }

        var previous = Status;
        Status = GetStatus();
        if (Status == MemberStatus.Removed && previous != MemberStatus.Removed)
        {
            state.Output.Emit(new RaftEvent.RemovedFromCluster(RemovedAt!.Value.Index));
        }
    }

    private MemberStatus GetStatus()
    {
        if (RemovedAt is { } position && !IsListedAfter(position, state.LastIndex))
        {
            return MemberStatus.Removed;
        }

        if (_committed is null)
        {
            return Members.Count > 0 ? Status : MemberStatus.Joining;
        }

        // A new member replays old configurations, which can list an earlier node with the same ID.
        var self = _committed.Find(state.Options.NodeId);
        var isPromoted = self is { Role: not MemberRole.Learner, StoreId.Length: > 0 }
            && (Status == MemberStatus.Active || self.StoreId == state.StoreId);
        return isPromoted ? MemberStatus.Active : MemberStatus.Joining;
    }

    // An entry that is more up-to-date than a committed position follows it in every log (Leader Completeness).
    private bool IsListedAfter(LogPosition committed, long configIndex) =>
        state.Log.ConfigEntryAt(configIndex) is { } entry
        && entry.Config.Find(state.Options.NodeId) is not null
        && committed.IsOlderThan(state.Terms.PositionAt(entry.Index));
}
