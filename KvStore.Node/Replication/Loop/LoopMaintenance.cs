using KvStore.Node.Execution;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The periodic work beside the replication loop. It sweeps expired keys, which reads the disk and therefore runs on
/// the thread pool. It also makes room in the cache for RocksDB, updates the keys' idle times, and samples the
/// followers' lag for the metrics.
/// </summary>
internal sealed class LoopMaintenance(
    Replica replica, LoopThread thread, ClientPause pause, IdleTimes idleTimes, TimeProvider time) : IDisposable
{
    private static readonly TimeSpan SweepInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan BacklogSweepInterval = TimeSpan.FromMilliseconds(10);

    private readonly CancellationTokenSource _stopping = new();
    private readonly IdleTimeUpdater _idleTimeUpdater = new(idleTimes, replica.Store.State, replica.ReadIndexes);
    private Task _running = Task.CompletedTask;
    private volatile IReadOnlyList<(string Id, long Entries, Func<TimeSpan> Age)> _followerLags = [];

    public void Start()
    {
        replica.Writes.Evictor.IsPaused = () => pause.IsActive;
        using var detached = ExecutionContext.SuppressFlow();
        _running = Task.WhenAll(Task.Run(RunAsync), Task.Run(MaintainSearchAsync));
    }

    /// <summary>Returns each follower's lag; nothing unless this node leads. It can read the disk.</summary>
    public IEnumerable<(string Follower, long Entries, TimeSpan Age)> GetFollowerLags() =>
        _followerLags.Select(lag => (lag.Id, lag.Entries, lag.Age()));

    /// <summary>Stops the work, and waits for a sweep that is reading the store.</summary>
    public void Dispose()
    {
        _stopping.Cancel();
        _running.Wait();
        _stopping.Dispose();
    }

    private void SampleFollowerLags()
    {
        var followers = replica.Status is { IsLeader: true } status ? status.Peers : [];
        _followerLags =
            [.. followers.Select(peer => (peer.NodeId, peer.LagEntries, replica.Views.CreateLagReader(peer)))];
    }

    // Apart from the rest, because each round of linking vectors into a graph takes seconds.
    private async Task MaintainSearchAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                if (replica.Search.Tidy())
                {
                    await Task.Factory.StartNew(
                        () => replica.Search.LinkVectors(_stopping.Token),
                        CancellationToken.None,
                        TaskCreationOptions.LongRunning,
                        TaskScheduler.Default);
                }

                await Task.Delay(SweepInterval, time, _stopping.Token)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (Exception e)
            {
                thread.FailFast($"the maintenance of its search indexes failed: {e}");
            }
        }
    }

    private async Task RunAsync()
    {
        for (var round = 0L; !_stopping.IsCancellationRequested; round++)
        {
            try
            {
                var hasBacklog = !pause.IsActive && replica.Writes.Expiration.Sweep(replica.Status.IsLeader);
                hasBacklog |= !pause.IsActive && replica.Writes.IndexBuilds.Advance(replica.Status.IsLeader);
                if (!hasBacklog || round % (SweepInterval.Ticks / BacklogSweepInterval.Ticks) == 0)
                {
                    replica.Store.State.FitCacheToEngine(); // It visits every file.
                    _idleTimeUpdater.Update(replica.Status);
                }

                if (replica.Status.IsLeader || _followerLags.Count > 0)
                {
                    replica.Post(_ => SampleFollowerLags());
                }

                await Task.Delay(hasBacklog ? BacklogSweepInterval : SweepInterval, time, _stopping.Token)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (StorageException e)
            {
                thread.FailFast(e);
            }
            catch (Exception e)
            {
                thread.FailFast($"its periodic maintenance failed: {e}");
            }
        }
    }
}
