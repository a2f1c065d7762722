namespace KvStore.Raft;

/// <summary>
/// Determines which cluster this node belongs to and which stores are voters (Rule 11), keeps non-members from
/// interfering (Rule 22), and appends the configuration entries for a new term and a new format.
/// </summary>
internal sealed class Membership(RaftState state)
{
    private static readonly TimeSpan NoticeInterval = TimeSpan.FromSeconds(1);

    // The startup settings that this leader has appended; null if there are none, or once they are committed.
    private ClusterSettings? _uncommittedStartupSettings;

    // The latest format that all nodes can read. A node that is disconnected may come back with an older release.
    private int CommonFormat => state.Peers
        .Select(peer => peer.IsConnected ? peer.Format : FormatVersions.OldestPeer)
        .Append(state.Options.Format)
        .Min();

    /// <summary>Creates a cluster. Its bootstrap configuration precedes the log and takes effect immediately.</summary>
    /// <param name="getStoreId">Returns the store with which a peer has responded.</param>
    public void Bootstrap(Func<Peer, string> getStoreId)
    {
        Invariant.Check(
            state is { BelongsToCluster: false, HasLearnedOfCommit: false, StoreState: StoreState.Normal },
            $"Durability: a bootstrap would replace cluster '{state.ClusterId}' at index {state.LastIndex}.");
        var options = state.Options;
        var format = Math.Max(CommonFormat, state.Format);
        var members = state.Peers
            .Select(peer => new Member(peer.Id, getStoreId(peer), peer.Url) { Zone = peer.Zone })
            .Prepend(new Member(options.NodeId, state.StoreId, options.Url) { Zone = options.Zone });
        var settings = options.Settings with { PreferredLeader = options.PreferredLeader ?? options.NodeId };
        state.ClusterId = CreateId();
        state.BootstrapIndex = state.LastIndex;
        state.IsHardStateDirty = true;
        var config = new ClusterConfig(state.ClusterId, settings, [.. members], format);
        state.Log.ResetConfig(state.BootstrapIndex, config.WithFittedSettings());
        state.Roster.Update();
        state.Output.Emit(new RaftEvent.ClusterBootstrapped(state.BootstrapIndex));
    }

    /// <summary>
    /// Gives this node's store a new ID, because the leader no longer trusts the old one. Under the new ID the node is
    /// a learner: its earlier acknowledgements and its vote do not count until it is promoted.
    /// </summary>
    public void RenewStoreId(RaftEvent reason)
    {
        state.Output.NewStoreId = CreateId();
        state.Follower!.RequestProbe();
        state.Follower.RequestResponse();
        state.Output.Emit(reason);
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
            state.Output.Emit(new RaftEvent.RebuildCompleted(index));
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
            return peer.IsMember || IsRelevantFromNonMember(peer, message);
        }

        // This node may have the ID of an attempt to bootstrap that its sender has since replaced.
        if (message is NotMember && !state.BelongsToCluster)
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

        var canTriggerJoin = message is Probe or RequestVote { BootstrapConfig: not null };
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
    /// Returns whether a node that no local configuration lists has been removed. Otherwise it may have been added by
    /// entries that this node lacks, but then its log would be more up-to-date than the committed one.
    /// </summary>
    public bool IsFormerMember(Peer peer, LogPosition lastPosition) =>
        state.Roster.IsUnlisted(peer) && lastPosition.IsOlderThan(state.CommitPosition);

    /// <summary>Tells the connected nodes that are not members so, at intervals.</summary>
    public void NotifyNonMembers()
    {
        if (state.Roster.All.Count == state.Peers.Count || !state.BelongsToCluster)
        {
            return;
        }

        foreach (var peer in state.Roster.All)
        {
            if (peer.IsConnected
                && state.Now >= peer.NextNoticeAt
                && state.Roster.IsUnlisted(peer))
            {
                peer.NextNoticeAt = state.Now + NoticeInterval;
                state.Output.Send(peer, new NotMember(state.CommitPosition));
            }
        }
    }

