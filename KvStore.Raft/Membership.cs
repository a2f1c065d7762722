namespace KvStore.Raft;

/// <summary>
/// Which cluster this node belongs to, and whose disks count there (Rule 11): what CONFIGs say, and who logs them.
/// </summary>
internal sealed class Membership(RaftState state)
{
    // W and the lag that this leader was started with, until the CONFIG that has them is committed.
    private ClusterSettings? _startSettings;

    // The newest that all nodes can read; 0 while one is away, which may come back older.
    private int CommonFormat =>
        state.Peers.Min(peer => peer.IsConnected ? Math.Min(peer.Format, state.Options.Format) : 0);

    /// <summary>The founding CONFIG stands before everything else, and holds at once.</summary>
    public void Bootstrap(IEnumerable<Voter> others)
    {
        state.ClusterId = NewId();
        state.BootstrapIndex = state.LastIndex;
        state.IsHardStateDirty = true;
        state.Log.ResetConfig(state.BootstrapIndex, new ClusterConfig(
            state.ClusterId, state.Options.Settings, [new Voter(state.Options.NodeId, state.StoreId), .. others],
            Math.Max(CommonFormat, state.Format)));
        state.Note(
            RaftEvent.Founded,
            $"This node founds the cluster, with a store that ends at version {state.BootstrapIndex}");
    }

    /// <summary>
    /// This node's disk is an old copy of its own: what it has said to have counts for nothing any more, and neither
    /// does its vote, until a CONFIG names it.
    /// </summary>
    public void RenewDisk()
    {
        state.NextStoreId = NewId();
        state.Follower!.ForgetProbe();
        state.Note(
            RaftEvent.DiskRenewed,
            "This node's disk is an old copy of its own: it counts as a new one now, and gets what it lacks");
    }

    /// <summary>Whether a message is of this node's cluster; else the sender is told why not.</summary>
    public bool Admits(Peer peer, Message message)
    {
        if (message.ClusterId == state.ClusterId)
        {
            return true;
        }

        if (message is Rejected rejected)
        {
            peer.RejectionReason = rejected.Reason;
            return false;
        }

        if (message.ClusterId.Length == 0 || message is PreVote or PreVoteResponse)
        {
            // Whoever belongs to no cluster asks who does, and is told so.
            return message is PreVote or PreVoteResponse;
        }

        var isInvited = message is Probe or RequestVote { BootstrapConfig: not null }
            || BugInjection.IsActive(InjectedBug.WipedStoreVotes);
        if (state.LastIndex == 0 && isInvited && (state.ClusterId.Length == 0 || message.Term >= state.Term))
        {
            // Nothing is lost here. A lower term is that of an earlier founding, whose messages are late.
            state.ClusterId = message.ClusterId;
            state.BootstrapIndex = 0;
            state.IsHardStateDirty = true;
            state.Log.ResetConfig(0, (message as Probe)?.Config ?? (message as RequestVote)?.BootstrapConfig);
            return true;
        }

        if (isInvited)
        {
            var own = state.ClusterId.Length > 0 ? $"belongs to cluster {state.ClusterId}"
                : "holds a restored snapshot, which founds a cluster of its own";
            var reason = $"{state.Options.NodeId} {own}, and {peer.Id} belongs to cluster {message.ClusterId}; "
                + "to join that one, start it with an empty DATA_DIR.";
            state.ExclusionReason = state.HasActiveLeader ? state.ExclusionReason : reason;
            state.Respond(peer, new Rejected(reason));
        }

        return false;
    }

    /// <summary>
    /// A leader's first entry is a CONFIG, with its variables if they are not what they were when it was started last.
    /// </summary>
    public void BeginLeading()
    {
        var config = state.Log.ConfigAt(state.LastIndex)!;
        var before = state.StartSettings;
        var now = state.Options.Settings;
        _startSettings = config.Settings.PreferredLeader == now.PreferredLeader && before != now ? now : null;
        if (_startSettings is not null)
        {
            state.Note(
                RaftEvent.StartSettings,
                $"WRITE_QUORUM and the lag in the environment hold from now on: the write quorum is {now.WriteQuorum}");
            config = before is null ? config : config with { Settings = now };
        }

        Configure(config);
    }

    /// <summary>This leader has committed something: perhaps a CONFIG is among it.</summary>
    public void Committed(Progress[] followers)
    {
        if (_startSettings is not null)
        {
            state.StartSettings = _startSettings;
            state.IsHardStateDirty = true;
            _startSettings = null;
        }

        if (state.IsHardStateDirty)
        {
            UpdateVoters(followers);
        }
    }

    /// <summary>The newest *committed* CONFIG says whose disks count.</summary>
    public void UpdateVoters(Progress[] followers)
    {
        var config = state.Log.ConfigAt(
            BugInjection.IsActive(InjectedBug.PromotionCountsBeforeCommit) ? state.LastIndex : state.CommitIndex);
        foreach (var follower in followers)
        {
            var isNamed = follower.StoreId.Length > 0 && config?.GetStoreId(follower.Peer.Id) == follower.StoreId;
            follower.IsVoter = (isNamed && !follower.IsStaleStore)
                || BugInjection.IsActive(InjectedBug.WipedStoreVotes)
                || BugInjection.IsActive(InjectedBug.CaughtUpLearnerCounts);
        }
    }

    /// <summary>
    /// A learner that has what was there when it came becomes a voter, one at a time, and none before an entry of this
    /// term is committed. What the disk before it had helped to commit is among that.
    /// </summary>
    /// <param name="firstIndex">Where this term begins.</param>
    public void PromoteLearner(Progress[] followers, long firstIndex)
    {
        var config = state.Log.ConfigAt(state.LastIndex)!;
        if (state.CommitIndex >= firstIndex && state.Log.ConfigsBetween(state.CommitIndex + 1, state.LastIndex) is null
            && Array.Find(followers, follower => follower.IsProbed && follower.MatchIndex >= follower.CatchUpIndex
                && config.GetStoreId(follower.Peer.Id) != follower.StoreId) is { } learner)
        {
            var voters = config.Voters.Select(voter =>
                voter.NodeId == learner.Peer.Id ? new Voter(voter.NodeId, learner.StoreId) : voter);
            var index = Configure(config with { Voters = [.. voters] });
            state.Note(
                RaftEvent.VoterNamed,
                $"{learner.Peer.Id} has a new disk, which votes once version {index} is committed");
            UpdateVoters(followers);
        }
    }

    /// <summary>Rule 16: once every node is there and can read a newer format, the log may hold that.</summary>
    public void UpgradeFormat()
    {
        if (CommonFormat > state.Format)
        {
            Configure(state.Log.ConfigAt(state.LastIndex)! with { Format = CommonFormat });
            state.Note(
                RaftEvent.FormatRaised,
                $"All nodes can read format {state.Format}, which is written from now on: older ones stay out");
        }
    }

    private long Configure(ClusterConfig config)
    {
        var index = state.Append(1, RaftLog.ConfigBytes, config);
        state.Change(new LogChange.AppendConfig(index, state.Term));
        return index;
    }

    private string NewId() => Guid.Parse(state.Random.GetHexString(32)).ToString();
}
