using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>
/// Reconstructs the latest failover from successive views of the cluster. It records only what the nodes reported, so a
/// state that lasted less than one poll interval may be missing.
/// </summary>
/// <remarks>Callers must serialize updates. <see cref="Events"/> can be read from any thread.</remarks>
public sealed class FailoverTimeline
{
    private const int MaxEvents = 40;

    private static readonly HashSet<string?> HandOverReasons =
        ["preferred", "stopping", "leaving", "slow_disk", "poor_quorum", "backlog", "full", "damaged", "stalled"];

    private DateTimeOffset _now;
    private DateTimeOffset _startTime;

    // The current leader, with the status that it had when it was first seen as leader.
    private PolledNode? _leader;

    // The previous leader, if an election replaced it rather than a leadership transfer. Cleared when it rejoins.
    private PolledNode? _deposedLeader;

    // The last index at which the logs of _leader and _deposedLeader match, or null if unknown.
    private long? _lastCommonIndex;

    // The number of entries that _deposedLeader has after _lastCommonIndex, or null if unknown.
    private long? _divergentEntries;

    /// <summary>The events of the latest failover, oldest first.</summary>
    public IReadOnlyList<FailoverEvent> Events { get; private set; } = [];

    /// <summary>
    /// Whether a failover is in progress. It is complete once every reachable voter follows one leader, which must be
    /// the preferred one if the cluster has one.
    /// </summary>
    public bool IsInProgress { get; private set; }

    /// <summary>The latest failover that any node has reported, even if that node has since restarted.</summary>
    public FailoverInfo? Last { get; private set; }

    /// <summary>Records that the cluster page has isolated the leader.</summary>
    public void RecordIsolation(PolledNode node, int seconds, DateTimeOffset now)
    {
        _now = now;
        IsInProgress = false; // The previous failover may still be waiting for the preferred leader.
        Record(
            FailoverEventKind.NodeIsolated,
            now.Ticks,
            node,
            $"Node `{node.Id}` is isolated for {seconds} s",
            "It cannot exchange messages with other nodes. Clients can still reach it, and it still acts as leader.");
    }

    /// <summary>Records the events that a new view of the cluster reveals.</summary>
    public void Update(ClusterStatus view, DateTimeOffset now)
    {
        _now = now;
        Last = view.Nodes.Select(node => node.Status?.LastFailover).Append(Last).MaxBy(failover => failover?.StartedAt);
        if (_leader is { } knownLeader)
        {
            DetectLeaderLoss(view, knownLeader);
            DetectElection(view, knownLeader);
            DetectRejoin(view, knownLeader);
        }

        if (view.Leader is { } leader && leader.Status!.Term > (_leader?.Status!.Term ?? 0))
        {
            HandleNewLeader(view, leader, leader.Status);
        }

        if (IsInProgress && _leader is not null)
        {
            DetectStaleLeader(view, _leader);
            DetectResumedWrites(view, _leader);
            DetectCooldown(view);
        }

        IsInProgress = IsInProgress && !IsComplete(view);
    }

    private bool IsComplete(ClusterStatus view)
    {
        // Just after an isolation the cluster still looks healthy, because the followers have not noticed it yet.
        if (Events[^1].Kind == FailoverEventKind.NodeIsolated)
        {
            return false;
        }

        return view.Leader is { } leader
            && (leader.Status!.PreferredLeader is null or "" || leader.Status.PreferredLeader == leader.Id)
            && !view.IsIsolated(leader)
            && view.Nodes.All(node => !node.Member.IsVoting || node.Status is null || node.Status.Leader == leader.Id);
    }

    private void DetectLeaderLoss(ClusterStatus view, PolledNode leader)
    {
        var term = leader.Status!.Term;

        // A node without peers has been removed, which the leader's latest poll may not show yet.
        var leaderless = view.Nodes
            .Where(node => node.Id != leader.Id && node.Member.IsVoting)
            .Where(node => node.Status is { Leader: null, Nodes: not [] })
            .Select(node => $"`{node.Id}`")
            .ToList();
        var hasNewerTerm = view.Nodes.Any(node => node.Status?.Term > term);
        if (leaderless.Count == 0 || !view.IsIsolated(leader) || hasNewerTerm)
        {
            return;
        }

        var reachability = view.Find(leader.Id)?.Status is null
            ? "This page cannot reach it either."
            : "This page and other clients can still reach it.";
        Record(
            FailoverEventKind.LeaderLost,
            term,
            leader,
            $"The followers lose contact with node `{leader.Id}`",
            $"Its heartbeats no longer reach {string.Join(", ", leaderless)}. {reachability} "
            + "They elect another leader as soon as a majority has lost this one.");
    }

    private void DetectElection(ClusterStatus view, PolledNode leader)
    {
        var candidate = view.Nodes.FirstOrDefault(
            node => node.Status is { Role: "candidate" } && node.Status.Term > leader.Status!.Term);
        if (candidate is null)
        {
            return;
        }

        var term = candidate.Status!.Term;
        Record(
            FailoverEventKind.ElectionStarted,
            term,
            candidate,
            $"Node `{candidate.Id}` starts an election for term {term}",
            "It needs votes from a majority. Each node votes once per term, and only for a candidate whose log is at "
            + "least as up to date as its own.");
    }

