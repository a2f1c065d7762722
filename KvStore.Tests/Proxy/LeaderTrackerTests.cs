using KvStore.Tests.Api;

namespace KvStore.Tests.Proxy;

public sealed class LeaderTrackerTests
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task Follows_the_leader_and_retires_its_predecessor()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 3 });
        await using var proxy = await TestProxy.StartAsync(cluster);
        var first = await proxy.Tracker.WaitForLeaderAsync(Timeout, default);
        Assert.Equal(cluster.Leader.Address, first!.Address);
        Assert.Equal(cluster.GetRedisPort("leader"), first.RedisEndPoint!.Port);

        proxy.Tracker.ReportFailure(first);
        Assert.Same(first, await proxy.Tracker.WaitForLeaderAsync(Timeout, default));

        await cluster.StopNodeAsync("leader");
        await Assert.ThrowsAsync<TaskCanceledException>(() => Task.Delay(Timeout, first.Retired));
        var second = await proxy.Tracker.WaitForLeaderAsync(Timeout, default);
        Assert.True(second!.Term > first.Term);
    }
}
