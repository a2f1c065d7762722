using KvStore.Node.Execution;
using KvStore.Node.Runtime;

namespace KvStore.Tests.Replication;

public sealed class WriteWaitsTests
{
    private readonly ManualTimestamps _time = new();
    private readonly List<string> _ended = [];
    private readonly WriteWaits _waits;

    public WriteWaitsTests()
    {
        _waits = new(_time) { OnEnded = (_, reason, duration, _) => _ended.Add($"{reason} {duration.TotalSeconds}") };
        Wait(1);
    }

    [Fact]
    public void A_write_is_charged_only_its_own_part_of_what_has_stopped_the_queue()
    {
        _waits.SetQueueWait(WaitReason.ApplyBacklog);
        Wait(1);
        _waits.SetQueueWait(WaitReason.ExclusiveCommand);
        Wait(10);
        var write = Arrive();
        Wait(2);
        _waits.SetQueueWait(WaitReason.LeadershipTransfer);
        Wait(3);

        _waits.Set(write, WaitReason.None);
        Wait(1);
        _waits.Set(Arrive(), WaitReason.None);

        Assert.Equal(["LeadershipTransfer 3", "ExclusiveCommand 2"], _ended);
    }

    [Fact]
    public void A_write_that_is_held_again_for_the_same_reason_has_one_wait()
    {
        var write = Arrive();
        foreach (var reason in new[] { WaitReason.Worker, WaitReason.Quota, WaitReason.Quota, WaitReason.None })
        {
            _waits.Set(write, reason);
            Wait(1);
        }

        Assert.Equal(["Worker 1", "Quota 2"], _ended);
    }

    [Fact]
    public void A_released_write_waits_for_whatever_stops_the_queue()
    {
        var write = Arrive();
        _waits.Set(write, WaitReason.BulkLoad);
        _waits.SetQueueWait(WaitReason.ExclusiveCommand);
        Wait(1);
        _waits.OnReleased(write);
        Wait(5);

        _waits.Set(write, WaitReason.None);

        Assert.Equal(["BulkLoad 1", "ExclusiveCommand 5"], _ended);
    }

    private PendingCommand Arrive() => new(default, _time.GetTimestamp());

    private void Wait(int seconds) => _time.Advance(TimeSpan.FromSeconds(seconds));
}
