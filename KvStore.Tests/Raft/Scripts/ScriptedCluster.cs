namespace KvStore.Tests.Raft.Scripts;

/// <summary>The clock and the network of a script, which execute its commands. README.md lists them.</summary>
internal sealed class ScriptedCluster(Transcript transcript)
{
    private const int MaxRounds = 2_000;

    // A message takes one round.
    private static readonly TimeSpan RoundTime = TimeSpan.FromMilliseconds(10);

    private readonly SortedDictionary<string, ScriptedNode> _nodes = new(StringComparer.Ordinal);
    private readonly HashSet<(string From, string To)> _connections = [];
    private List<(string From, string To, Message Message)> _inFlight = [];
    private string[][] _groups = []; // Of a partition; none while the network is whole.
    private (string From, string To)? _droppedLink;
    private long _lastDeliveredIndex = long.MaxValue;
    private string? _campaigner;
    private TimeSpan _now;

    private IEnumerable<ScriptedNode> Running => _nodes.Values.Where(node => node.Raft is not null);

    public void Execute(string[] command)
    {
        switch (command)
        {
            case ["briefly", .. var rest]:
                transcript.IsBrief = true;
                Execute(rest);
                transcript.IsBrief = false;
                break;
            case ["nodes", .. var ids]:
                Array.ForEach(ids, id => Add(id, initialMembers: ids));
                UpdateConnections();
                break;
            case ["cluster", .. var ids]:
                Execute(["nodes", .. ids]);
                Execute(["wait", "4.1"]); // Just past a heartbeat, so that the next is long in coming.
                transcript.RemoveLines();
                break;
            case ["join", var id]:
                Add(id, initialMembers: []);
                UpdateConnections();
                break;
            case ["crash", .. var ids]:
                Array.ForEach(ids, id => _nodes[id].Crash());
                UpdateConnections();
                break;
            case ["restart", .. var ids]:
                Array.ForEach(ids, id => _nodes[id].Start(_now));
                UpdateConnections();
                break;
            case ["wipe", var id]:
                _nodes[id].Wipe();
                break;
            case ["partition", .. var words]:
                _groups = [.. string.Join(' ', words).Split(" | ").Select(group => group.Split(' '))];
                UpdateConnections();
                break;
            case ["drop", var from, "->", var to]:
                _droppedLink = (from, to);
                break;
            case ["drop", "entries", "after", var index]:
                _lastDeliveredIndex = long.Parse(index, CultureInfo.InvariantCulture);
                break;
            case ["heal"]:
                _lastDeliveredIndex = long.MaxValue;
                _groups = [];
                _droppedLink = null;
                UpdateConnections();
                break;
            case ["deliver", .. var count]:
                RunRounds(count is [var rounds] ? int.Parse(rounds, CultureInfo.InvariantCulture) : 1);
                break;
            case ["stabilize"]:
                RunUntil(() => _inFlight.Count == 0);
                break;
            case ["wait", var seconds]:
                RunRounds((int)(TimeSpan.FromSeconds(double.Parse(seconds, CultureInfo.InvariantCulture)) / RoundTime));
                break;
            case ["campaign", var id]:
                _campaigner = id;
                RunUntil(() => _inFlight.Exists(sent => sent.Message is PreVote && sent.From == id));
                _campaigner = null;
                break;
            case ["status"]:
                _nodes.Values.ToList().ForEach(node => transcript.Add(node.Id, node.DescribeStatus()));
                break;
            case [var verb, var id, .. var arguments] when _nodes.TryGetValue(id, out var node):
                _now += RoundTime;
                node.Tick(_now);
                ExecuteOn(node, [verb, .. arguments]);
                node.ProcessReady();
                break;
            default:
                throw new FormatException($"'{string.Join(' ', command)}' is not a command; README.md lists them.");
        }
    }

