using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Libraries;

/// <summary>
/// What .NET applications have a Redis for, by the libraries that they do it with, used as the first page of each
/// shows.
/// </summary>
[Collection(IntegrationTests.Name)]
public sealed class LibraryTests(ClusterFixture fixture, SharedFailover failover, ITestOutputHelper output)
    : ClusterTest(fixture, output), IClassFixture<SharedFailover>
{
    private static readonly Dictionary<string, LibraryScenario> Libraries = new()
    {
        ["CSRedisCore"] = Clients.CsRedisAsync,
        ["IDistributedCache"] = Caches.DistributedAsync,
        ["HybridCache"] = Caches.HybridAsync,
        ["FusionCache"] = Caches.FusionAsync,
        ["sessions and DataProtection"] = WebApplications.KeepSessionsAsync,
        ["output caching"] = WebApplications.CacheOutputAsync,
        ["SignalR"] = WebApplications.SendMessagesAsync,
        ["RedLock.net"] = Locks.RedLockAsync,
        ["DistributedLock"] = Locks.DistributedAsync,
        ["RedisRateLimiting"] = RateLimits.FixedWindowAsync,
        ["Hangfire"] = Jobs.HangfireAsync,
        ["Orleans"] = Grains.OrleansAsync,
    };

    public static TheoryData<string> Names => [.. Libraries.Keys];

    [Theory]
    [MemberData(nameof(Names))]
    public Task A_library_does_its_work_and_goes_on_when_the_leader_is_killed(string library) =>
        failover.VerifyAsync(library, Cluster, Libraries);
}
