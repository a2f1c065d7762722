using KvStore.Node.Replication;
using KvStore.Transport;

namespace KvStore.Tests.Replication;

/// <summary>Tests which threads are allowed to block on the disk.</summary>
public sealed class NodeThreadsTests
{
    [Fact]
    public async Task Disk_read_permits_are_limited_and_granted_only_to_thread_pool_threads()
    {
        using var threads = new SocketThreads(isEnabled: false);
        using var workers = new NodeThreads(new LoopSignal(poller: null), threads);

        using var onDedicatedThread = await Task.Factory.StartNew(
            workers.TryAcquireDiskReadPermit, TestRun.Token, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        var permits =
            await Task.Run(() => Enumerable.Range(0, 100).Select(_ => workers.TryAcquireDiskReadPermit()).ToList());
        permits.ForEach(permit => permit.Dispose());
        using var afterRelease = await Task.Run(workers.TryAcquireDiskReadPermit);

        Assert.False(onDedicatedThread.IsAcquired);
        Assert.Equal(16, permits.Count(permit => permit.IsAcquired));
        Assert.True(afterRelease.IsAcquired);
    }
}
