namespace KvStore.Tests.Cli;

/// <summary><c>kvstore member sync</c> against three nodes with a secret and a write quorum of 2.</summary>
public sealed class MemberSyncCommandTests : IAsyncLifetime
{
    private const string Secret = "test cluster secret";

    private readonly TestCluster _cluster = new() { Size = 3, Secret = Secret, Settings = { ["WRITE_QUORUM"] = "2" } };

    public ValueTask InitializeAsync() => _cluster.InitializeAsync();

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task The_cluster_shrinks_to_one_node_and_grows_back()
    {
        var shrunk = (await SyncAsync("follower2", "--write-quorum 0")).AssertSuccess();
        Assert.Matches(@"(?s)from 2 to 1\..*Removed follower1\..*Removed leader\.", shrunk.Error);
        Assert.Contains("1 voter. Write quorum: 0.", shrunk.Output, StringComparison.Ordinal);

        var grown = (await SyncAsync("follower2,follower1,leader", "--write-quorum 2")).AssertSuccess();
        Assert.Contains("3 voters. Write quorum: 2.", grown.Output, StringComparison.Ordinal);

        var repeated = (await SyncAsync("follower2,follower1,leader", "--write-quorum 2")).AssertSuccess();
        Assert.DoesNotMatch("Added|Removed|Changed", repeated.Error);
    }

    [Fact]
    public async Task The_default_write_quorum_can_be_restored_and_replaced_by_an_equal_number()
    {
        var reset = (await SyncAsync("leader,follower1", "--write-quorum default")).AssertSuccess();
        Assert.Matches(@"(?s)from 2 to the default, now 1\..*Removed follower2\.", reset.Error);
        Assert.True(await IsDefaultAsync());

        var repeated = (await SyncAsync("leader,follower1", "--write-quorum default")).AssertSuccess();
        Assert.DoesNotContain("Changed", repeated.Error, StringComparison.Ordinal);

        (await SyncAsync("leader,follower1", "--write-quorum 1")).AssertSuccess();
        Assert.False(await IsDefaultAsync());
    }

    [Fact]
    public async Task Without_catching_up_the_default_is_restored_only_if_it_is_no_raise()
    {
        const string Ids = "leader,follower1,follower2,fourth";
        await _cluster.AddNodeAsync("fourth");
        await _cluster.SetQuorumAsync(1);

        var kept = (await SyncAsync(Ids, "--write-quorum default --skip-catch-up")).AssertSuccess();
        Assert.Contains("4 voters. Write quorum: 1.", kept.Output, StringComparison.Ordinal);
        Assert.False(await IsDefaultAsync());

        await _cluster.SetQuorumAsync(2);
        (await SyncAsync(Ids, "--write-quorum default --skip-catch-up")).AssertSuccess();
        Assert.True(await IsDefaultAsync());
    }

    [Fact]
    public async Task Nothing_is_removed_or_raised_until_the_new_member_votes()
    {
        (await SyncAsync("leader,follower1,new", "--max-time 2")).AssertError(1, "Gave up after 2 s.");

        var result = await SyncAsync("leader,follower1,follower2,new", "--write-quorum 3 --skip-catch-up");

        Assert.Contains("3 voters and 1 learner. Write quorum: 2.", result.AssertSuccess().Output);
    }

    [Fact]
    public async Task A_removal_that_would_lose_the_quorum_fails_with_the_reason()
    {
        await _cluster.StopNodeAsync("follower1");
        await WaitUntilUnreachableAsync("follower1");

        var result = await SyncAsync("leader,follower1", "--write-quorum 1");

        result.AssertError(1, "Start or remove follower1 first.");
    }

    [Fact]
    public async Task An_unreachable_member_is_removed_before_the_others()
    {
        await _cluster.StopNodeAsync("follower2");
        await WaitUntilUnreachableAsync("follower2");

        var result = await SyncAsync("leader", "--write-quorum 0");

        Assert.Matches(@"(?s)Removed follower2\..*Removed follower1\.", result.AssertSuccess().Error);
    }

    [Fact]
    public async Task A_refused_removal_leaves_a_write_quorum_that_suits_the_remaining_voters()
    {
        await _cluster.AddNodeAsync("fourth");
        await _cluster.AddNodeAsync("fifth");
        foreach (var id in new[] { "follower1", "follower2" })
        {
            await _cluster.StopNodeAsync(id);
            await WaitUntilUnreachableAsync(id);
        }

        var result = await SyncAsync("leader,follower1,follower2", "--write-quorum 1");

        result.AssertError(1, "Start or remove follower1, follower2 first.");
        Assert.Equal(2, (await _cluster.Client.GetJsonAsync("/replication")).GetInt64("write_quorum"));
    }

    [Fact]
    public async Task The_command_waits_for_a_cluster_that_has_not_started()
    {
        await _cluster.StopAllAsync();
        (await SyncAsync("leader,follower1,follower2", "--max-time 0.5")).AssertError(1, "Gave up after 0.5 s.");
    }

    private async Task WaitUntilUnreachableAsync(string id) => await _cluster.WaitForFollowerAsync(
        id, follower => follower.GetString("state") == "unreachable", $"{id} to be unreachable");

    private async Task<bool> IsDefaultAsync() =>
        (await _cluster.Client.GetJsonAsync("/replication")).GetProperty("write_quorum_is_default").GetBoolean();

    private Task<CliResult> SyncAsync(string ids, string options)
    {
        var members = string.Join(',', ids.Split(',').Select(id => $"{id}={_cluster.GetUrl(id)}"));
        return KvStoreCli.RunAsync(
            ["member", "sync", members, .. options.Split(' ')],
            new() { ["CLUSTER_SECRET"] = Secret, ["NODES"] = members });
    }
}
