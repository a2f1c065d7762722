namespace KvStore.Client;

/// <summary>The state of a whole cluster at one moment, merged from what its nodes report. It is immutable.</summary>
/// <remarks>
/// A node that does not respond is not necessarily down. Its advertised address may be valid only on another network,
/// such as inside or outside a container. Whether it is down is therefore decided from what its peers report.
/// </remarks>
public sealed class ClusterStatus
{
    private static readonly Uri UnknownAddress = new("about:blank");

    private readonly List<NodeResponse> _responses;

    // The leader of the highest term that any node names. A deposed leader may still claim an earlier term.
    private readonly PolledNode? _namedLeader;

    /// <summary>Creates the status of nodes that are already matched with the members.</summary>
    public ClusterStatus(IReadOnlyList<PolledNode> nodes, IReadOnlyList<PolledNode>? nonMembers = null)
    {
        Nodes = nodes;
        NonMembers = nonMembers ?? [];
        _responses = [.. nodes.Concat(NonMembers)
            .Where(node => node.Status is not null)
            .Select(node => new NodeResponse(node.Address, node.Status!))];
        _namedLeader = Find(NodeResponse.FindBestInformed(_responses)?.LeaderId);
    }

    /// <summary>The members, whether they responded or not. The list is empty while they are unknown.</summary>
    public IReadOnlyList<PolledNode> Nodes { get; }

    /// <summary>The nodes that responded, but were removed or have not been added yet.</summary>
    public IReadOnlyList<PolledNode> NonMembers { get; }

    /// <summary>The entries of <see cref="Nodes"/> in the list of members.</summary>
    public IEnumerable<MemberInfo> Members => Nodes.Select(node => node.Member);

    /// <summary>The IDs of the members that did not respond, and to which no other node is connected.</summary>
    public IReadOnlyList<string> DownNodeIds => [.. Nodes.Where(node => GetRole(node) is null).Select(node => node.Id)];

    /// <summary>The leader, or null if there is none or it did not respond.</summary>
    public PolledNode? Leader => _namedLeader is { IsLeader: true } ? _namedLeader : null;

    /// <summary>The leader's ID, even if only its followers responded; null if there is no leader.</summary>
    /// <remarks>For a moment, followers still name a leader that has crashed or stepped down. It is ignored.</remarks>
    public string? LeaderId => _namedLeader is { } node && GetRole(node) == "leader" ? node.Id : null;

    /// <summary>The report with the latest settings: the leader's, or else the one with the highest term.</summary>
    public ReplicationInfo? LatestReport => Leader?.Status ?? _responses.MaxBy(response => response.Info.Term)?.Info;

    /// <summary>The highest term that a node reported.</summary>
    public long? Term => _responses.Max(response => (long?)response.Info.Term);

    /// <summary>The cluster's ID, or null until it is bootstrapped.</summary>
    public string? ClusterId => _responses.Find(response => response.Info.ClusterId is not null)?.Info.ClusterId;

    /// <summary>The number of followers that can count toward the write quorum.</summary>
    public int FollowerCount => Math.Max(0, Nodes.Count(node => node.Member.IsVoting) - 1);

    /// <summary>The members' zones, and what the loss of each would mean. It is empty if none has a zone.</summary>
    public IReadOnlyList<ZoneRisk> Zones => ZoneRisk.Assess([.. Members], LatestReport?.WriteQuorum ?? 0);

    /// <summary>Whether there is a leader, and no member has a problem or an alarm.</summary>
    public bool IsHealthy => LeaderId is not null && Nodes.All(node => GetCondition(node).Problem is null);

    /// <summary>Matches responses with members. A response that belongs to no member is that of a non-member.</summary>
    public static ClusterStatus Create(IEnumerable<MemberInfo> members, IReadOnlyList<NodeResponse> responses)
    {
        var unmatched = responses.ToList();
        List<PolledNode> nodes = [];
        foreach (var member in members)
        {
            var response = unmatched.Find(response => response.IsFrom(member));
            unmatched.RemoveAll(other => other == response);
            var address = response?.Address ?? NodeAddress.ParseUrl(member.Url) ?? UnknownAddress;
            nodes.Add(new PolledNode(member, address, response?.Info));
        }

        return new ClusterStatus(nodes, unmatched.ConvertAll(response => new PolledNode(
            new MemberInfo(response.Info.Id, Url: null, PolledNode.NoMember), response.Address, response.Info)));
    }

    /// <summary>Returns the member with an ID, or null if there is none.</summary>
    public PolledNode? Find(string? id) => Nodes.FirstOrDefault(node => node.Id == id);

    /// <summary>Returns whether the members are known, and none of them has an ID.</summary>
    public bool IsNonMember(string id) => Nodes.Count > 0 && Find(id) is null;

    /// <summary>Returns whether a node responded, has data and is not a member.</summary>
    public bool IsRemoved(string id) =>
        IsNonMember(id) && NonMembers.Any(node => node.Id == id && node.Status?.ClusterId is not null);

    /// <summary>Returns the members that report <paramref name="leader"/> as their leader.</summary>
    public IEnumerable<PolledNode> GetFollowers(PolledNode leader) =>
        Nodes.Where(node => !node.IsLeader && node.Status?.Leader == leader.Id);

