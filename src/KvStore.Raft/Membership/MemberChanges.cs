namespace KvStore.Raft;

/// <summary>
/// Adds, promotes, demotes and removes members, for the leader of one term (Rules 11 and 22). The log holds the whole
/// state of a change, so the next leader continues it.
/// </summary>
/// <remarks>
/// Voters change through a joint configuration (section 6 of the Raft paper). Changing one voter at a time without it
/// is unsafe here, because a cluster of even size commits on half of its nodes: from five nodes to six, three could
/// commit under the new configuration while three others elect a leader under the old one.
/// </remarks>
internal sealed class MemberChanges(RaftState state, LeaderState leader, RebuildGrants rebuildGrants)
{
    private Request? _request; // Accepted in this step, and logged at its end.
    private (long Index, TimeSpan Deadline)? _drain;
    private bool _isDrainOver;

    private ClusterConfig Config => state.Log.ConfigAt(state.LastIndex)!;

    // Only then is the leader certain that the latest configuration is the one that every later leader builds on.
    private bool IsConfigCommitted => leader.HasCommittedInTerm && state.Log.Configs[^1].Index <= state.CommitIndex;

    /// <inheritdoc cref="RaftNode.AddMember"/>
    public MemberChangeRefusal? Add(string nodeId, string url, bool isReadReplica) =>
        Accept(new Request(nodeId, isReadReplica ? MemberRole.ReadReplica : MemberRole.Voter, url));

    /// <inheritdoc cref="RaftNode.PromoteMember"/>
    public MemberChangeRefusal? Promote(string nodeId) => Accept(new Request(nodeId, MemberRole.Voter));

    /// <inheritdoc cref="RaftNode.DemoteMember"/>
    public MemberChangeRefusal? Demote(string nodeId) => Accept(new Request(nodeId, MemberRole.ReadReplica));

    /// <inheritdoc cref="RaftNode.RemoveMember"/>
    public MemberChangeRefusal? Remove(string nodeId) => Accept(new Request(nodeId, Goal: null));

    /// <summary>Logs an accepted request, or the next step of a change that is ready for it.</summary>
    /// <param name="isCheckDue">Whether to look for work although no change is in progress.</param>
    public void Tick(bool isCheckDue)
    {
        if (_request is { } request)
        {
            _request = null;
            if (Check(request, isAccepted: true) is null) // The settings can have changed within the step.
            {
                Start(request);
            }
        }

        var mayHaveWork = isCheckDue || state.Quorum.IsJoint || state.Quorum.HasLearners;
        if (mayHaveWork && IsConfigCommitted && !leader.Transfer.IsTargetCampaigning)
        {
            _ = TryListStore() || TryLeaveJointConfig() || TryPromoteLearner() || TryRecordAddresses();
        }
    }

    private static MemberChangeRefusal Conflict(string reason) => new(RefusalKind.Conflict, reason);

    // What a member will be once its current change is complete; null if it will be gone.
    private static MemberRole? GetGoal(Member member) => member.Role switch
    {
        MemberRole.Outgoing => null,
        MemberRole.ReadReplica or MemberRole.Demoting => MemberRole.ReadReplica,
        _ => MemberRole.Voter,
    };

    private MemberChangeRefusal? Accept(Request request)
    {
        var refusal = _request is null
            ? Check(request, isAccepted: false)
            : new MemberChangeRefusal(RefusalKind.Busy, "Another membership change is starting. Try again.");
        _request ??= refusal is null ? request : null;
        return refusal;
    }

    private MemberChangeRefusal? Check(Request request, bool isAccepted)
    {
        if (leader.HasLostQuorum)
        {
            return RefuseForHealth("Too few voters respond and have their data to commit a membership change. "
                + "'kvstore status' shows which to start or repair.");
        }

        // A transfer that starts in the same step does not revoke the acceptance.
        if (!IsConfigCommitted || (leader.Transfer.IsInProgress && !isAccepted))
        {
            return new(RefusalKind.Busy, "An election or another configuration change is in progress. Try again.");
        }

        return request.Url is null ? CheckChange(request) : CheckAddition(request.NodeId, request.Url, request.Goal);
    }

