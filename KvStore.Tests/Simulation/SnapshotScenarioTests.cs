namespace KvStore.Tests.Simulation;

/// <summary>
/// Snapshots that take seconds: each row is a part of its own, and the log reaches back a few entries.
/// </summary>
public sealed class SnapshotScenarioTests
{
    private const int Keys = 60;

    private readonly Scenario _it = new(logBytes: 200);
    private readonly List<(string From, InstallSnapshot Part)> _parts = [];

    public SnapshotScenarioTests()
    {
        _it.Crash("follower1");
        for (var key = 0; key < Keys; key++)
        {
            _it.Write("leader", key: $"key {key}");
        }

        _it.Wait(2);
        _it.Write("leader"); // With its fsync the state is on disk, and the log can go.
        _it.World.MaxBackgroundWorkMs = 200;
        _it.World.Network.Filter = (from, _, message) =>
        {
            _parts.AddRange(message is InstallSnapshot part ? [(from, part)] : []);
            return true;
        };
    }

    [Fact]
    public void The_only_node_that_can_be_elected_fetches_one_to_its_end()
    {
        _it.Crash("leader");
        _it.Start("follower1");
        _it.KeepOnlyLinks(
            isSilent: false, ("follower1", "follower2"), ("follower1", "follower3"), ("follower1", "follower4"));
        _it.Wait(20);

        Assert.Equal("follower1", _it.Leader);
        Assert.InRange(_parts.Count, Keys, 2 * Keys);
    }

    [Fact]
    public void The_parts_of_a_leader_that_dies_are_told_from_those_of_the_next()
    {
        _it.Start("follower1");
        _it.Wait(2);
        _it.Crash("leader");
        _it.Wait(20);
        _it.Start("leader");
        Simulation.AssertConvergence(_it.World);

        var snapshots = _parts.Select(sent => (sent.From, Id: sent.Part.SnapshotId)).Distinct().ToList();
        Assert.Equal(2, snapshots.Count);
        Assert.NotEqual(snapshots[0].Id, snapshots[1].Id);
    }

    [Fact]
    public void A_newer_one_that_nobody_sends_any_more_does_not_keep_the_leaders_out()
    {
        var isBegun = false;
        _it.World.Network.Filter = (from, to, message) =>
        {
            if (isBegun || message is not InstallSnapshot first)
            {
                return true;
            }

            isBegun = true;
            _it.World.Network.Send(from, to, first with { Index = first.Index + 1_000, SnapshotId = 1 }, TimeSpan.Zero);
            return false;
        };

        _it.Start("follower1");
        _it.Wait(30);

        Assert.True(isBegun);
        Assert.Equal(_it.LastIndexOf("leader"), _it.LastIndexOf("follower1"));
    }

    [Fact]
    public void A_node_that_stops_lets_go_of_the_state_that_it_was_sending()
    {
        var leader = _it.World.GetMachine("leader");
        _it.Start("follower1");
        _it.Wait(2);
        Assert.Equal(1, leader.Disk.OpenViewCount);

        leader.Replica!.CloseSnapshots();

        Assert.Equal(0, leader.Disk.OpenViewCount);
    }
}
