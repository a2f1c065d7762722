namespace KvStore.SystemTests.Crash;

/// <summary>A Redis client that repeatedly sends very large commands and transactions, to each node in turn.</summary>
internal sealed class HeavyClient : IAsyncDisposable
{
    private const int KeyCount = 20_000;
    private const int TransactionSize = 9_000;

    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(20);

    private readonly ProcessCluster _cluster;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Task _running;

    private HeavyClient(ProcessCluster cluster)
    {
        _cluster = cluster;
        _running = Task.Run(RunAsync);
    }

    public static HeavyClient Start(ProcessCluster cluster) => new(cluster);

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _running;
        _stopping.Dispose();
    }

    private static string[] CreateCommands()
    {
        var keys = Enumerable.Range(0, KeyCount).Select(i => $"heavy-{i}").ToList();
        var counters = keys.ConvertAll(key => $"{key}n");
        var value = new string('v', 50);
        return
        [
            $"MSET {string.Join(' ', keys.Select(key => $"{key} {value}"))}",
            $"MGET {string.Join(' ', keys)}",
            $"EXISTS {string.Join(' ', keys)}",
            $"JSON.SET heavy-document $ [{string.Join(',', keys.Select((_, index) => $"[{index}]"))}]",
            "JSON.ARRAPPEND heavy-document $[0:20000:100] 1",
            "MULTI",
            .. counters.Take(TransactionSize).Select(counter => $"INCR {counter}"),
            "EXEC",
            $"DEL {string.Join(' ', keys.Concat(counters))}",
        ];
    }

    private async Task RunAsync()
    {
        var commands = CreateCommands();
        for (var i = 0; !_stopping.IsCancellationRequested; i++)
        {
            try
            {
                using var client = await _cluster.Nodes[i % _cluster.Nodes.Count].ConnectRedisAsync();
                foreach (var command in commands)
                {
                    await client.ExecuteAsync(command).WaitAsync(ReplyTimeout, _stopping.Token);
                }
            }
            catch (Exception e) when (NetworkFailure.Matches(e))
            {
                // The node is down or unreachable. The next iteration tries another one.
            }
        }
    }
}
