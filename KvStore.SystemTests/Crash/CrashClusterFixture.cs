using KvStore.Tests.Integration;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// A separate cluster for the crash rounds, on a disk that can be filled, and with a scrub every few seconds. Other
/// tests do not share it, because fake clocks slow it down and repeated crashes lengthen its failback backoff.
/// <c>KVSTORE_CRASH_TLS=1</c> enables TLS.
/// </summary>
public sealed class CrashClusterFixture : ClusterFixture
{
    protected override Task<Cluster> StartClusterAsync() => Cluster.StartNewAsync(
        mountSmallDisk: true,
        useTls: Environment.GetEnvironmentVariable("KVSTORE_CRASH_TLS") == "1",
        settings: new() { ["SCRUB_INTERVAL_SECONDS"] = "3", ["SCRUB_RATE_MB"] = "64" });
}