    private void ExecuteOn(ScriptedNode node, string[] command)
    {
        var raft = node.Raft!;
        switch (command)
        {
            case ["propose", .. var count]:
                node.Propose(count is [var entries] ? int.Parse(entries, CultureInfo.InvariantCulture) : 1);
                break;
            case ["read"]:
                node.ReadIndex();
                break;
            case ["lease"]:
                var expiresAt = raft.Status.LeaseExpiresAt;
                var lease = expiresAt > _now ? $"a lease for {(expiresAt - _now).TotalMilliseconds} ms" : "no lease";
                transcript.Add(node.Id, $"holds {lease}");
                break;
            case ["members"]:
                transcript.Add(node.Id, $"has the members {Transcript.Describe(raft.Status.Members)}");
                break;
            case ["compact"]:
                raft.CompactLog(upTo: raft.Status.ApplicableIndex, retainedBytes: 0);
                break;
            case ["transfer", var target]:
                raft.TransferLeadership(target, LeaderChange.Unknown);
                break;
            case ["add" or "remove", var member]:
                var refusal = command[0] == "add" ? raft.AddMember(member, url: member) : raft.RemoveMember(member);
                if (refusal is not null)
                {
                    transcript.Add(node.Id, $"refuses: {refusal.Reason}");
                }

                break;
            default:
                throw new FormatException($"'{string.Join(' ', command)}' is not a command; README.md lists them.");
        }
    }

    private void Add(string id, string[] initialMembers)
    {
        _nodes[id] = new ScriptedNode(id, initialMembers, transcript, Send);
        _nodes[id].Start(_now);
    }

    // Tells each node which of its connections have opened or closed. Messages on a closed one are lost.
    private void UpdateConnections()
    {
        _connections.RemoveWhere(connection => _nodes[connection.From].Raft is null);
        _inFlight.RemoveAll(sent => !CanConnect(sent.From, sent.To));
        foreach (var node in Running)
        {
            foreach (var peerId in _nodes.Keys.Where(id => id != node.Id))
            {
                var isConnected = CanConnect(node.Id, peerId);
                if (isConnected ? _connections.Add((node.Id, peerId)) : _connections.Remove((node.Id, peerId)))
                {
                    transcript.ForgetMessages(node.Id, peerId);
                    node.Raft!.SetConnected(peerId, isConnected, FormatVersions.Latest);
                }
            }
        }
    }

    private bool CanConnect(string a, string b) => _nodes[a].Raft is not null
        && _nodes[b].Raft is not null
        && (_groups.Length == 0 || Array.Exists(_groups, group => group.Contains(a) && group.Contains(b)));

    private void Send(ScriptedNode sender, string to, Message message)
    {
        var isOutrun = message is PreVote && _campaigner is not null && _campaigner != sender.Id;
        if (isOutrun || !_connections.Contains((sender.Id, to)))
        {
            return;
        }

        var isLost = _droppedLink is var (from, target)
            && (from == "*" || from == sender.Id)
            && (target == "*" || target == to);
        transcript.AddMessage(sender.Id, to, message, sender.Raft!.Status.Terms, isLost);
        if (!isLost)
        {
            _inFlight.Add((sender.Id, to, message is AppendEntries entries ? DropLateEntries(entries) : message));
        }
    }

    // As if the leader had sent those entries in a message of their own, and that had been lost.
    private AppendEntries DropLateEntries(AppendEntries entries) => entries with
    {
        Count = (int)Math.Max(0, Math.Min(entries.LastIndex, _lastDeliveredIndex) - entries.FirstIndex + 1),
        Terms = entries.Terms?.Where(start => start.FirstIndex <= _lastDeliveredIndex).ToList(),
    };

    private void RunUntil(Func<bool> isDone)
    {
        for (var round = 0; round == 0 || !isDone(); round++)
        {
            Assert.True(round < MaxRounds, "The command does not finish.");
            RunRounds(1);
        }
    }

    // In a round, every node takes one step, in which it receives the messages of the previous round.
    private void RunRounds(int count)
    {
        for (var round = 0; round < count; round++)
        {
            _now += RoundTime;
            var arrived = _inFlight;
            _inFlight = [];
            foreach (var node in Running)
            {
                node.Tick(_now);
                foreach (var (from, _, message) in arrived.Where(sent => sent.To == node.Id))
                {
                    node.Raft!.Step(from, message);
                }

                node.ProcessReady();
            }
        }
    }
}
