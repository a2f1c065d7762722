namespace KvStore.Web.Cluster;

/// <summary>One step of a failover. In its texts names of nodes stand between backticks.</summary>
/// <param name="Id">What it is about; a step that is told again in other words keeps its place and time.</param>
/// <param name="After">Since the first step.</param>
/// <param name="Node">The node that it is about.</param>
/// <param name="Title">The step in a few words.</param>
/// <param name="Text">What it means.</param>
public sealed record FailoverEvent(string Id, TimeSpan After, NodeView Node, string Title, string Text);

/// <summary>Tells a failover, from what the nodes' answers say. What none of them has said is not told.</summary>
public sealed class FailoverTimeline
{
    private const int StepsMax = 40;

    private ClusterView? _seen;
    private DateTimeOffset _now;
    private DateTimeOffset _beganAt;
    private NodeView? _leader; // As it was when it was first seen to lead.
    private NodeView? _former; // The leader before it, if that was replaced while nobody heard it.
    private long? _commonIndex; // Up to here the logs of the two are the same, if that is known,
    private long? _lost; // and so many writes has the former leader beyond that.

    /// <summary>The steps of the newest failover, the first one first.</summary>
    public IReadOnlyList<FailoverEvent> Steps { get; private set; } = [];

    /// <summary>
    /// Whether it has not come to its end: the preferred leader leads, and everybody who answers hears it.
    /// </summary>
    public bool IsGoingOn { get; private set; }

    /// <summary>This page has cut a node off.</summary>
    public void CutOff(NodeView node, int seconds, DateTimeOffset at)
    {
        _now = at;
        Tell($"cut {at.Ticks}", node, $"`{node.Name}` is cut off for {seconds} s",
            "No other node hears it, and it hears none. Clients still reach it, and it still believes that it leads.");
    }

    /// <summary>Takes in what is known now.</summary>
    public void Look(ClusterView view, DateTimeOffset at)
    {
        _now = at;
        if (_leader is { } leader)
        {
            TellLoss(view, leader);
            TellReturn(view, leader);
        }

        if (view.Leader is { } now && now.Says!.Term > (_leader?.Says!.Term ?? 0))
        {
            TellNewLeader(now, now.Says);
        }

        if (IsGoingOn && _leader is not null)
        {
            TellTwoLeaders(view, _leader);
            TellWrites(view, _leader);
        }

        _seen = view;
        IsGoingOn = IsGoingOn && !IsCalm(view);
    }

    // Who is cut off has not been missed yet when that is the last step.
    private bool IsCalm(ClusterView view) => view.Leader is { } leader
        && leader.Name == leader.Says!.PreferredLeader && view.FollowersOf(leader).Any()
        && view.Nodes.All(node => node.Says is null || node.Says.Leader == leader.Name)
        && !Steps[^1].Id.StartsWith("cut", StringComparison.Ordinal);

    private void TellLoss(ClusterView view, NodeView lost)
    {
        var term = lost.Says!.Term;
        var missing = view.Nodes.Where(node => node.Name != lost.Name && node.Says is { Leader: null })
            .Select(node => $"`{node.Name}`");
        if (missing.Any()
            && !view.FollowersOf(lost).Any()
            && view.Nodes.All(node => node.Says is null || node.Says.Term <= term))
        {
            var isAlive = view.Nodes[lost.Index].Says is not null;
            Tell($"loss {term}", lost, $"The followers miss `{lost.Name}`",
                $"No leader is heard by {string.Join(", ", missing)}. "
                + $"`{lost.Name}` {(isAlive ? "still answers this page, and its clients" : "does not answer this page either")}. "
                + "A follower waits for 1.5 to 2.5 s, since the leader may come back; then it asks the others whether they miss it too.");
        }

        if (view.Nodes.FirstOrDefault(node =>
            node.Says is { Role: "candidate" } says && says.Term > term) is { } candidate)
        {
            Tell(
                $"vote {candidate.Says!.Term}",
                candidate,
                $"`{candidate.Name}` stands for election in term {candidate.Says.Term}",
                "It needs the votes of more than half of all nodes. "
                + "Each has one vote a term, and gives it to nobody whose log is older than its own.");
        }
    }

