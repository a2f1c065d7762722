using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Scenarios for the comparison of state hashes (Rule 21).</summary>
public sealed class ComparisonTests
{
    [Theory]
    [InlineData("follower2")]
    [InlineData("leader")]
    [InlineData("follower1", "leader")]
    public void The_minority_rebuilds(params string[] altered)
    {
        var cluster = new Scenario();
        cluster.Write("leader", count: 3);
        Alter(cluster, altered);

        Scrub(cluster, "follower5");

        Assert.Equal(altered.Length, cluster.World.Counts.Get("StateDiverged"));
        Assert.Empty(GetAlarmed(cluster));
        cluster.Wait(20);
        Simulation.AssertConvergence(cluster.World);
        Assert.All(cluster.World.Machines, machine => Assert.Empty(Divergences.ReadStrayRow(machine)));
        Assert.Equal(altered.Length, cluster.World.Counts.Get(nameof(RaftEvent.RebuildCompleted)));
    }

    [Fact]
    public void Without_a_majority_nothing_is_deleted_and_the_alarm_lasts_until_a_later_pass_agrees()
    {
        var cluster = new Scenario();
        Alter(cluster, "follower1", "follower2", "follower3");
        Scrub(cluster);
        Assert.Equal(6, GetAlarmed(cluster).Count);

        cluster.World.Machines.ForEach(machine => machine.Restart());
        cluster.Wait(10);
        Assert.Equal(6, GetAlarmed(cluster).Count);
        Assert.Equal(0, cluster.World.Counts.Get("StateDiverged"));

        cluster.RestartWithEmptyDisk("follower1");
        cluster.Wait(10);
        Scrub(cluster);

        Assert.Equal(2, cluster.World.Counts.Get("StateDiverged"));
        Assert.Empty(GetAlarmed(cluster));
    }

    [Fact]
    public void A_range_that_lacks_voters_for_a_majority_is_decided_when_they_return()
    {
        var cluster = new Scenario();
        Alter(cluster, "follower1");
        cluster.Crash("follower4", "follower5");
        Scrub(cluster);
        Assert.Equal(4, GetAlarmed(cluster).Count);
        Assert.Equal(0, cluster.World.Counts.Get("StateDiverged"));

        cluster.Start("follower4");
        cluster.Wait(10);

        Assert.Equal(1, cluster.World.Counts.Get("StateDiverged"));
    }

    [Fact]
    public void Comparisons_add_no_log_entries_and_keep_no_view_open()
    {
        var cluster = new Scenario(configure: options => options with { ScrubInterval = TimeSpan.FromSeconds(2) });
        var lastIndex = cluster.LastIndexOf("leader");

        cluster.Wait(11.5);

        Assert.InRange(cluster.World.Counts.Get("ComparisonCompleted"), 4, 6);
        Assert.Equal(lastIndex, cluster.LastIndexOf("leader"));
        Assert.All(cluster.World.Machines, machine => Assert.Equal(0, machine.Disk.OpenViewCount));
    }

    [Fact]
    public void A_pass_completes_although_all_nodes_restart_more_often_than_the_interval_and_than_a_pass_takes()
    {
        var cluster = new Scenario(configure: options => options with
        {
            ScrubInterval = TimeSpan.FromSeconds(30),
            ScrubBytesPerSecond = StateHash.MinRowBytes,
        });
        for (var i = 0; i < 20; i++)
        {
            cluster.Write("leader", key: $"key{i}");
        }

        for (var restart = 0; restart < 7; restart++)
        {
            cluster.Wait(12);
            cluster.World.Machines.ForEach(machine => machine.Restart());
        }

        Assert.NotEqual(0, cluster.World.Counts.Get("ComparisonCompleted"));
    }

    [Fact]
    public void Nodes_agree_while_writes_continue_under_simulated_lag()
    {
        var cluster = new Scenario(configure: options => options with
        {
            MaxDelayMs = 1_000,
            ScrubInterval = TimeSpan.FromSeconds(1),
        });
        var followersThatResponded = new HashSet<string>();
        cluster.World.Network.Filter = (from, _, message) =>
        {
            if (message is HashResponse)
            {
                followersThatResponded.Add(from);
            }

            return true;
        };

        cluster.Write("leader", count: 100);

        Assert.InRange(cluster.World.Counts.Get("ComparisonCompleted"), 3, 11);
        Assert.Equal(5, followersThatResponded.Count);
    }

    // Letters stand for hashes at one index, and digits for hashes at a later one.
    [Theory]
    [InlineData("aaaab", 6, "majority")]
    [InlineData("aa", 2, "majority")]
    [InlineData("baa", 3, "majority")]
    [InlineData("ab", 2, "disputed")]
    [InlineData("aaabbb", 6, "disputed")]
    [InlineData("aabbc", 6, "disputed")]
    [InlineData("aaab", 6, "disputed, repeat")]
    [InlineData("aaa", 6, "repeat")]
    [InlineData("aaa111", 6, "repeat")]
    [InlineData("", 3, "repeat")]
    public void Only_a_majority_of_all_voters_decides(string hashes, int voterCount, string expected)
    {
        var tally = HashTally.Count(
            [.. hashes.Select(hash => new StateHash(char.IsDigit(hash) ? 2 : 1, $"{hash}", null))], voterCount);

        string?[] outcome =
        [
            tally.HasMajority ? "majority" : null,
            tally.IsDisputed ? "disputed" : null,
            tally.IsFinal ? null : "repeat",
        ];
        Assert.Equal(expected, string.Join(", ", outcome.OfType<string>()));
    }

    /// <summary>follower1 gets the request only after it has applied a later entry.</summary>
    internal static void DelayRequestUntilAfterWrite(Scenario cluster)
    {
        Message? delayed = null;
        cluster.World.Network.Filter = (_, to, message) =>
        {
            var isDelayed = to == "follower1" && message is HashRequest;
            delayed ??= isDelayed ? message : null;
            return !isDelayed;
        };
        Scrub(cluster);
        cluster.Write("leader");
        cluster.Wait(2);
        cluster.World.GetMachine("follower1").Post(replica => replica.Receive("leader", delayed!));
        cluster.Wait(1);
    }

    /// <summary>The three wrong nodes outnumber the two correct ones that are running.</summary>
    internal static void AlterHalfAndStopOneOther(Scenario cluster)
    {
        Alter(cluster, "follower1", "follower2", "follower3");
        cluster.Crash("follower4");
        Scrub(cluster);
    }

    private static void Alter(Scenario cluster, params string[] names) =>
        Array.ForEach(names, name => cluster.World.Divergences.Alter(cluster.World.GetMachine(name), "stray"));

    private static void Scrub(Scenario cluster, string node = "leader")
    {
        cluster.World.GetMachine(node).Post(replica => replica.Comparison.RequestScrub());
        cluster.Wait(2);
    }

    private static List<Machine> GetAlarmed(Scenario cluster) =>
        cluster.World.Machines.FindAll(machine => machine.Replica?.Alarms.IsActive(AlarmKind.Divergence) == true);
}
