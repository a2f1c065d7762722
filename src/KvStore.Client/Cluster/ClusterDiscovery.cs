namespace KvStore.Client;

/// <summary>
/// Follows the members and the leader of a cluster from outside, starting at its seeds. It decides which addresses to
/// poll, and the caller polls them. This class is thread-safe.
/// </summary>
/// <remarks>
/// Only the leader's member list makes an address obsolete. Any other list may be stale, so it can only add addresses
/// to the search for a leader, which also goes back to the seeds. A cluster that another has been recovered from is
/// over, and its nodes count as down for as long as this instance lives.
/// </remarks>
public sealed class ClusterDiscovery
{
    private readonly ClusterSeeds _seeds;
    private readonly Lock _gate = new();
    private readonly Dictionary<Uri, Target> _targets = [];
    private readonly HashSet<string> _formerClusterIds = [];
    private TaskCompletionSource _targetsChanged = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private NodeReport? _lastLeader; // The latest report of the leader with the highest term so far.
    private Target? _leader;
    private bool _isClusterChecked; // Whether every address has been asked since _lastLeader's cluster appeared.

    /// <summary>Starts a search at the seeds.</summary>
    public ClusterDiscovery(ClusterSeeds seeds)
    {
        _seeds = seeds;
        UpdateTargets();
    }

    /// <summary>
    /// Whether to make sure that the cluster has no successor. The old voters of a recovered cluster can answer first,
    /// so a cluster has no <see cref="LeaderAddress"/> until each seed and member has answered or failed. The seeds are
    /// also polled for as long as a member is missing, because that may be the survivor.
    /// </summary>
    public bool SeeksSuccessor { get; init; }

    /// <summary>The address of the node that claims to lead in the highest term, or null if none does.</summary>
    public Uri? LeaderAddress => Read(() => SeeksSuccessor && !_isClusterChecked ? null : _leader?.Address);

    /// <summary>The addresses that are to be polled now.</summary>
    public IReadOnlyList<Uri> Addresses => Read(() => _targets.Keys.ToList());

    /// <summary>The most recent list of members; those of <c>NODES</c> until a node reports one.</summary>
    public IReadOnlyList<MemberInfo> Members => Read(GetMembers);

    /// <summary>Returns the address at which a member answers or, if there is none, at which it is expected.</summary>
    public Uri? FindAddress(MemberInfo member) => Read(() =>
        _leader is { } leader && leader.Answer!.Id == member.Id ? leader.Address : ChooseAddress(member));

    /// <summary>Returns the ID of the node that is expected at an address; null for one of <c>JOIN</c>.</summary>
    public string? FindNodeId(Uri address) => Read(() => _targets.GetValueOrDefault(address)?.NodeId);

    /// <summary>Returns whether a failure at an address is worth a warning, because a member depends on it.</summary>
    public bool IsNeeded(Uri address) => Read(() =>
        _targets.GetValueOrDefault(address) is { NodeId: null }
        || GetMembers().Any(member => ChooseAddress(member) == address));

    /// <summary>Returns whether a node has reported that its cluster was recovered from one with this ID.</summary>
    public bool IsFormerCluster(string? clusterId) =>
        clusterId is not null && Read(() => _formerClusterIds.Contains(clusterId));

    /// <summary>Records the result of a poll. It is ignored if the address is no longer to be polled.</summary>
    /// <param name="address">The address that was polled.</param>
    /// <param name="report">Null if the poll failed.</param>
    public void Record(Uri address, NodeReport? report)
    {
        lock (_gate)
        {
            if (!_targets.TryGetValue(address, out var target))
            {
                return;
            }

            var knownClusterId = _lastLeader?.ClusterId;
            target.Answer = report;
            target.LastAnswer = report ?? target.LastAnswer;
            ForgetFormerClusters(report);

            // A leader that answers at two addresses keeps the one in use, so that its clients need not move.
            _leader = _targets.Values
                .Where(other => other is { NodeId: not null, Answer.IsLeader: true } && !IsOutdated(other.Answer))
                .MaxBy(other => (other.Answer!.Term, other == _leader));
            if (_leader?.Answer is { } leader
                && (_lastLeader is not { } last || leader.ClusterId != last.ClusterId || leader.Term >= last.Term))
            {
                _lastLeader = leader;
            }

            if (_lastLeader?.ClusterId != knownClusterId)
            {
                // A node that has failed earlier may have started together with this leader.
                _isClusterChecked = false;
                _targets.Values.ToList().ForEach(other => other.IsChecked = other.Answer is not null);
            }

            target.IsChecked = true;
            UpdateTargets();
            if (!_isClusterChecked && _targets.Values.All(other => other.IsChecked))
            {
                _isClusterChecked = true;
                UpdateTargets();
            }
        }
    }

    /// <summary>
    /// Runs one polling loop for each address, so that a silent node does not delay the news from the others.
    /// </summary>
    /// <param name="poll">Polls an address and calls <see cref="Record"/>, until its token is canceled.</param>
    /// <param name="stopping">Stops all loops.</param>
    public async Task RunAsync(Func<Uri, CancellationToken, Task> poll, CancellationToken stopping)
    {
        Dictionary<Target, Task> loops = [];
        while (!stopping.IsCancellationRequested)
        {
            var (targets, changed) = Read(() => (_targets.Values.ToList(), _targetsChanged.Task));
            foreach (var target in targets.Except(loops.Keys).ToList())
            {
                loops[target] = PollUntilObsoleteAsync(target);
            }

            var stoppable = changed.WaitAsync(stopping);
            await Task.WhenAny([stoppable, .. loops.Values]);
            foreach (var (target, loop) in loops.Where(entry => entry.Value.IsCompleted).ToList())
            {
                loops.Remove(target);
                await loop;
            }
        }

        await Task.WhenAll(loops.Values);

        async Task PollUntilObsoleteAsync(Target target)
        {
            using var stop = CancellationTokenSource.CreateLinkedTokenSource(stopping);
            var polling = poll(target.Address, stop.Token);
            await Task.WhenAny(polling, target.Obsolete.Task);
            await stop.CancelAsync();
            try
            {
                await polling;
            }
            catch (OperationCanceledException)
            {
                // This is how a loop stops.
            }
        }
    }