    private MemberChangeRefusal? CheckAddition(string nodeId, string url, MemberRole? goal)
    {
        if (Config.Find(nodeId) is { } existing)
        {
            if (existing.Role == MemberRole.Outgoing)
            {
                return new(RefusalKind.Busy, $"{nodeId} is being removed. Add it back when that is complete.");
            }

            if (existing.Url != url)
            {
                return Conflict(
                    $"{nodeId} is already a member, at {existing.Url}. Choose another ID, or remove it first.");
            }

            var (kind, verb) = goal == MemberRole.Voter ? ("read replica", "promote") : ("voter", "demote");
            return GetGoal(existing) == goal
                ? null
                : Conflict($"{nodeId} is already a member, as a {kind}. To change that, {verb} it.");
        }

        if (Config.Members.FirstOrDefault(member => member.Url == url) is { } owner)
        {
            return Conflict($"{url} is the address of {owner.NodeId}. Choose another, or remove that member first.");
        }

        return Config.Members.Count < ClusterConfig.MaxMembers
            ? null
            : Conflict($"A cluster has at most {ClusterConfig.MaxMembers} members. Remove one first.");
    }

    private MemberChangeRefusal? CheckChange(Request request)
    {
        if (Config.Find(request.NodeId) is not { } member)
        {
            var ids = string.Join(", ", Config.Members.Select(other => other.NodeId));
            return new(RefusalKind.UnknownMember, $"'{request.NodeId}' is not a member. The members are {ids}.");
        }

        var keepsVoters = !member.Role.IsVoting && request.Goal != MemberRole.Voter;
        if (keepsVoters || GetGoal(member) == request.Goal)
        {
            return null;
        }

        if (state.Quorum.IsJoint)
        {
            return new(RefusalKind.Busy, "Another membership change is in progress. Try again when it is complete.");
        }

        return request.Goal == MemberRole.Voter ? CheckPromotion(member.NodeId) : CheckLossOfVoter(member);
    }

    // A voter that is behind would hold up every write that needs it.
    private MemberChangeRefusal? CheckPromotion(string nodeId)
    {
        if (!IsReadyToVote(leader.FindFollower(nodeId)!))
        {
            return new(RefusalKind.Busy, $"{nodeId} can vote only once it is running, healthy and has caught up.");
        }

        return HasHealthyMajorityWithOneMore()
            ? null
            : RefuseForHealth($"With {nodeId}, too few voters would be healthy to elect a leader. Start or remove the "
                + "nodes that are down first.");
    }

    private MemberChangeRefusal? CheckLossOfVoter(Member member)
    {
        var nodeId = member.NodeId;
        var remaining = Config.Members.Where(other => other.Role == MemberRole.Voter && other != member).ToList();
        if (remaining.Count == 0)
        {
            return Conflict($"{nodeId} is the only voter. Add another node first.");
        }

        // A write quorum cannot be set to 0, so the step down to a single node lowers even a chosen one.
        var writeQuorum = Config.Settings.IsWriteQuorumDefault ? Quorums.GetDefaultWriteQuorum(remaining.Count)
            : remaining.Count == 1 ? Config.Settings.WriteQuorum - 1
            : Config.Settings.WriteQuorum;
        if (remaining.Count - 1 < writeQuorum)
        {
            return Conflict($"Without {nodeId} the cluster would have fewer followers ({remaining.Count - 1}) than its "
                + $"write quorum ({writeQuorum}). Lower the write quorum, or add a node first.");
        }

        return CheckHealth(member, remaining, writeQuorum);
    }

    private MemberChangeRefusal? CheckHealth(Member removed, List<Member> remaining, int writeQuorum)
    {
        var unhealthy = remaining.FindAll(member => !IsHealthy(member));
        var healthyCount = remaining.Count - unhealthy.Count;
        var canWriteNow = remaining.Append(removed).Count(member => IsHealthy(member) || IsUndecided(member))
            > Config.Settings.WriteQuorum;
        var needed = Math.Max(Quorums.ForClusterSize(remaining.Count).Election, canWriteNow ? writeQuorum + 1 : 0);
        if (healthyCount < needed)
        {
            return RefuseForHealth($"Without {removed.NodeId}, {healthyCount} of {remaining.Count} "
                + $"voters would be healthy, but {needed} are needed to elect a leader and confirm writes. "
                + $"Start or remove {string.Join(", ", unhealthy.Select(member => member.NodeId))} first.");
        }

        return removed.NodeId == state.Options.NodeId && !leader.HasMajority
            ? Conflict($"{removed.NodeId} is the leader, and too few voters are active to elect its successor. Remove "
                + "or start the nodes that are down first.")
            : null;
    }

