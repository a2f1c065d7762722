using KvStore.Node.Replication;
using KvStore.Node.Transport;

namespace KvStore.Tests.Replication;

/// <summary>Who may wait for the disk.</summary>
public sealed class LoopOutputTests
{
    [Fact]
    public async Task Only_threads_of_the_pool_read_the_disk_where_they_are_and_only_a_few()
    {
        using var threads = new SocketThreads(isUsed: false);
        using var output = new LoopOutput([], new LoopSignal(poller: null), threads);

        using var own = await Task.Factory.StartNew(
            output.TryTakeDiskPlace, default, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        var places = await Task.Run(() => Enumerable.Range(0, 100).Select(_ => output.TryTakeDiskPlace()).ToList());
        places.ForEach(place => place.Dispose());
        using var next = await Task.Run(output.TryTakeDiskPlace);

        Assert.Equal((false, 16, true), (own.IsHeld, places.Count(place => place.IsHeld), next.IsHeld));
    }
}
