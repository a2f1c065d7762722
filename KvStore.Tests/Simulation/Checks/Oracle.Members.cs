namespace KvStore.Tests.Simulation;

/// <content>Follows the membership, and checks the quorums and the removed nodes against it (Rule 22).</content>
internal sealed partial class Oracle
{
    // The configurations after the commit index that a leader may still commit.
    private readonly List<(LogPosition Position, ExpectedConfig Config)> _pendingConfigs = [];

    private readonly Dictionary<Machine, ConfigEntry> _lastCheckedConfigs = [];
    private readonly Dictionary<string, long> _votersUntil = []; // The entry that last removed each former voter.
    private readonly Dictionary<string, long> _membersUntil = []; // The same, including learners.
    private readonly HashSet<long> _memberCampaignTerms = [];
    private readonly HashSet<(long Term, string Candidate, string Voter)> _votes = [];
    private readonly List<(Machine Sender, Message Message, bool MayDepose)> _challenges = []; // In the current step.

    /// <summary>Occurs after a step in which a leader has appended a configuration with other members.</summary>
    public event Action<Machine, ExpectedConfig>? MembersChanging;

    /// <summary>The latest configuration that any node has committed.</summary>
    public ExpectedConfig CommittedConfig { get; private set; } =
        new([.. world.Options.Nodes.Select(name => new Member(name, StoreId: ""))]);

    /// <summary>The committed configuration, followed by those in some log that may still be committed.</summary>
    public IEnumerable<ExpectedConfig> PossibleConfigs =>
        _pendingConfigs.Select(pending => pending.Config).Prepend(CommittedConfig);

    /// <summary>The index of the last committed entry that has changed the halves; 0 if there is none.</summary>
    public long LastVoterChangeIndex { get; private set; }

    /// <summary>Records that a leader's current step includes a message from a later term.</summary>
    public void OnLaterTermReceived(Machine leader, Machine sender, Message message)
    {
        // A leader that has been replaced has to step down, whichever node tells it so.
        var isReplaced = _leaders.Keys.Max() > leader.Replica!.Raft.Term;

        // Until a leader knows that a removal is committed, that node is its peer, and may pass on a member's term.
        var isPassedOn = leader.Replica.Raft.CommitIndex < _membersUntil.GetValueOrDefault(sender.Name)
            && _memberCampaignTerms.Contains(message.Term);
        _challenges.Add((sender, message, MayDepose: isReplaced || isPassedOn || world.IsMember(sender)));
    }

    // The log on disk has only a placeholder for a configuration, so its content is taken from the nodes.
    private void TrackConfigs(Machine machine, RaftStatus raft)
    {
        if (raft.State.Log.Configs is not [.., var latest]
            || ReferenceEquals(latest, _lastCheckedConfigs.GetValueOrDefault(machine)))
        {
            return;
        }

        _lastCheckedConfigs[machine] = latest;
        foreach (var (index, appended) in raft.State.Log.Configs.Where(entry => entry.Index > CommitIndex))
        {
            var position = raft.Terms.PositionAt(index);
            if (position.Term < _committedTerms[^1] || _pendingConfigs.Exists(pending => pending.Position == position))
            {
                continue;
            }

            var config = new ExpectedConfig(appended.Members);
            CheckSettings(position, appended.Settings, config);
            var isChange = !PossibleConfigs.Last().HasSameRoles(appended.Members);
            _pendingConfigs.Add((position, config));
            if (isChange)
            {
                world.Trace($"{machine.Name} has the members {config} at {position}");
                MembersChanging?.Invoke(machine, config);
            }
        }
    }

    private void CheckSettings(LogPosition position, ClusterSettings settings, ExpectedConfig config)
    {
        var followerCount = config.Members.Count(member => config.IsVoter(member.NodeId)) - 1;
        if (settings.WriteQuorum > followerCount)
        {
            Fail($"Availability: entry {position} has the write quorum {settings.WriteQuorum} for {config}.");
        }

        if (settings.WriteQuorum < 1 && config.Halves.All(half => half.Length > 1))
        {
            Fail($"Write Quorum: entry {position} lets writes succeed without any follower of {config}.");
        }

        if (settings.IsWriteQuorumDefault && settings.WriteQuorum != config.NewHalf.Length / 2)
        {
            Fail($"Write Quorum: entry {position} has {settings.WriteQuorum} as the default for {config}.");
        }

        if (settings.PreferredLeader.Length > 0 && !config.IsVoter(settings.PreferredLeader))
        {
            Fail($"Availability: entry {position} prefers {settings.PreferredLeader}, no voter of {config}.");
        }
    }

    private void TrackVote(Machine machine, string to, Message message)
    {
        if (message is VoteResponse { IsGranted: true })
        {
            _votes.Add((message.Term, to, machine.Name));
        }
        else if (message is RequestVote && world.IsMember(machine))
        {
            _memberCampaignTerms.Add(message.Term);
        }
    }