    /// <summary>
    /// Appends a new leader's first entry, a copy of the latest configuration. The preferred leader includes its
    /// startup settings if they have changed since it last led.
    /// </summary>
    public void AppendInitialConfig()
    {
        var format = Math.Max(state.Format, FormatVersions.OldestPeer);
        var config = state.Log.ConfigAt(state.LastIndex)! with { Format = format };
        var previous = state.StartupSettings;
        var current = state.Options.Settings;
        var isPreferredLeader = config.Settings.PreferredLeader == state.Options.NodeId;
        var isRecorded = previous == current && (current.IsWriteQuorumDefault || state.IsStartupWriteQuorumChosen);
        _uncommittedStartupSettings = isPreferredLeader && !isRecorded ? current : null;
        if (isPreferredLeader && previous != current)
        {
            // The first time that a node leads, its startup settings are only recorded for later comparison.
            if (previous is not null)
            {
                config = config with { Settings = ApplyStartupSettings(config.Settings, previous, current) };
                config = config.WithFittedSettings();
            }

            state.Output.Emit(new RaftEvent.StartupSettingsChanged(config.Settings.WriteQuorum));
        }

        state.AppendConfig(config);
    }

    /// <summary>Records the leader's startup settings once its first entry is committed.</summary>
    public void OnCommitted()
    {
        if (_uncommittedStartupSettings is not null)
        {
            state.StartupSettings = _uncommittedStartupSettings;
            state.IsStartupWriteQuorumChosen = !_uncommittedStartupSettings.IsWriteQuorumDefault;
            state.IsHardStateDirty = true;
            _uncommittedStartupSettings = null;
        }
    }

    /// <summary>Marks the followers whose stores the latest committed configuration lists.</summary>
    /// <remarks>
    /// A follower can know of a commit that a new leader has missed. Its vote has then counted, so its acknowledgements
    /// must count too, or the nodes that have elected the leader could be too few to commit.
    /// </remarks>
    public void UpdateVoters(Progress[] followers)
    {
        foreach (var follower in followers)
        {
            var config = state.Log.ConfigAt(Math.Max(state.CommitIndex, follower.ProbedCommitIndex));
            var isListed = follower.StoreId.Length > 0 && config?.GetStoreId(follower.Peer.Id) == follower.StoreId;
            follower.IsStoreListed = isListed && !follower.IsStaleStore;
        }
    }

    /// <summary>Raises the cluster's format once all nodes are connected and can read a newer one (Rule 16).</summary>
    public void UpgradeFormat()
    {
        if (CommonFormat > state.Format && !state.Leader!.Transfer.IsTargetCampaigning)
        {
            state.AppendConfig(state.Log.ConfigAt(state.LastIndex)! with { Format = CommonFormat });
            state.Output.Emit(new RaftEvent.FormatUpgraded(state.Format));
        }
    }

    // Starting without a write quorum restores the default only if the previous start chose one. Otherwise W has been
    // set at run time, or the store is from an earlier release, and an upgrade must not change it.
    private ClusterSettings ApplyStartupSettings(
        ClusterSettings settings, ClusterSettings previous, ClusterSettings current)
    {
        if (!current.IsWriteQuorumDefault || state.IsStartupWriteQuorumChosen)
        {
            return current;
        }

        return previous.MinDelayMs == current.MinDelayMs && previous.MaxDelayMs == current.MaxDelayMs
            ? settings
            : settings with { MinDelayMs = current.MinDelayMs, MaxDelayMs = current.MaxDelayMs };
    }

    private void Join(Message message)
    {
        state.ClusterId = message.ClusterId;
        state.BootstrapIndex = 0;
        state.IsHardStateDirty = true;
        state.Log.ResetConfig(0, (message as Probe)?.Config ?? (message as RequestVote)?.BootstrapConfig);
        state.Roster.Update();
    }

    // The sender may be a leader or a candidate that this node has not heard of yet, so its requests are served. Its
    // responses count for nothing, and their terms must not depose the leader.
    private bool IsRelevantFromNonMember(Peer peer, Message message) => message switch
    {
        RequestVote request => !IsFormerMember(peer, request.LastPosition),
        Rejected => state.Follower?.Leader == peer,
        _ => message is not (PreVoteResponse or VoteResponse or AppendResponse),
    };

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

        state.Output.SendAfterSync(peer, new Rejected(reason));
    }

    // Draws from the injected generator instead of calling Guid.NewGuid, so that simulations are deterministic.
    private string CreateId() => Guid.Parse(state.Random.GetHexString(32)).ToString();
}