    private void HandleNewLeader(ClusterStatus view, PolledNode leader, ReplicationInfo status)
    {
        var previous = _leader;
        _leader = leader;
        if (previous is null)
        {
            return; // This is the first leader seen since startup, not a failover.
        }

        // Another node can have led between two polls.
        var isNextTerm = status.Term == previous.Status!.Term + 1;
        var isDifferentNode = leader.Id != previous.Id;
        var isHandOver = HandOverReasons.Contains(status.LeaderChange?.Reason);
        var failover = status.LastFailover?.Term == status.Term ? status.LastFailover : null;
        var hasLedBefore = !isDifferentNode || (IsInProgress && Events.Any(
            item => item.Node.Id == leader.Id && item.Node.IsLeader));
        var reason = status.LeaderChange is { } change
            ? $"It was elected because {DisplayFormat.MarkNames(change.Description, view)}. "
            : "";
        var details = (isHandOver, failover) switch
        {
            (true, _) when isNextTerm && isDifferentNode =>
                $"Node `{previous.Id}` handed over, so nobody waited for an election timeout.",
            (true, _) => "Its predecessor handed over, so nobody waited for an election timeout.",
            (_, not null) => "A majority voted for it, so its log contains every committed write.",
            _ => $"Node `{previous.Id}` was the leader of term {previous.Status.Term}.",
        };
        Record(
            FailoverEventKind.LeaderElected,
            status.Term,
            leader,
            $"Node `{leader.Id}` becomes the leader{(hasLedBefore ? " again" : "")} in term {status.Term}",
            reason + details);
        if (isDifferentNode && !isHandOver)
        {
            _deposedLeader = previous;
            _lastCommonIndex = failover?.InheritedIndex;
            _divergentEntries = null;
        }
    }

    // The event keeps the time that remained at first. The headline counts down.
    private void DetectCooldown(ClusterStatus view)
    {
        if (view.Leader?.Status is { } status
            && view.Find(status.PreferredLeader) is { } preferred
            && view.GetProgress(preferred) is { State: NodeCondition.Healthy, CooldownSeconds: not null }
            && !HasEvent(FailoverEventKind.Cooldown, status.Term))
        {
            var title = $"Node `{preferred.Id}` waits for its cooldown";
            Record(FailoverEventKind.Cooldown, status.Term, preferred, title, Leadership.DescribePreferred(view)!);
        }
    }

    private void DetectStaleLeader(ClusterStatus view, PolledNode leader)
    {
        if (_deposedLeader is not { } deposed
            || view.Find(deposed.Id) is not { IsLeader: true, Status: { } status }
            || status.Term != deposed.Status!.Term)
        {
            return;
        }

        // The poll can be older than the old leader's last writes.
        _divergentEntries = status.LastIndex >= _lastCommonIndex ? status.LastIndex - _lastCommonIndex : null;
        var details = $"Only `{leader.Id}` can commit: an entry must be stored on at least half of the nodes, and "
            + $"`{deposed.Id}` cannot reach that many.";
        if (_divergentEntries is { } count)
        {
            details += $" It has accepted {DisplayFormat.WriteCount(count)} that `{leader.Id}` does not have.";
        }

        Record(
            FailoverEventKind.StaleLeader,
            status.Term,
            deposed,
            $"Two nodes claim leadership: `{deposed.Id}` and `{leader.Id}`",
            details);
    }

    private void DetectResumedWrites(ClusterStatus view, PolledNode leader)
    {
        var term = leader.Status!.Term;
        if (!HasEvent(FailoverEventKind.LeaderElected, term) || HasEvent(FailoverEventKind.WritesResumed, term))
        {
            return;
        }

        if (view.Find(leader.Id)?.Writes?.Last is { } write && write.Version > leader.Status.LastIndex)
        {
            Record(
                FailoverEventKind.WritesResumed,
                term,
                leader,
                "Writes resume",
                $"Version {write.Version} succeeded on `{leader.Id}` after {write.ConfirmedBy.Count} followers "
                + "acknowledged it.");
        }
    }

    private void DetectRejoin(ClusterStatus view, PolledNode leader)
    {
        if (_deposedLeader is not { } deposed
            || view.Find(deposed.Id)?.Status is not { Leader: not null } status
            || status.Term <= deposed.Status!.Term)
        {
            return;
        }

        if (status.Leader == leader.Id)
        {
            Record(
                FailoverEventKind.LeaderRejoined,
                status.Term,
                deposed,
                $"Node `{deposed.Id}` rejoins as a follower of `{leader.Id}`",
                $"It saw term {status.Term}, which is higher than its own term {deposed.Status.Term}, "
                + "and stepped down.");
        }

        if (_divergentEntries > 0)
        {
            Record(
                FailoverEventKind.LogTruncated,
                status.Term,
                deposed,
                $"Node `{deposed.Id}` discards its uncommitted writes",
                $"It truncates its log after version {_lastCommonIndex}: "
                + $"{DisplayFormat.WriteCount(_divergentEntries.Value)} as of the last poll. None of them was reported "
                + "to a client as committed. The discarded entries are saved in the node's 'cut' directory.");
        }

        _deposedLeader = null;
    }

    private bool HasEvent(FailoverEventKind kind, long key) => FindEvent(kind, key) is not null;

    private FailoverEvent? FindEvent(FailoverEventKind kind, long key) =>
        Events.FirstOrDefault(item => item.Kind == kind && item.Key == key);

    // Appends an event, starting a new timeline if no failover is in progress. An event that was already recorded keeps
    // its position and time, and only its details are updated.
    private void Record(FailoverEventKind kind, long key, PolledNode node, string title, string details)
    {
        if (!IsInProgress)
        {
            Events = [];
            IsInProgress = true;
            _startTime = _now;
            _deposedLeader = null;
        }

        if (FindEvent(kind, key) is { } existing)
        {
            Events = [.. Events.Select(item => item == existing ? item with { Details = details } : item)];
        }
        else
        {
            Events = [.. Events.TakeLast(MaxEvents - 1), new(kind, key, _now - _startTime, node, title, details)];
        }
    }
}
