namespace KvStore.Tests.Integration;

/// <summary>Tests the commands that the Aspire dashboard offers on the cluster and its nodes.</summary>
[Collection(AppHostFixture.Name)]
public sealed class DashboardCommandTests(AppHostFixture fixture, ITestOutputHelper output)
    : AppHostTest(fixture, output)
{
    [Fact]
    public async Task A_follower_can_be_paused_and_resumed()
    {
        var follower = Cluster.Followers[3].Id;
        await Cluster.ExecuteAsync(follower, "pause");
        Assert.Equal("paused", (await Cluster.GetFollowerAsync(follower)).GetString("state"));

        await Cluster.ExecuteAsync(follower, "resume");
        await Cluster.WaitForStableLeaderAsync();
    }

    [Fact]
    public async Task Setting_commands_reach_the_leader_and_report_the_new_value()
    {
        var quorum = await Cluster.ExecuteAsync("kvstore", "set-quorum", ("quorum", 4));
        var lag = await Cluster.ExecuteAsync("kvstore", "set-lag", ("min", 1), ("max", 2));

        Assert.Equal("4 of 5 followers must acknowledge a write.", quorum.Message);
        Assert.Equal("""{"min_delay_ms":1,"max_delay_ms":2}""", lag.Data?.Value);
        Assert.Equal(4, await GetQuorumAsync());
        var reported = await Cluster.Leader.GetJsonAsync("/config/lag");
        Assert.Equal((1, 2), (reported.GetInt64("min_delay_ms"), reported.GetInt64("max_delay_ms")));
    }

    [Fact]
    public async Task A_command_without_its_argument_changes_nothing()
    {
        Assert.False((await Cluster.TryExecuteAsync("kvstore", "set-quorum")).Success);
        Assert.Equal(3, await GetQuorumAsync());
    }

    [Fact]
    public async Task Each_command_that_fails_says_why()
    {
        await AssertFailsAsync("kvstore", "backup", "Backups are not configured. Set BACKUP_URL");
        await AssertFailsAsync("kvstore", "set-quorum", "between 1 and 5", ("quorum", 6));
        await AssertFailsAsync("kvstore", "set-lag", "0 <= minimum <= maximum < 2500 ms", ("min", 9), ("max", 1));
        await AssertFailsAsync("kvstore", "hand-over", "'<b>' is not a follower. Use one of", ("node", "<b>"));
        await AssertFailsAsync("kvstore", "cut-off", "from 1 to 600", ("node", "follower1"), ("seconds", 0));
        await AssertFailsAsync("kvstore", "remove-member", "'absent' is not a member", ("node", "absent"));
        await AssertFailsAsync("leader", "pause", "'leader' is not a follower");
        await AssertFailsAsync("leader", "resume", "'leader' is not a follower");
        await AssertFailsAsync("follower1", "cut-off", "from 1 to 600", ("seconds", 601));

        async Task AssertFailsAsync(string resource, string command, string text, params (string, object)[] arguments)
        {
            var result = await Cluster.TryExecuteAsync(resource, command, arguments);
            Assert.False(result.Success, command);
            Assert.Contains(text, result.Message);
        }
    }

    [Fact]
    public async Task A_node_that_is_stopped_and_started_rejoins_with_its_data()
    {
        var node = Cluster.Followers[2];
        (await Cluster.Primary.Client.PutKeyAsync("before the stop", "1")).AssertOk();

        await Cluster.ExecuteAsync(node.Id, KnownResourceCommands.StopCommand);
        await Cluster.WaitForExitAsync(node);
        (await Cluster.Primary.Client.PutKeyAsync("while stopped", "2")).AssertOk();
        await Cluster.StartAsync(node);
        await Cluster.WaitUntilResourceIsHealthyAsync(node.Id);
        await Cluster.WaitForConvergenceAsync();

        Assert.Equal("1", await node.Client.GetValueAsync("before the stop"));
        Assert.Equal("2", await node.Client.GetValueAsync("while stopped"));
    }

    [Fact]
    public async Task An_isolated_node_rejoins_and_leadership_can_be_transferred()
    {
        var next = Cluster.Followers[0];
        await Cluster.ExecuteAsync(Cluster.Followers[4].Id, "cut-off", ("seconds", 1));
        await Cluster.WaitForStableLeaderAsync();

        await Cluster.ExecuteAsync(next.Id, "hand-over");
        await next.WaitForStatusAsync("to lead", status => status.GetString("role") == "leader");
        await Cluster.RestorePreferredLeaderAsync(); // Later tests expect the original preferred leader.
    }

    [Fact]
    public async Task After_a_crash_of_the_leader_a_command_waits_for_the_next_one_and_the_node_can_be_restarted()
    {
        var crashed = Cluster.Leader;
        await Cluster.ExecuteAsync(crashed.Id, "crash");
        await Cluster.WaitForExitAsync(crashed);

        await Cluster.ExecuteAsync("kvstore", "set-lag", ("min", 1), ("max", 2));

        await Cluster.WaitForAsync("kvstore", row => row.Properties.Any(
            property => $"{property.Value}".StartsWith($"Start {crashed.Id}.", StringComparison.Ordinal)));
        await Cluster.StartAsync(crashed);
        await Cluster.WaitForStableLeaderAsync();
    }

    private async Task<long> GetQuorumAsync() =>
        (await Cluster.Leader.GetJsonAsync("/config/quorum")).GetInt64("quorum");
}
