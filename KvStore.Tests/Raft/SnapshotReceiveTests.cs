namespace KvStore.Tests.Raft;

/// <summary>Which parts of snapshots a node hands to its store, which has room for one at a time.</summary>
public sealed class SnapshotReceiveTests
{
    private static readonly string[] Nodes = ["a", "b", "c"];
    private static readonly ClusterConfig Config =
        new("c", new ClusterSettings(1, 0, 0, "a"), [.. Nodes.Select(id => new Voter(id, $"disk {id}"))]);
    private static readonly LogPosition End = new(1, 1);

    private readonly RaftNode _node = new(
        new RaftOptions { NodeId = "a", Nodes = Nodes }, "disk a",
        new HardState(Term: 1, ClusterId: "c", CommitIndex: 1) { Terms = [new(1, 1)], Configs = [new(1, Config)] },
        new LogBounds(1, 1, 1, 0, [(1, 100)]), new Random(1));

    public SnapshotReceiveTests()
    {
        _node.Tick(TimeSpan.Zero, 0);
        _node.SetConnected("b", true);
        _node.SetConnected("c", true);
    }

    [Fact]
    public void The_next_snapshot_does_not_begin_in_the_step_that_puts_one_in_place()
    {
        Hear("b", new Probe([new(1, 1)], LastIndex: 30, Number: 1, HasMajority: true, Config));
        var whole = Part(index: 10, id: 1, number: 0) with { IsLast = true };
        var next = Part(index: 20, id: 2, number: 0);

        Hear("b", whole);
        Hear("b", next);
        Assert.Equal([whole], Step().Taken);

        Hear("b", next);
        Assert.Equal([next], Step().Taken);
    }

    [Fact]
    public void Parts_of_two_snapshots_at_one_index_are_not_mixed()
    {
        foreach (var (from, id, number) in new[] { ("b", 1, 0), ("c", 2, 0), ("b", 1, 1), ("c", 2, 1) })
        {
            Hear(from, Part(index: 10, id, number) with { RequesterPosition = End, MatchIndex = 1 });
        }

        Assert.Equal([(1, 0), (2, 0), (2, 1)], Step().Taken.Select(part => ((int)part.SnapshotId, part.ChunkNumber)));
    }

    [Fact]
    public void A_snapshot_is_not_fetched_anew_until_its_parts_stop_coming()
    {
        Assert.True(FetchesAt(second: 0));
        for (var number = 0; number < 10; number++)
        {
            Hear("b", Part(index: 10, id: 1, number) with { RequesterPosition = End, MatchIndex = 1 });
            Assert.False(FetchesAt(second: number + 1));
        }

        Assert.True(FetchesAt(second: 11));
    }

    private static InstallSnapshot Part(long index, long id, int number) =>
        new(index, number, [new(1, 1)], Config) { SnapshotId = id };

    private bool FetchesAt(int second)
    {
        _node.Tick(TimeSpan.FromSeconds(second), 0);
        var asked = Step().Sent.OfType<PreVote>().First();
        Hear(
            "b",
            new PreVoteResponse(
                IsGranted: false, HasNewerLog: true, new(1, 10), BelongsToCluster: true, asked.RequestId, default));
        return Step().Sent.OfType<FetchRequest>().Any();
    }

    private void Hear(string from, Message message)
    {
        message.ClusterId = "c";
        message.Term = 1;
        message.StoreId = $"disk {from}";
        message.CommitIndex = 1;
        _node.Step(from, message);
    }

    private (List<InstallSnapshot> Taken, List<Message> Sent) Step()
    {
        var ready = _node.Ready();
        var taken = ready.LogChanges.OfType<LogChange.InstallChunk>().Select(install => install.Chunk).ToList();
        var sent = ready.Messages.Select(sent => sent.Message).ToList();
        _node.Advance(TimeSpan.Zero, durableIndex: 1);
        return (taken, sent);
    }
}