    private void TellNewLeader(NodeView leader, ReplicationInfo says)
    {
        var old = _leader;
        _leader = leader;
        if (old is null)
        {
            return; // The page has just been started.
        }

        var wasMissed = Steps.Any(step => step.Id == $"loss {old.Says!.Term}");
        var isHandedOver = !wasMissed && leader.Name == says.PreferredLeader && leader.Name != old.Name;
        Tell($"lead {says.Term}", leader, $"`{leader.Name}` leads{(isHandedOver ? " again" : "")}, in term {says.Term}",
            wasMissed ? "More than half of all nodes voted for it, so every committed write is in its log."
            : isHandedOver
                ? $"It is the preferred leader and has caught up, so `{old.Name}` handed over to it, without any time-out."
            : $"Before it, `{old.Name}` led term {old.Says!.Term}.");

        if (!isHandedOver && leader.Name != old.Name)
        {
            // While it heard no leader its log could not grow: so far the two logs are the same, and there its own term
            // begins.
            var before = _seen!.Nodes[leader.Index].Says;
            _former = old;
            _commonIndex = before is { Leader: null } ? before.LastIndex : null;
            _lost = null;
        }
    }

    private void TellTwoLeaders(ClusterView view, NodeView leader)
    {
        if (_former is { } former
            && view.Nodes[former.Index] is { Leads: true, Says: { } says }
            && says.Term == former.Says!.Term)
        {
            _lost = says.LastIndex - _commonIndex;
            Tell($"two {says.Term}", former, $"Two nodes believe that they lead: `{former.Name}` and `{leader.Name}`",
                $"Only `{leader.Name}` can commit, since that takes copies on half of all nodes, and `{former.Name}` reaches no other."
                + (_lost is { } lost
                    ? $" It has taken {DisplayFormat.Count(lost, "write", "writes")} that `{leader.Name}` does not have."
                    : ""));
        }
    }

    private void TellWrites(ClusterView view, NodeView leader)
    {
        var id = $"writes {leader.Says!.Term}";
        var isNew = Steps.Any(step => step.Id == $"lead {leader.Says.Term}") && !Steps.Any(step => step.Id == id);
        if (isNew && view.Leader?.Writes?.Last is { } last && last.Version > leader.Says.LastIndex)
        {
            Tell(
                id,
                leader,
                "Writes go on",
                $"`{leader.Name}` has answered a write with success, version {last.Version}, "
                    + $"once {last.ConfirmedBy.Count} followers had confirmed it.");
        }
    }

    private void TellReturn(ClusterView view, NodeView leader)
    {
        if (_former is not { } former
            || view.Nodes[former.Index].Says is not { Leader: not null } says
            || says.Term <= former.Says!.Term)
        {
            return;
        }

        if (says.Leader == leader.Name)
        {
            Tell($"back {says.Term}", former, $"`{former.Name}` is back, and follows `{leader.Name}`",
                $"It has heard of term {says.Term}, which is higher than its own {former.Says.Term}: so it leads no more.");
        }

        if (_lost is > 0 and var lost)
        {
            Tell($"lost {says.Term}", former, $"`{former.Name}` loses what nobody else had",
                $"That is everything after version {_commonIndex}: {DisplayFormat.Count(lost, "write", "writes")} when it was asked last. "
                + "None was committed, and no client was told that it was. What is cut from its log is kept in its folder 'cut'.");
        }

        _former = null;
    }

    private void Tell(string id, NodeView node, string title, string text)
    {
        if (!IsGoingOn)
        {
            Steps = [];
            _beganAt = _now;
            IsGoingOn = true;
            _former = null;
        }

        var told = Steps.FirstOrDefault(step => step.Id == id);
        Steps = told is null
            ? [.. Steps.TakeLast(StepsMax - 1), new(id, _now - _beganAt, node, title, text)]
            : [.. Steps.Select(step => step == told ? step with { Text = text } : step)];
    }
}
