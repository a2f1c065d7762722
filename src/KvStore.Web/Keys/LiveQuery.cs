using KvStore.Client;

namespace KvStore.Web.Keys;

/// <summary>Repeats a <see cref="DataQuery"/> whenever its result may have changed.</summary>
internal sealed class LiveQuery(NodeClient nodes, Func<ClusterStatus> getCluster)
{
    // These bound the load that one page puts on a cluster with many writes or large values.
    private const int PausePerLoad = 3;
    private static readonly TimeSpan MinInterval = TimeSpan.FromMilliseconds(300);
    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(2);

    /// <summary>The longest wait for a change. No watch reports the TTLs, other databases or nodes' health.</summary>
    public TimeSpan WatchTimeout { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>Returns the nodes of a shard by its name, or null if they are unknown.</summary>
    public Func<string?, ClusterStatus?> FindShard { get; init; } = _ => null;

    /// <summary>The keys for the first result, so that a value need not wait for a search again; or null.</summary>
    public DataView? KnownList { get; init; }

    /// <summary>Returns the pause after a load. Unless it has searched, it may only have waited for a node.</summary>
    public static TimeSpan GetPause(TimeSpan loadTime, bool isSearch = false)
    {
        var pause = MinInterval + (PausePerLoad * loadTime);
        return pause < MaxPause || isSearch ? pause : MaxPause;
    }

    /// <summary>Reports results and errors on the caller's context, and returns when it is canceled.</summary>
    public async Task RunAsync(
        DataQuery query, Action<DataView> onResult, Action<string> onError, CancellationToken cancellationToken)
    {
        var list = KnownList;
        while (!cancellationToken.IsCancellationRequested)
        {
            try
            {
                var startedAt = Stopwatch.GetTimestamp();
                var view = await DataView.LoadAsync(nodes, getCluster(), FindShard, query, list, cancellationToken);
                cancellationToken.ThrowIfCancellationRequested();
                query = view.Query;
                list = null;
                onResult(view);
                var pause = GetPause(Stopwatch.GetElapsedTime(startedAt), isSearch: query.Index is not null);
                await Task.Delay(pause, cancellationToken);
                if (!view.Replicas.Any(view.IsStale))
                {
                    await WaitForChangeAsync(view, cancellationToken);
                }
            }
            catch (NodeException e) when (!cancellationToken.IsCancellationRequested)
            {
                onError(e.Message);
                await Task.Delay(MinInterval, cancellationToken).ConfigureAwait(
                    ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
            }
            catch (Exception e) when (e is OperationCanceledException or NodeException)
            {
                // The query has been replaced, or the page closed.
            }
        }
    }

    private async Task WaitForChangeAsync(DataView view, CancellationToken cancellationToken)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(WatchTimeout);
        try
        {
            await new DataClient(nodes, view.Query.Database)
                .WaitForChangeAsync(view.Source.Address, view.Query.Prefix, view.Keys.Version, timeout.Token);
        }
        catch (Exception e) when (e is OperationCanceledException or NodeException)
        {
            // If the node has no room for another watcher, the page polls. The next read reports any other failure.
        }
    }
}
