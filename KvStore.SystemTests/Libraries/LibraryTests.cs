using StackExchange.Redis;

namespace KvStore.SystemTests.Libraries;

/// <summary>
/// Runs popular Redis libraries for .NET against the nodes across a failover, each as its quick start describes.
/// </summary>
[Collection(AppHostFixture.Name)]
public sealed class LibraryTests(AppHostFixture fixture, SharedFailover failover, ITestOutputHelper output)
    : AppHostTest(fixture, output), IClassFixture<SharedFailover>
{
    internal static readonly Dictionary<string, LibraryScenario> Scenarios = new()
    {
        ["CSRedisCore"] = Clients.CsRedisAsync,
        ["IDistributedCache"] = Caches.DistributedCacheAsync,
        ["HybridCache"] = Caches.HybridAsync,
        ["FusionCache"] = Caches.FusionAsync,
        ["sessions and DataProtection"] = WebApplications.SessionsAsync,
        ["output caching"] = WebApplications.OutputCacheAsync,
        ["SignalR"] = WebApplications.SignalRAsync,
        ["RedLock.net"] = Locks.RedLockAsync,
        ["DistributedLock"] = Locks.DistributedLockAsync,
        ["RedisRateLimiting"] = RateLimits.FixedWindowAsync,
        ["Hangfire"] = Jobs.HangfireAsync,
        ["Orleans"] = Grains.OrleansAsync,
        ["Redis.OM on hashes"] = ObjectMapping.HashesAsync,
        ["Redis.OM on JSON"] = ObjectMapping.JsonAsync,
        ["NRedisStack in RESP2"] = target => Searches.NRedisStackAsync(target, RedisProtocol.Resp2),
        ["NRedisStack in RESP3"] = target => Searches.NRedisStackAsync(target, RedisProtocol.Resp3),
    };

    public static TheoryData<string> Names => [.. Scenarios.Keys];

    [Theory]
    [MemberData(nameof(Names))]
    public Task A_library_keeps_working_when_the_leader_is_killed(string library) =>
        failover.VerifyAsync(library, new RedisTarget(Cluster, IsPrimaryEndpoint: false), Scenarios);
}