    private bool IsHealthy(Member member) => member.NodeId == state.Options.NodeId
        ? !state.IsDamaged
        : leader.FindFollower(member.NodeId) is { IsPaused: false } follower && rebuildGrants.IsHealthy(follower);

    // Whether a voter may only seem unhealthy, because it has had no time to respond to a new leader.
    private bool IsUndecided(Member member) => member.Role.IsVoting
        && leader.FindFollower(member.NodeId) is { IsPaused: false, IsDamaged: false } follower
        && leader.IsInGracePeriod(follower.Peer)
        && !IsHealthy(member);

    private MemberChangeRefusal RefuseForHealth(string reason) => Config.Members.Any(IsUndecided)
        ? new(RefusalKind.Busy, "The leader is new, and does not know yet which voters are healthy. Try again.")
        : Conflict(reason);

    private void Start(Request request)
    {
        if (Config.Find(request.NodeId) is not { } member)
        {
            var role = request.Goal == MemberRole.Voter ? MemberRole.Learner : MemberRole.ReadReplica;
            var added = new Member(request.NodeId, StoreId: "", request.Url, role, WasAdded: true);
            var index = AppendStep(Config with { Members = [.. Config.Members, added] });
            state.Output.Emit(role == MemberRole.Learner
                ? new RaftEvent.LearnerAdded(added.NodeId, request.Url!, index)
                : new RaftEvent.ReadReplicaAdded(added.NodeId, index));
        }
        else if (GetGoal(member) == request.Goal)
        {
            return; // The request is a repetition.
        }
        else if (request.Goal == MemberRole.Voter)
        {
            EnterJointConfig(member with { Role = MemberRole.Incoming });
        }
        else if (member.Role.IsVoting)
        {
            EnterJointConfig(member with { Role = request.Goal is null ? MemberRole.Outgoing : MemberRole.Demoting });
        }
        else
        {
            Complete(member, request.Goal);
        }
    }

    // Rule 11: a store that has caught up holds every entry that the node's previous store helped to commit.
    private bool TryListStore()
    {
        foreach (var follower in leader.Followers)
        {
            if (follower is { IsProbed: true, IsDamaged: false }
                && follower.MatchIndex >= follower.CatchUpIndex
                && Config.Find(follower.Peer.Id) is { } member
                && member.StoreId != follower.StoreId)
            {
                var index = AppendStep(Config.With(member with { StoreId = follower.StoreId }));
                state.Output.Emit(new RaftEvent.LearnerPromoted(member.NodeId, index));
                return true;
            }
        }

        return false;
    }

    private bool TryPromoteLearner()
    {
        if (state.Quorum.IsJoint || leader.Transfer.IsInProgress)
        {
            return false;
        }

        foreach (var follower in leader.Followers)
        {
            if (follower.Peer.Role == MemberRole.Learner && IsReadyToVote(follower) && HasHealthyMajorityWithOneMore())
            {
                EnterJointConfig(Config.Find(follower.Peer.Id)! with { Role = MemberRole.Incoming });
                return true;
            }
        }

        return false;
    }

    private bool IsReadyToVote(Progress follower) =>
        !follower.IsPaused && leader.IsKeepingUp(follower) && rebuildGrants.IsHealthy(follower);

    private bool HasHealthyMajorityWithOneMore()
    {
        var voters = Config.Members.Where(member => member.Role == MemberRole.Voter).ToList();
        return voters.Count(IsHealthy) + 1 >= Quorums.ForClusterSize(voters.Count + 1).Election;
    }

    private void EnterJointConfig(Member member)
    {
        var index = AppendStep(Config.With(member).WithFittedSettings());
        state.Output.Emit(new RaftEvent.JointConfigurationEntered(member.NodeId, member.Role, index));
    }

