namespace KvStore.Tests.Raft.Scripts;

/// <summary>
/// The smallest complete driver of a <see cref="RaftNode"/>. Its entries have no content, so its disk holds only the
/// hard state and the bounds of the log.
/// </summary>
/// <param name="initialMembers">The nodes that bootstrap the cluster; none for a node that joins it later.</param>
/// <param name="send">Passes a message for a node to the network.</param>
internal sealed class ScriptedNode(
    string id, string[] initialMembers, Transcript transcript, Action<ScriptedNode, string, Message> send)
{
    private const int EntryBytes = 100;
    private const int LastChunkNumber = 1;

    private string _storeId = $"{id}1";
    private HardState _hardState = new();
    private (long First, long Last, long Applied) _log = (1, 0, 0);
    private long _reportedCommitIndex;
    private long? _pendingRound;

    public string Id => id;

    /// <summary>The running protocol; null while the node is down.</summary>
    public RaftNode? Raft { get; private set; }

    public void Start(TimeSpan now)
    {
        var options = new RaftOptions
        {
            NodeId = id,
            Nodes = initialMembers,
            PreferredLeader = "",
            WriteQuorum = 1,
            MaxDelayMs = 0,
        };
        var batches = Enumerable.Range(0, (int)(_log.Last - _log.First + 1)).Select(i => (_log.First + i, EntryBytes));
        var bounds = new LogBounds(_log.First, _log.Last, _log.Applied, TimeMs: 0, [.. batches]);
        Raft = new RaftNode(options, _storeId, _hardState, bounds, new AlphabeticalJitter(id[0] - 'a'));
        _reportedCommitIndex = Raft.Status.CommitIndex;
        Tick(now);
    }

    public void Crash() => Raft = null;

    public void Wipe()
    {
        _storeId += "+";
        _hardState = new HardState();
        _log = (1, 0, 0);
    }

    public void Tick(TimeSpan now) => Raft!.Tick(now, wallClockMs: (long)now.TotalMilliseconds);

    public void Propose(int count) => Raft!.Propose(count, count * EntryBytes);

    public void ReadIndex() => _pendingRound = Raft!.ReadIndex();

    /// <summary>Ends a step: sends what may be sent at once, persists, sends the rest, and applies.</summary>
    public void ProcessReady()
    {
        var status = Raft!.Status;
        var ready = Raft.Ready();
        foreach (var raftEvent in ready.Events)
        {
            transcript.AddEvent(id, raftEvent);
        }

        foreach (var request in ready.SendRequests)
        {
            Send(request);
        }

        Persist(ready, status);
        foreach (var (to, message) in ready.MessagesAfterSync)
        {
            send(this, to, message);
        }

        Raft.Advance(syncTime: TimeSpan.Zero);
        _log.Applied = status.ApplicableIndex;
        Raft.AppliedTo(_log.Applied);
        if (status.CommitIndex > _reportedCommitIndex)
        {
            _reportedCommitIndex = status.CommitIndex;
            transcript.AddDetail(id, $"commits up to {status.Terms.PositionAt(status.CommitIndex)}");
        }

        if (_pendingRound is { } round && status.IsTermConfirmed(round))
        {
            _pendingRound = null;
            transcript.Add(id, $"has confirmed its term in round {round}, and may answer the read");
        }
    }

    public string DescribeStatus()
    {
        if (Raft?.Status is not { } status)
        {
            return $"{"down,",-10} term {_hardState.Term}, {DescribeLog(LogTerms.From(_hardState.Terms))}";
        }

        var role = status switch
        {
            { MemberStatus: MemberStatus.Removed } => "removed",
            _ when !status.State.IsStoreListed || status.MemberStatus == MemberStatus.Joining => "learner",
            _ => status.Role.ToString().ToLowerInvariant(),
        };
        return $"{role + ",",-10} term {status.Term}, commit {status.CommitIndex}, {DescribeLog(status.Terms)}";
    }

    private string DescribeLog(LogTerms terms)
    {
        var snapshot = _log.First > 1 ? $"(compacted up to {_log.First - 1}) " : "";
        var entries = Transcript.Describe(terms, _log.First, _log.Last);
        return _log.Last == 0 ? "log empty" : $"log {snapshot}{entries}".TrimEnd();
    }

    private void Send(SendRequest request)
    {
        switch (request)
        {
            case SendRequest.WithoutPayload plain:
                send(this, plain.To, plain.Message);
                break;
            case SendRequest.Entries entries:
                send(this, entries.To, entries.CreateMessage(payload: "", entries.Template.Count * EntryBytes));
                break;
            case SendRequest.Chunk { Template.ChunkNumber: <= LastChunkNumber and var number } chunk:
                send(this, chunk.To, chunk.CreateMessage(payload: "", isLast: number == LastChunkNumber));
                break;
        }
    }

    private void Persist(in Ready ready, RaftStatus status)
    {
        List<string> changes = [];
        _storeId = ready.NewStoreId ?? _storeId;
        if (ready.HardState is { } hardState)
        {
            if ((hardState.Term, hardState.VotedFor) != (_hardState.Term, _hardState.VotedFor))
            {
                changes.Add($"term {hardState.Term}{(hardState.VotedFor is [] ? "" : $", vote {hardState.VotedFor}")}");
            }

            _hardState = hardState;
        }

        var keptIndex = ready.LogChanges.OfType<LogChange.Truncate>().Min(change => (long?)change.LastIndex);
        var firstNewIndex = Math.Max((keptIndex ?? _log.Last) + 1, status.FirstIndex);
        if (firstNewIndex <= status.LastIndex)
        {
            changes.Add($"entries {Transcript.Describe(status.Terms, firstNewIndex, status.LastIndex)}");
        }

        _log = (status.FirstIndex, status.LastIndex, _log.Applied);
        if (changes.Count > 0)
        {
            transcript.AddDetail(id, $"persists {string.Join(", ", changes)}");
        }
    }

    // Node a always draws the shortest election timeout, b the next, and so on.
    private sealed class AlphabeticalJitter(int rank) : Random(Seed: 1)
    {
        public override double NextDouble() => rank / 10.0;
    }
}
