namespace KvStore.Tests.Raft;

/// <summary>
/// Entries gather for followers that no write waits for, or that have many to write. One that falls behind is replaced.
/// </summary>
public sealed class SpareFollowersTests
{
    private static readonly string[] Nodes = ["a", "b", "c", "d", "e", "f"];

    private readonly Dictionary<string, RaftNode> _nodes = Nodes.ToDictionary(id => id, Make);
    private readonly HashSet<string> _silent = [];
    private TimeSpan _now;

    public SpareFollowersTests()
    {
        foreach (var node in _nodes.Values)
        {
            node.Tick(_now, 0);
            Array.ForEach(
                [.. Nodes.Where(other => other != node.Options.NodeId)], other => node.SetConnected(other, true));
        }

        while (_nodes["a"].Followers?.All(follower => follower.MatchIndex == _nodes["a"].LastIndex) != true)
        {
            Pass(TimeSpan.FromMilliseconds(100));
        }
    }

    [Fact]
    public void So_many_as_a_write_waits_for_get_it_at_once()
    {
        Pass(LeaderState.SpareFollowerInterval * 2);
        Write();
        Assert.Equal(5, CountOfThoseWhoHaveAll()); // The first after a while.
        Pass(TimeSpan.FromMilliseconds(1));

        Write();
        Assert.Equal(3, CountOfThoseWhoHaveAll());

        Assert.InRange(_nodes["a"].NextTimer - _now, TimeSpan.Zero, LeaderState.SpareFollowerInterval);
        Pass(LeaderState.SpareFollowerInterval);
        Assert.Equal(5, CountOfThoseWhoHaveAll());
    }

    [Fact]
    public void Others_take_the_place_of_who_falls_behind()
    {
        _silent.Add("b");
        Write();
        Pass(LeaderState.SpareFollowerInterval);

        Write();

        Assert.Equal(["c", "d", "e"], _nodes["a"].Followers!.Where(HasAll).Select(follower => follower.Peer.Id));
    }

    [Fact]
    public void What_gathers_for_a_follower_does_not_wait_for_answers_from_far_away()
    {
        var leader = _nodes["a"];
        _silent.Add("b");
        while (leader.Followers![0].NextIndex > leader.LastIndex)
        {
            Write();
            Assert.InRange(leader.LastIndex, 0, 100);
        }

        Pass(LeaderState.BatchingInterval);

        Assert.Equal(leader.LastIndex + 1, leader.Followers![0].NextIndex);
    }

    private static RaftNode Make(string id)
    {
        var config = new ClusterConfig(
            "c", new ClusterSettings(3, 0, 0, "a"), [.. Nodes.Select(node => new Voter(node, $"disk {node}"))]);
        var saved =
            new HardState(Term: 1, ClusterId: "c", CommitIndex: 1) { Terms = [new(1, 1)], Configs = [new(1, config)] };
        var options = new RaftOptions { NodeId = id, Nodes = Nodes };
        return new RaftNode(options, $"disk {id}", saved, new LogBounds(1, 1, 1, 0, [(1, 100)]), new Random(1));
    }

    private bool HasAll(Progress follower) => follower.MatchIndex == _nodes["a"].LastIndex;

    private int CountOfThoseWhoHaveAll() => _nodes["a"].Followers!.Count(HasAll);

    private void Write()
    {
        _nodes["a"].Propose(1, 100);
        Pass(TimeSpan.Zero);
    }

    // Time passes, and then messages go to and fro until nobody has one.
    private void Pass(TimeSpan time)
    {
        _now += time;
        for (var isMore = true; isMore;)
        {
            isMore = false;
            foreach (var (id, node) in _nodes)
            {
                node.Tick(_now, (long)_now.TotalMilliseconds);
                var ready = node.Ready();
                var sent = ready.Messages.Concat(ready.MessagesAfterSync).ToList();
                node.Advance(TimeSpan.Zero, durableIndex: 1);
                foreach (var (to, message) in sent.Where(message =>
                    !_silent.Contains(id) && !_silent.Contains(message.To)))
                {
                    _nodes[to].Step(id, message);
                    isMore = true;
                }
            }
        }
    }
}