    private T Read<T>(Func<T> read)
    {
        lock (_gate)
        {
            return read();
        }
    }

    private void ForgetFormerClusters(NodeReport? report)
    {
        _formerClusterIds.UnionWith(report?.FormerClusterIds ?? []);
        if (IsFormer(_lastLeader))
        {
            _lastLeader = report;
        }

        foreach (var target in _targets.Values.Where(target => IsFormer(target.LastAnswer)))
        {
            target.Answer = null;
            target.LastAnswer = null;
        }

        bool IsFormer(NodeReport? other) => other?.ClusterId is { } id && _formerClusterIds.Contains(id);
    }

    private IReadOnlyList<MemberInfo> GetMembers()
    {
        var source = _leader?.Answer ?? _lastLeader ?? _targets.Values
            .Select(target => target.LastAnswer)
            .Where(report => report?.Members is { Count: > 0 })
            .MaxBy(report => report!.CommitIndex);
        return GetMembers(source);
    }

    private IReadOnlyList<MemberInfo> GetMembers(NodeReport? report) => report?.Members is { Count: > 0 } members
        ? members
        : [.. _seeds.Nodes.Select(node => new MemberInfo(node.Id, node.Address.OriginalString, MemberInfo.Voter))];

    private Uri? FindSeed(string id) => _seeds.Nodes.FirstOrDefault(node => node.Id == id)?.Address;

    // The address in NODES comes first, because that in the log may belong to a network that only the nodes are in.
    // A removed process whose ID was reused may still answer there, but it does not list itself at the new URL.
    private Uri? ChooseAddress(MemberInfo member)
    {
        var seed = FindSeed(member.Id);
        var isAtSeed = seed is not null
            && _targets.GetValueOrDefault(seed)?.Answer is { } answer
            && answer.Id == member.Id
            && (answer.Members.Count == 0
                || answer.Members.Any(other => other.Id == member.Id && other.Url == member.Url));
        return isAtSeed ? seed : NodeAddress.ParseUrl(member.Url) ?? seed;
    }

    // A deposed leader keeps its claim for a moment, and the address of a removed node may serve another cluster now.
    // Either is believed only if no member says otherwise, because a cluster can also be restored or start over.
    private bool IsOutdated(NodeReport claim) =>
        _lastLeader is { } last
        && (claim.ClusterId != last.ClusterId || claim.Term < last.Term)
        && _targets.Values.Any(target => target.Answer is { } answer
            && answer.ClusterId == last.ClusterId
            && answer.Term >= last.Term
            && GetMembers(last).Any(member => member.Id == answer.Id));

    private void UpdateTargets()
    {
        Dictionary<Uri, string?> wanted = [];
        if (_leader is not null)
        {
            wanted[_leader.Address] = _leader.NodeId;
        }

        foreach (var member in GetMembers(_lastLeader))
        {
            Want(FindSeed(member.Id), member.Id);
            Want(ChooseAddress(member), member.Id);
        }

        if (_leader is null || _leader.Answer != _lastLeader)
        {
            foreach (var member in _targets.Values.SelectMany(target => target.LastAnswer?.Members ?? []))
            {
                Want(ChooseAddress(member), member.Id);
            }

            WantSeeds();
        }
        else if (SeeksSuccessor && (!_isClusterChecked || !GetMembers(_lastLeader).All(IsAnswering)))
        {
            WantSeeds();
        }

        SetTargets(wanted);

        bool IsAnswering(MemberInfo member) => _targets.Values.Any(
            target => target.Answer?.Id == member.Id && target.Answer.ClusterId == _lastLeader?.ClusterId);

        void WantSeeds()
        {
            foreach (var node in _seeds.Nodes)
            {
                Want(node.Address, node.Id);
            }

            foreach (var url in _seeds.JoinUrls)
            {
                Want(url, nodeId: null);
            }
        }

        void Want(Uri? address, string? nodeId)
        {
            if (address is not null)
            {
                wanted.TryAdd(address, nodeId);
            }
        }
    }

    private void SetTargets(Dictionary<Uri, string?> wanted)
    {
        foreach (var target in _targets.Values.Where(target => !wanted.ContainsKey(target.Address)).ToList())
        {
            _targets.Remove(target.Address);
            target.Obsolete.SetResult();
        }

        foreach (var (address, nodeId) in wanted)
        {
            if (_targets.TryAdd(address, new Target(address)))
            {
                _targetsChanged.SetResult();
                _targetsChanged = new(TaskCreationOptions.RunContinuationsAsynchronously);
            }

            _targets[address].NodeId = nodeId;
        }
    }

    private sealed class Target(Uri address)
    {
        public Uri Address => address;

        /// <summary>Null if the address is only one of <c>JOIN</c>, where each poll may reach another node.</summary>
        public string? NodeId { get; set; }

        /// <summary>The result of the latest poll; null if it failed.</summary>
        public NodeReport? Answer { get; set; }

        /// <summary>The result of the latest poll that succeeded.</summary>
        public NodeReport? LastAnswer { get; set; }

        /// <summary>Whether the node has had the chance to name a successor of the leader's cluster.</summary>
        public bool IsChecked { get; set; }

        public TaskCompletionSource Obsolete { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
