namespace KvStore.Raft;

/// <summary>
/// Determines which cluster this node belongs to and which stores are voters (Rule 11), and appends the configuration
/// entries that the leader creates on its own initiative.
/// </summary>
internal sealed class Membership(RaftState state)
{
    // The startup settings that this leader has appended; null if there are none, or once they are committed.
    private ClusterSettings? _uncommittedStartupSettings;

    // The latest format that all nodes can read. It is 0 while a node is disconnected, because that node may come back
    // with an older release.
    private int CommonFormat =>
        state.Peers.Min(peer => peer.IsConnected ? Math.Min(peer.Format, state.Options.Format) : 0);

    /// <summary>Creates a cluster. Its bootstrap configuration precedes the log and takes effect immediately.</summary>
    public void Bootstrap(IEnumerable<Voter> peers)
    {
        state.ClusterId = CreateId();
        state.BootstrapIndex = state.LastIndex;
        state.IsHardStateDirty = true;
        var config = new ClusterConfig(
            state.ClusterId,
            state.Options.Settings,
            [new Voter(state.Options.NodeId, state.StoreId), .. peers],
            Math.Max(CommonFormat, state.Format));
        state.Log.ResetConfig(state.BootstrapIndex, config);
        state.Emit(new RaftEvent.ClusterBootstrapped(state.BootstrapIndex));
    }

    /// <summary>
    /// Gives this node's store a new ID, because the leader has found it to be a stale copy. Under the new ID the node
    /// is a learner: its earlier acknowledgements and its vote do not count until it is promoted.
    /// </summary>
    public void OnStaleStore()
    {
        state.NewStoreId = BugInjection.IsActive(InjectedBug.StaleStoreKeepsId) ? null : CreateId();
        state.Follower!.RequestProbe();
        state.Emit(new RaftEvent.StaleStoreDetected());
    }

    /// <summary>Ends a rebuild once the store's promotion is committed, persisted and visible (Rule 20).</summary>
    public void MaybeCompleteRebuild()
    {
        if (state.StoreState != StoreState.Rebuilding)
        {
            return;
        }

        var index = Math.Min(state.ApplicableIndex, state.PersistedIndex);
        if (state.Log.ConfigAt(index)?.GetStoreId(state.Options.NodeId) == state.StoreId)
        {
            state.StoreState = StoreState.Normal;
            state.Emit(new RaftEvent.RebuildCompleted(index));
        }
    }

    /// <summary>
    /// Checks a message's cluster ID. A probe or a bootstrap vote request from another cluster makes this node join
    /// that cluster if its log is empty. Otherwise this node rejects it with an explanation for the operator.
    /// </summary>
    /// <returns>Whether the message should be processed.</returns>
    public bool Admit(Peer peer, Message message)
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

        if (message is PreVote or PreVoteResponse)
        {
            return true; // A node without a cluster uses pre-votes to find out whether its peers have one.
        }

        var canTriggerJoin = message is Probe or RequestVote { BootstrapConfig: not null }
            || BugInjection.IsActive(InjectedBug.WipedStoreVotes);
        if (message.ClusterId.Length == 0 || !canTriggerJoin)
        {
            return false;
        }

        // With an empty log there is nothing to lose. A lower term is a delayed message from an earlier bootstrap.
        if (state.LastIndex == 0 && (state.ClusterId.Length == 0 || message.Term >= state.Term))
        {
            Join(message);
            return true;
        }