    // This finds a quorum that is too small even if no second leader happens to be elected.
    private void CheckElectionQuorum(Machine machine, RaftStatus raft)
    {
        var termStart = raft.LastIndex;
        while (raft.Terms.TermAt(termStart - 1) == raft.Term)
        {
            termStart--;
        }

        var log = raft.State.Log;
        var config = new ExpectedConfig((log.ConfigAt(termStart) ?? log.Configs[0].Config).Members);
        if (!config.IsElectionQuorum(HasVoted) || !config.IsVoter(machine.Name))
        {
            var voters = world.Machines.Select(other => other.Name).Where(HasVoted);
            Fail($"Election Safety: {machine.Name} leads {config} with the votes of {string.Join(", ", voters)}.");
        }

        bool HasVoted(string name) => name == machine.Name || _votes.Contains((raft.Term, machine.Name, name));
    }

    // This finds a quorum that is too small even if no election happens to miss the entry.
    private void CheckCommitQuorum(LogPosition position, RaftStatus raft)
    {
        var holders = _holders.GetValueOrDefault(position) ?? [];
        var previous = CommittedConfig;
        AdvanceConfig(position);

        // A candidate that lacks the entry may be in the previous configuration.
        var isElectable = previous.IsElectionQuorum(name => !holders.Contains(name));

        // The old half is no longer needed once the leader has appended the end of the joint configuration.
        var isStillJoint = CommittedConfig.IsJoint && CommittedConfig.HasSameRoles(raft.Members);
        var halves = isStillJoint ? CommittedConfig.Halves : [CommittedConfig.NewHalf];
        if (isElectable || halves.Any(half => half.Count(holders.Contains) <= ExpectedConfig.GetTolerance(half.Length)))
        {
            Fail($"Durability: entry {position} is committed on only the disks of {string.Join(", ", holders)}. "
                + $"The members are {previous} before it, and {CommittedConfig} after it.");
        }
    }

    private void AdvanceConfig(LogPosition committed)
    {
        if (_pendingConfigs.Count == 0)
        {
            return;
        }

        var previous = CommittedConfig;
        CommittedConfig = _pendingConfigs.Find(pending => pending.Position == committed).Config ?? previous;
        _pendingConfigs.RemoveAll(
            pending => pending.Position.Index <= committed.Index || pending.Position.Term < committed.Term);
        if (previous.IsJoint != CommittedConfig.IsJoint)
        {
            LastVoterChangeIndex = committed.Index;
        }

        foreach (var member in previous.Members.Where(member => !CommittedConfig.Contains(member.NodeId)))
        {
            world.Count(previous.IsVoter(member.NodeId) ? "voter removed"
                : previous.IsReadReplica(member.NodeId) ? "read replica removed"
                : "learner removed");
            _membersUntil[member.NodeId] = committed.Index;
        }

        foreach (var name in previous.Members.Select(member => member.NodeId))
        {
            if (previous.IsVoter(name) && !CommittedConfig.IsVoter(name))
            {
                _votersUntil[name] = committed.Index;
            }

            if (previous.IsVoter(name) && CommittedConfig.IsReadReplica(name))
            {
                world.Count("voter demoted");
            }
            else if (previous.IsReadReplica(name) && CommittedConfig.IsVoter(name))
            {
                world.Count("read replica promoted");
            }
        }

        if (CommittedConfig.NewHalf.Length > previous.NewHalf.Length)
        {
            world.Count("voter added");
        }
    }

    // Whether a node has been a voter at any time since an entry was appended.
    private bool CountsTowardsWriteQuorum(string name, LogPosition position) =>
        CommittedConfig.IsVoter(name)
        || _votersUntil.GetValueOrDefault(name) > position.Index
        || PossibleConfigs.Any(config => config.IsVoter(name))
        || (!IsCommitted(position) && position.Term < _committedTerms[^1]); // Its leader had other configurations.

    private void CheckNotDeposedByRemovedNode(Machine machine)
    {
        if (_challenges is [var first, ..] && !machine.IsLeader && machine.IsReachable
            && !_challenges.Exists(challenge => challenge.MayDepose))
        {
            Fail($"Availability: the removed node {first.Sender.Name} has deposed {machine.Name}: {first.Message}");
        }

        _challenges.Clear();
    }

    private void CheckRemoved(Machine machine, RaftStatus raft, bool hasCrashed)
    {
        if (!raft.IsRemoved)
        {
            return;
        }

        if (raft.Role != Role.Follower)
        {
            Fail($"Availability: {machine.Name} knows that it is removed, but is a {raft.Role}.");
        }

        // A node stops serving in the iteration in which it learns of its removal, and a dead process serves nothing.
        if (!hasCrashed && machine is { IsReachable: true, Replica.Unavailability: null })
        {
            Fail($"Session Consistency: {machine.Name} knows that it is removed, but still serves reads.");
        }
    }
}
