namespace KvStore.Tests.Raft.Scripts;

/// <summary>Puts what the nodes of a script do into words.</summary>
internal sealed class Transcript
{
    private readonly List<(string Node, string? To, string Text)> _lines = [];
    private readonly Dictionary<(string From, string To), string> _lastMessages = [];

    /// <summary>Whether only events are recorded, without messages and changes of the log.</summary>
    public bool IsBrief { get; set; }

    public static string Describe(IEnumerable<Member> members) => string.Join(' ', members.Select(member =>
        member.Role == MemberRole.Voter ? member.NodeId : $"{member.NodeId}({member.Role})".ToLowerInvariant()));

    public static string Describe(LogTerms terms, long firstIndex, long lastIndex) => string.Join(
        ' ', Enumerable.Range(0, (int)(lastIndex - firstIndex + 1)).Select(i => terms.PositionAt(firstIndex + i)));

    public void Add(string node, string text) => _lines.Add((node, null, text));

    public void AddDetail(string node, string text)
    {
        if (!IsBrief)
        {
            Add(node, text);
        }
    }

    public void AddEvent(string node, RaftEvent raftEvent)
    {
        if (Describe(raftEvent) is { } text)
        {
            Add(node, text);
        }
    }

    /// <summary>Records a message, unless it only repeats the previous one between the same two nodes.</summary>
    public void AddMessage(string from, string to, Message message, LogTerms senderTerms, bool isLost)
    {
        var name = message is AppendEntries { Count: 0 } ? "Heartbeat" : message.GetType().Name;
        string?[] fields = [$"term {message.Term}", .. GetFields(message, senderTerms)];
        var text = $"{name}: {string.Join(", ", fields.OfType<string>())}{(isLost ? " (lost)" : "")}";
        var isRepeated = _lastMessages.GetValueOrDefault((from, to)) == text;
        _lastMessages[(from, to)] = text;
        if (isRepeated || IsBrief)
        {
            return;
        }

        if (_lines is [.., { To: not null } last] && last.Node == from && last.Text == text)
        {
            _lines[^1] = last with { To = $"{last.To} {to}" };
        }
        else
        {
            _lines.Add((from, to, text));
        }
    }

    /// <summary>Makes the next message between two nodes count as new, because their connection has changed.</summary>
    public void ForgetMessages(string from, string to) => _lastMessages.Remove((from, to));

    /// <summary>Returns the lines since the last call.</summary>
    public List<string> RemoveLines()
    {
        var lines = _lines.ConvertAll(
            line => line.To is null ? $"{line.Node} {line.Text}" : $"{line.Node} -> {line.To}  {line.Text}");
        _lines.Clear();
        return lines;
    }

    private static string?[] GetFields(Message message, LogTerms terms) => message switch
    {
        PreVote request => [$"last entry {request.LastPosition}"],
        PreVoteResponse { HasNewerLog: true } response => [$"refused, has the newer log {response.LastPosition}"],
        PreVoteResponse response =>
            [response.IsGranted ? "granted" : "refused", response.BelongsToCluster ? null : "empty log"],
        RequestVote request => [$"last entry {request.LastPosition}"],
        VoteResponse response =>
        [
            response.IsGranted ? "granted" : "refused",
            response.IsLearner ? "not a voter" : null,
            response.LeaseRemainingMs > 0 ? $"a lease has {response.LeaseRemainingMs} ms left" : null,
        ],
        Probe probe => [DescribeLog(probe.Terms, probe.LastIndex), probe.HasMajority ? null : "no majority"],
        AppendEntries entries =>
        [
            entries.Count > 0 ? $"entries {Describe(terms, entries.FirstIndex, entries.LastIndex)}" : null,
            $"commit {entries.CommitIndex}",
            entries.Round > 0 ? $"round {entries.Round}" : null,
            entries.HasMajority ? null : "no majority",
        ],
        AppendResponse response =>
        [
            response.NeedsProbe ? "needs a probe" : $"match {response.MatchIndex}",
            response.HasGap ? "gap" : null,
            response.Round > 0 ? $"round {response.Round}" : null,
        ],
        FetchRequest request => [DescribeLog(request.Terms, request.LastIndex)],
        FetchResponse response => [$"entries {Describe(terms, response.FirstIndex, response.LastIndex)}"],
        InstallSnapshot chunk => [$"index {chunk.Index}", $"chunk {chunk.ChunkNumber}", chunk.IsLast ? "last" : null],
        SnapshotResponse response => [$"expects chunk {response.NextChunkNumber}"],
        NotMember notice => [$"as of {notice.Position}"],
        Rejected { IsStaleStore: true } => ["stale store"],
        _ => [],
    };

    private static string DescribeLog(IEnumerable<TermStart> starts, long lastIndex) =>
        $"terms start at {string.Join(' ', starts.Select(start => $"{start.Term}-{start.FirstIndex}"))}, "
        + $"last index {lastIndex}";

    private static string? Describe(RaftEvent raftEvent) => raftEvent switch
    {
        RaftEvent.ClusterBootstrapped => "bootstraps a cluster",
        RaftEvent.CampaignStarted started => $"becomes candidate in term {started.Term}",
        RaftEvent.BecameLeader elected => $"becomes leader of term {elected.Term}",
        RaftEvent.SteppedDown stepped => $"steps down, having seen term {stepped.NewTerm}",
        RaftEvent.LeaderDiscovered found => $"follows {found.LeaderId} in term {found.Term}",
        RaftEvent.LogTruncated truncated => $"truncates its log after index {truncated.LastIndex}",
        RaftEvent.SnapshotInstalled installed => $"installs the snapshot at index {installed.Index}",
        RaftEvent.LearnerPromoted promoted => $"lists the store of {promoted.PeerId} in entry {promoted.Index}",
        RaftEvent.LearnerAdded added => $"adds {added.PeerId} as a learner in entry {added.Index}",
        RaftEvent.JointConfigurationEntered joint =>
            $"enters a joint configuration in entry {joint.Index}, with {joint.PeerId} "
            + (joint.Role == MemberRole.Incoming ? "incoming" : "outgoing"),
        RaftEvent.MemberAdded added => $"makes {added.PeerId} a voter in entry {added.Index}",
        RaftEvent.MemberRemoved removed => $"removes {removed.PeerId} in entry {removed.Index}",
        RaftEvent.RemovedFromCluster => "learns that it has been removed",
        RaftEvent.LeadershipTransferStarted started => $"starts to transfer leadership to {started.PeerId}",
        RaftEvent.LeadershipTransferFailed failed => $"gives up the transfer to {failed.PeerId}",

        // The messages already show these.
        RaftEvent.LogFetchStarted or RaftEvent.SnapshotSendStarted => null,
        RaftEvent.ClusterTimeInitialized => null, // No script is about the cluster time.
        _ => raftEvent.ToString(),
    };
}
