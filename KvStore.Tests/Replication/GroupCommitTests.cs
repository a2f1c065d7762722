using KvStore.Node.Replication;

namespace KvStore.Tests.Replication;

/// <summary>Whom a batch of writes waits for, and for how long.</summary>
public sealed class GroupCommitTests
{
    private readonly GroupCommit _groupCommit = new();
    private TimeSpan _now;

    [Fact]
    public void A_single_writer_never_waits()
    {
        for (var i = 0; i < 100; i++)
        {
            Assert.True(Next(open: 1, afterMs: 5).Writes <= 1);
            _groupCommit.RecordBatch(1, _now);
        }
    }

    [Fact]
    public void Writers_that_come_back_are_waited_for_but_for_a_tenth()
    {
        (int Writes, TimeSpan Limit) goal = default;
        for (var i = 0; i < 20; i++)
        {
            goal = Next(open: 50, afterMs: 8);
            _groupCommit.RecordBatch(50, _now);
        }

        Assert.Equal(45, goal.Writes);
    }

    [Fact]
    public void Writers_that_have_gone_are_waited_for_once()
    {
        for (var i = 0; i < 100; i++)
        {
            Next(open: 200, afterMs: 8);
            _groupCommit.RecordBatch(200, _now);
        }

        Assert.True(Next(open: 50, afterMs: 8).Writes > 50);
        _groupCommit.RecordBatch(50, _now);

        Assert.Equal(45, Next(open: 50, afterMs: 8).Writes);
    }

    [Fact]
    public void Writers_that_do_not_come_back_are_asked_for_less_and_less_and_again_once_they_do()
    {
        // Fifty open, to followers that are far away, of which one comes at a time.
        var asked = 0;
        for (var i = 0; i < 1_000; i++)
        {
            asked += Next(open: 50, afterMs: 10).Writes > 1 ? 1 : 0;
            _groupCommit.RecordBatch(1, _now);
        }

        Assert.InRange(asked, 10, 40);

        for (var i = 0; i < 100; i++)
        {
            Next(open: 50, afterMs: 10);
            _groupCommit.RecordBatch(50, _now);
        }

        Assert.Equal(45, Next(open: 50, afterMs: 10).Writes);
    }

    private (int Writes, TimeSpan Limit) Next(int open, double afterMs)
    {
        _now += TimeSpan.FromMilliseconds(afterMs);
        return _groupCommit.PlanBatch(open, _now);
    }
}