    // An outgoing leader transfers leadership instead, so that a leader is always in its own configuration.
    private bool TryLeaveJointConfig()
    {
        if (!state.Quorum.IsJoint || state.Quorum.OwnRole.IsLosingVote)
        {
            return false;
        }

        var member = Config.Members.First(member => member.Role.IsChanging);
        if (member.Role.IsLosingVote && !TryDrain(leader.FindFollower(member.NodeId)!))
        {
            return false;
        }

        Complete(member, GetGoal(member));
        return true;
    }

    // Writes in flight can depend on the outgoing node: they need its acknowledgement, or it was their leader and
    // learns their outcome from a heartbeat. They get a bounded time to complete.
    private bool TryDrain(Progress outgoing)
    {
        if (_isDrainOver)
        {
            _isDrainOver = false;
            return true;
        }

        var (index, deadline) = _drain ??= (state.LastIndex, state.Now + RaftState.ResponseTimeout);
        var acknowledged = leader.Followers.Count(
            follower => follower.Peer.Role.IsVoting && follower.Visible.UpTo >= index);

        // The joint configuration has lowered a default W, but earlier writes still wait for that of the old voters.
        var writeQuorum = Config.Settings.IsWriteQuorumDefault
            ? Quorums.GetDefaultWriteQuorum(Config.Members.Count(member => member.Role.IsVoting))
            : Config.Settings.WriteQuorum;
        var isDrained = acknowledged >= writeQuorum && outgoing.Visible.UpTo >= index;
        if (!isDrained && state.IsActive(outgoing.Peer) && state.Now < deadline)
        {
            return false;
        }

        // The driver completes writes after this step, and must still find the outgoing node's acknowledgements then.
        _drain = null;
        _isDrainOver = true;
        leader.Sender.SendHeartbeat(outgoing);
        return false;
    }

    private void Complete(Member member, MemberRole? goal)
    {
        Invariant.Check(
            member.Role != MemberRole.Voter,
            $"Election Safety: the voter {member.NodeId} would change without a joint configuration.");
        var config = goal is { } role ? Config.With(member with { Role = role }) : Config.Without(member.NodeId);
        var index = AppendStep(config.WithFittedSettings());
        state.Output.Emit(goal switch
        {
            null => new RaftEvent.MemberRemoved(member.NodeId, index),
            MemberRole.Voter => new RaftEvent.MemberAdded(member.NodeId, index),
            _ => new RaftEvent.ReadReplicaAdded(member.NodeId, index),
        });
    }

    // An initial member announces its own address, so the members of a relocated cluster get their new ones. A zone is
    // recorded so that it is still known when its nodes are gone.
    private bool TryRecordAddresses()
    {
        var config = Config;
        for (var i = 0; i < config.Members.Count; i++)
        {
            var member = config.Members[i];
            var (url, zone) = GetAnnouncement(member);
            url = member.WasAdded ? member.Url : url ?? member.Url;
            if (url != member.Url || zone != member.Zone)
            {
                config = config.With(member with { Url = url, Zone = zone });
            }
        }

        if (ReferenceEquals(config, Config))
        {
            return false;
        }

        AppendStep(config);
        return true;
    }

    // The quorums of two configurations overlap only if those are one step apart.
    private long AppendStep(ClusterConfig config)
    {
        var changingCount = config.Members.Count(member => member.Role.IsChanging);
        Invariant.Check(
            IsConfigCommitted && changingCount <= 1,
            $"Election Safety: entry {state.LastIndex + 1} would overlap another step of a membership change.");
        return state.AppendConfig(config);
    }

    private (string? Url, string? Zone) GetAnnouncement(Member member)
    {
        if (member.NodeId == state.Options.NodeId)
        {
            return (state.Options.Url, state.Options.Zone);
        }

        return leader.FindFollower(member.NodeId) is { IsProbed: true, Peer: var peer }
            ? (peer.Url, peer.Zone)
            : (member.Url, member.Zone);
    }

    /// <param name="Goal">What the node is to become: a voter, a read replica, or with null no member.</param>
    /// <param name="Url">The address of a node to add; null to change a member.</param>
    private sealed record Request(string NodeId, MemberRole? Goal, string? Url = null);
}
