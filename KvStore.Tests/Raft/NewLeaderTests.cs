namespace KvStore.Tests.Raft;

/// <summary>Whether a majority follows a leader that has just been elected, by fewer than all.</summary>
public sealed class NewLeaderTests
{
    private static readonly string[] Nodes = ["a", "b", "c", "d", "e", "f"];

    private readonly RaftNode _node;
    private readonly long _term = 2;

    public NewLeaderTests()
    {
        var config = new ClusterConfig(
            "c", new ClusterSettings(3, 0, 0, "a"), [.. Nodes.Select(node => new Voter(node, $"disk {node}"))]);
        var saved =
            new HardState(Term: 1, ClusterId: "c", CommitIndex: 1) { Terms = [new(1, 1)], Configs = [new(1, config)] };
        _node = new RaftNode(
            new RaftOptions { NodeId = "b", Nodes = Nodes },
            "disk b",
            saved,
            new LogBounds(1, 1, 1, 0, [(1, 100)]),
            new Random(1));
        _node.Tick(TimeSpan.Zero, 0);
        Array.ForEach([.. Nodes.Where(other => other != "b")], other => _node.SetConnected(other, true));

        // The leader before stops, and hands over.
        Hear("a", new Probe([new(1, 1)], LastIndex: 1, Number: 1, HasMajority: true, config));
        Hear("a", new TimeoutNow());
        Step(TimeSpan.Zero);
        _term = _node.Term;
        Array.ForEach(["a", "c", "d"], voter => Hear(voter, new VoteResponse(IsGranted: true, IsLearner: false)));
        Assert.Equal(Role.Leader, _node.Role);
    }

    [Fact]
    public void Who_has_had_no_time_to_answer_is_not_taken_to_be_silent()
    {
        _node.SetConnected("a", false);
        _node.SetConnected("c", false);
        _node.SetConnected("c", true);

        var said = Step(TimeSpan.FromMilliseconds(100))
            .Select(message => (message as Probe)?.HasMajority)
            .OfType<bool>();

        Assert.NotEmpty(said);
        Assert.DoesNotContain(false, said); // Or the others elect another one at once.
    }

    [Fact]
    public void Who_is_silent_for_longer_follows_it_no_more()
    {
        _node.SetConnected("a", false);

        Step(RaftState.ResponseTimeout);

        Assert.False(_node.HasActiveLeader);
    }

    private void Hear(string from, Message message)
    {
        message.ClusterId = "c";
        message.Term = _term;
        message.StoreId = $"disk {from}";
        message.CommitIndex = 1;
        _node.Step(from, message);
    }

    private List<Message> Step(TimeSpan now)
    {
        _node.Tick(now, 0);
        var ready = _node.Ready();
        List<Message> sent = [.. ready.Messages.Concat(ready.MessagesAfterSync).Select(sent => sent.Message)];
        _node.Advance(TimeSpan.Zero, durableIndex: 1);
        return sent;
    }
}
