using System.Net;
using System.Text.Json;
using KvStore.Node.Replication;
using KvStore.Tests.Storage;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Api;

/// <summary>Tests the scrub on two nodes, which can detect damage but have no quorum to repair it.</summary>
public sealed class ScrubEndpointTests : IAsyncLifetime
{
    private const string FollowerId = "follower1";

    private readonly TestCluster _cluster = new() { Size = 2 };

    private HttpClient Follower => _cluster.Followers[0].Client;

    public async ValueTask InitializeAsync()
    {
        await _cluster.InitializeAsync();
        (await _cluster.Client.PutKeyAsync("key", "value")).AssertOk();
        await _cluster.WaitForConvergenceAsync();
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task A_request_to_any_node_scrubs_all_and_is_remembered_after_a_restart()
    {
        var lastIndex = await _cluster.GetLastIndexAsync();

        Assert.Equal(HttpStatusCode.Accepted, (await Follower.PostAdminAsync("/admin/scrub")).Status);

        await _cluster.Client.WaitUntilScrubbedAsync();
        var status = await Follower.WaitUntilScrubbedAsync();
        Assert.Equal(lastIndex, await _cluster.GetLastIndexAsync());
        Assert.Contains("kvstore_scrub_age_seconds{", (await Follower.FetchAsync("/metrics")).Text);

        await _cluster.StopNodeAsync(FollowerId);
        await _cluster.StartNodeAsync(FollowerId);
        Assert.Equal($"{status}", $"{await Follower.GetJsonAsync("/admin/scrub")}");
    }

    [Fact]
    public async Task A_flipped_bit_in_a_file_that_is_never_read_is_reported_as_damage()
    {
        var manifest = Directory.GetFiles(Path.Combine(_cluster.GetDataDirectory(FollowerId), "db"), "MANIFEST-*");
        BitRot.Flip(manifest.Single(), offset: 20);

        await _cluster.PostAdminAsync("/admin/scrub");

        var loop = _cluster.Followers[0].Services.GetRequiredService<ReplicationLoop>();
        var damage = await Eventually.WaitForAsync(
            () => loop.QueryAsync(replica => replica.Health.Damage),
            damage => damage is not null,
            _ => "none",
            "damage");
        Assert.Contains(manifest.Single(), damage);
    }

    [Fact]
    public async Task A_scheduled_comparison_without_a_majority_raises_the_alarm_and_deletes_nothing()
    {
        await _cluster.StopAllAsync();
        BitRot.AlterValue(_cluster.GetDataDirectory(FollowerId), "key", "altered");
        _cluster.Settings["SCRUB_INTERVAL_SECONDS"] = "1";
        await _cluster.InitializeAsync();

        await WaitForAlarmAsync(_cluster.Client, "divergence");
        await WaitForAlarmAsync(Follower, "divergence");

        Assert.Equal("value", await _cluster.Client.GetValueAsync("key"));
        Assert.Equal("altered", await Follower.GetValueAsync("key"));
    }

    private static Task<JsonElement> WaitForAlarmAsync(HttpClient node, string kind) => Eventually.WaitForAsync(
        () => node.GetJsonAsync("/replication"),
        status => status.GetArray("alarms").Any(alarm => alarm.GetString("kind") == kind),
        status => $"{status}",
        $"the {kind} alarm");
}