        RefuseToJoin(peer, message.ClusterId);
        return false;
    }

    /// <summary>
    /// Appends a new leader's first entry, a copy of the latest configuration. The preferred leader includes its
    /// startup settings if they have changed since it last led.
    /// </summary>
    public void AppendInitialConfig()
    {
        var config = state.Log.ConfigAt(state.LastIndex)!;
        var previous = state.StartupSettings;
        var current = state.Options.Settings;
        var isPreferredLeader = config.Settings.PreferredLeader == state.Options.NodeId;
        _uncommittedStartupSettings = isPreferredLeader && previous != current ? current : null;
        if (_uncommittedStartupSettings is not null)
        {
            state.Emit(new RaftEvent.StartupSettingsChanged(current.WriteQuorum));

            // The first time that a node leads, its startup settings are only recorded for later comparison.
            if (previous is not null)
            {
                config = config with { Settings = current };
            }
        }

        AppendConfig(config);
    }

    /// <summary>Applies any configuration entries that the leader has just committed.</summary>
    public void OnCommitted(Progress[] followers)
    {
        if (_uncommittedStartupSettings is not null)
        {
            state.StartupSettings = _uncommittedStartupSettings;
            state.IsHardStateDirty = true;
            _uncommittedStartupSettings = null;
        }

        // Committing a configuration entry marks the hard state dirty, so most commits skip the update.
        if (state.IsHardStateDirty)
        {
            UpdateVoters(followers);
        }
    }

    /// <summary>Marks as voters the followers whose stores the latest committed configuration lists.</summary>
    public void UpdateVoters(Progress[] followers)
    {
        var index = BugInjection.IsActive(InjectedBug.PromotionCountsBeforeCommit)
            ? state.LastIndex
            : state.CommitIndex;
        var config = state.Log.ConfigAt(index);
        foreach (var follower in followers)
        {
            var isListed = follower.StoreId.Length > 0 && config?.GetStoreId(follower.Peer.Id) == follower.StoreId;
            follower.IsVoter = (isListed && !follower.IsStaleStore)
                || BugInjection.IsActive(InjectedBug.WipedStoreVotes)
                || BugInjection.IsActive(InjectedBug.CaughtUpLearnerCounts);
        }
    }

    /// <summary>
    /// Promotes one learner that has caught up, and so holds every entry that its previous store helped to commit.
    /// Promotion waits until an entry of the current term is committed and no configuration change is pending.
    /// </summary>
    /// <param name="termStartIndex">The index of the current term's first entry.</param>
    public void PromoteLearner(Progress[] followers, long termStartIndex)
    {
        var hasPendingConfig = state.Log.ConfigsBetween(state.CommitIndex + 1, state.LastIndex) is not null;
        if (state.CommitIndex < termStartIndex || hasPendingConfig)
        {
            return;
        }

        var config = state.Log.ConfigAt(state.LastIndex)!;
        var learner = Array.Find(followers, follower => follower is { IsProbed: true, IsDamaged: false }
            && follower.MatchIndex >= follower.CatchUpIndex
            && config.GetStoreId(follower.Peer.Id) != follower.StoreId);
        if (learner is null)
        {
            return;
        }

        var voters = config.Voters.Select(
            voter => voter.NodeId == learner.Peer.Id ? new Voter(voter.NodeId, learner.StoreId) : voter);
        var index = AppendConfig(config with { Voters = [.. voters] });
        state.Emit(new RaftEvent.LearnerPromoted(learner.Peer.Id, index));
        UpdateVoters(followers);
    }

    /// <summary>Raises the cluster's format once all nodes are connected and can read a newer one (Rule 16).</summary>
    public void UpgradeFormat()
    {
        if (CommonFormat > state.Format)
        {
            AppendConfig(state.Log.ConfigAt(state.LastIndex)! with { Format = CommonFormat });
            state.Emit(new RaftEvent.FormatUpgraded(state.Format));
        }
    }

    private void Join(Message message)
    {
        state.ClusterId = message.ClusterId;
        state.BootstrapIndex = 0;
        state.IsHardStateDirty = true;
        state.Log.ResetConfig(0, (message as Probe)?.Config ?? (message as RequestVote)?.BootstrapConfig);
    }

    private void RefuseToJoin(Peer peer, string peerClusterId)
    {
        var situation = state.ClusterId.Length > 0
            ? $"belongs to cluster {state.ClusterId}"
            : "holds a restored snapshot, which can only bootstrap a new cluster";
        var reason = $"{state.Options.NodeId} {situation}, but {peer.Id} belongs to cluster {peerClusterId}. "
            + $"To add {state.Options.NodeId} to that cluster, start it with an empty DATA_DIR.";
        if (!state.HasActiveLeader)
        {
            state.ExclusionReason = reason;
        }

        state.SendAfterSync(peer, new Rejected(reason));
    }

    private long AppendConfig(ClusterConfig config)
    {
        var index = state.AppendAsLeader(1, RaftLog.ConfigBytes, config);
        state.AddLogChange(new LogChange.AppendConfig(index, state.Term));
        return index;
    }

    // Draws from the injected generator instead of calling Guid.NewGuid, so that simulations are deterministic.
    private string CreateId() => Guid.Parse(state.Random.GetHexString(32)).ToString();
}
