using KvStore.Node.Execution;
using KvStore.Node.Replication;

namespace KvStore.Tests.Replication;

/// <summary>Tests how many writes a batch waits for under different client behavior.</summary>
public sealed class GroupCommitTests
{
    private readonly GroupCommit _groupCommit = new();
    private TimeSpan _now;

    [Fact]
    public void A_single_writer_never_waits()
    {
        for (var i = 0; i < 100; i++)
        {
            Assert.True(PlanTarget(inFlight: 1, afterMs: 5) <= 1);
            _groupCommit.RecordBatch(1, _now);
        }
    }

    [Fact]
    public void A_batch_waits_for_ninety_percent_of_the_active_writers()
    {
        var target = 0;
        for (var i = 0; i < 20; i++)
        {
            target = PlanTarget(inFlight: 50, afterMs: 8);
            _groupCommit.RecordBatch(50, _now);
        }

        Assert.Equal(45, target);
    }

    [Fact]
    public void Writers_that_have_left_delay_only_one_batch()
    {
        for (var i = 0; i < 100; i++)
        {
            PlanTarget(inFlight: 200, afterMs: 8);
            _groupCommit.RecordBatch(200, _now);
        }

        Assert.True(PlanTarget(inFlight: 50, afterMs: 8) > 50);
        _groupCommit.RecordBatch(50, _now);

        Assert.Equal(45, PlanTarget(inFlight: 50, afterMs: 8));
    }

    [Fact]
    public void Delaying_backs_off_while_batches_stay_small_and_resumes_when_they_fill()
    {
        // With remote followers, 50 writes are in flight but new ones arrive one at a time.
        var delayedBatches = 0;
        for (var i = 0; i < 1_000; i++)
        {
            if (PlanTarget(inFlight: 50, afterMs: 10) > 1)
            {
                delayedBatches++;
            }

            _groupCommit.RecordBatch(1, _now);
        }

        Assert.InRange(delayedBatches, 10, 40);

        for (var i = 0; i < 100; i++)
        {
            PlanTarget(inFlight: 50, afterMs: 10);
            _groupCommit.RecordBatch(50, _now);
        }

        Assert.Equal(45, PlanTarget(inFlight: 50, afterMs: 10));
    }

    // Advances the clock, plans a batch, and returns the number of writes that it waits for.
    private int PlanTarget(int inFlight, double afterMs)
    {
        _now += TimeSpan.FromMilliseconds(afterMs);
        return _groupCommit.PlanBatch(inFlight, _now).Writes;
    }
}