    /// <summary>Returns whether <paramref name="leader"/> needs followers, and no voter follows it.</summary>
    /// <remarks>For a voter that <see cref="PolledNode.IsSilent"/>, the leader's own report counts.</remarks>
    public bool IsIsolated(PolledNode leader) =>
        FollowerCount > 0
        && !GetFollowers(leader)
            .Concat(Nodes.Where(node => node.IsSilent && leader.Id == Leader?.Id && IsConnected(node)))
            .Any(node => node.Member.IsVoting);

    /// <summary>Returns a follower's progress as <see cref="Leader"/> sees it; null for any other node.</summary>
    public FollowerInfo? GetProgress(PolledNode node) => node.Member.Role == PolledNode.NoMember
        ? null
        : Leader?.Status!.Followers?.FirstOrDefault(progress => progress.Id == node.Id);

    /// <summary>Returns a node as a peer sees it, if possible a connected one; null if no peer lists it.</summary>
    public OtherNodeInfo? FindPeerView(PolledNode node) => _responses
        .SelectMany(response => response.Peers)
        .Where(peer => peer.Id == node.Id)
        .MaxBy(peer => peer.Connected);

    /// <summary>Returns <c>leader</c>, <c>follower</c> or <c>candidate</c>; null if the node is down.</summary>
    public string? GetRole(PolledNode node) =>
        node.Status?.Role ?? (!IsConnected(node) ? null : node.Id == _namedLeader?.Id ? "leader" : "follower");

    /// <summary>Returns the last index in a node's log, as it or else the leader reports it; or null.</summary>
    public long? GetLastIndex(PolledNode node) =>
        node.Status?.LastIndex ?? (IsConnected(node) ? GetProgress(node)?.MatchIndex : null);

    /// <summary>Combines what a node says about itself with what the leader and its other peers say.</summary>
    public NodeCondition GetCondition(PolledNode node)
    {
        var progress = GetProgress(node);
        NodeCondition condition = node.Status switch
        {
            null when IsConnected(node) => new(progress?.State ?? NodeCondition.Connected),
            null =>
                new(NodeCondition.Unreachable, FindPeerView(node)?.Cause ?? $"No node has a connection to {node.Id}."),
            { Problem: { } problem } => new(NodeCondition.Unhealthy, problem),
            { Alarms: [] } => new(NodeCondition.Healthy),
            { Alarms: var alarms } =>
                new(NodeCondition.Degraded, $"Alarm: {string.Join(", ", alarms.Select(alarm => alarm.Kind))}"),
        };

        // Only the leader knows that a follower is paused, catching up or partitioned from it. But a node that cannot
        // use its store may have closed its connections. It knows why, and the leader does not.
        var knowsCause = node.Status is { Problem: not null, Alarms: not [] };
        return knowsCause || progress is null or { State: NodeCondition.Healthy }
            ? condition
            : new NodeCondition(progress.State, progress.Cause ?? condition.Problem ?? progress.State);
    }

    /// <summary>Returns what keeps the cluster from working and what to do, in the words of its nodes.</summary>
    /// <remarks>An isolated leader reports that all other nodes are down, so their reports take precedence.</remarks>
    public IEnumerable<string> GetProblems()
    {
        IEnumerable<PolledNode?> reporters = Leader is { } leader && !IsIsolated(leader)
            ? [leader]
            : (Nodes.Count > 0 ? Nodes : NonMembers)
                .Where(node => node != Leader && node.Status is not null)
                .DefaultIfEmpty(Leader);
        return reporters.Select(node => node?.Status?.Problem).OfType<string>().Distinct();
    }

    /// <summary>Returns each distinct alarm as it was first raised, and the members that have raised it.</summary>
    public IReadOnlyList<(AlarmInfo Alarm, string[] NodeIds)> GetAlarms() =>
    [
        .. Nodes
            .SelectMany(node => node.Status?.Alarms ?? [], (node, alarm) => (node.Id, Alarm: alarm))
            .GroupBy(raised => (raised.Alarm.Kind, raised.Alarm.Message))
            .Select(group => (
                group.MinBy(raised => raised.Alarm.Since).Alarm, group.Select(raised => raised.Id).ToArray())),
    ];

    /// <summary>Returns a summary such as "Leader: follower2, term 3; 5 of 6 nodes up".</summary>
    public override string ToString()
    {
        var leadership = Leader is { } leader ? $"Leader: {leader.Id}, term {leader.Status!.Term}" : "No leader";
        var summary = Nodes.Count == 0
            ? leadership
            : $"{leadership}; {Nodes.Count(node => node.Status is not null)} of {Nodes.Count} nodes up";
        var kinds = GetAlarms().Select(raised => raised.Alarm.Kind).Distinct().ToList();
        return kinds.Count == 0 ? summary : $"{summary}; alarms: {string.Join(", ", kinds)}";
    }

    private bool IsConnected(PolledNode node) => GetProgress(node) is { } progress
        ? progress.State != NodeCondition.Unreachable
        : FindPeerView(node) is { Connected: true };
}
