using KvStore.Node.Replication;
using KvStore.Node.Transport;

namespace KvStore.Tests.Replication;

/// <summary>Who may wait for the disk.</summary>
public sealed class LoopOutputTests
{
    [Fact]
    public async Task Only_threads_of_the_pool_read_the_disk_where_they_are_and_only_a_few()
    {
        using var threads = new SocketThreads(isEnabled: false);
        using var output = new LoopOutput([], new LoopSignal(poller: null), threads);

        using var own = await Task.Factory.StartNew(
            output.TryAcquireDiskReadPermit, default, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        var places =
            await Task.Run(() => Enumerable.Range(0, 100).Select(_ => output.TryAcquireDiskReadPermit()).ToList());
        places.ForEach(place => place.Dispose());
        using var next = await Task.Run(output.TryAcquireDiskReadPermit);

        Assert.Equal((false, 16, true), (own.IsAcquired, places.Count(place => place.IsAcquired), next.IsAcquired));
    }
}
