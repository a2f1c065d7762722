using KvStore.Tests.Integration;

namespace KvStore.SystemTests.Crash;

/// <summary>One client that asks for as much as the commands allow, again and again, whoever leads.</summary>
internal sealed class HeavyClient : IAsyncDisposable
{
    private const int Keys = 20_000;

    private static readonly TimeSpan AnswerLimit = TimeSpan.FromSeconds(20);
    private static readonly string[] Names = [.. Enumerable.Range(0, Keys).Select(i => $"greedy-{i}")];

    private readonly Cluster _cluster;
    private readonly CancellationTokenSource _end = new();
    private readonly Task _work;

    private HeavyClient(Cluster cluster)
    {
        _cluster = cluster;
        _work = Task.Run(RunAsync);
    }

    public static HeavyClient Start(Cluster cluster) => new(cluster);

    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        await _work;
        _end.Dispose();
    }

    private async Task RunAsync()
    {
        var all = string.Join(' ', Names);
        string[] commands =
        [
            $"MSET {string.Join(' ', Names.Select(name => $"{name} {new string('v', 50)}"))}",
            $"MGET {all}",
            $"EXISTS {all}",
            "MULTI",
            .. Names.Take(9_000).Select(name => $"INCR {name}n"),
            "EXEC",
            $"DEL {all} {string.Join(' ', Names.Select(name => $"{name}n"))}",
        ];
        for (var i = 0; !_end.IsCancellationRequested; i++)
        {
            try
            {
                using var client = await _cluster.ConnectRedisAsync(Cluster.Nodes[i % Cluster.Nodes.Count]);
                foreach (var command in commands)
                {
                    await client.ExecuteAsync(command).WaitAsync(AnswerLimit, _end.Token);
                }
            }
            catch (Exception e) when (NetworkFailure.Matches(e))
            {
                // It tries the next node.
            }
        }
    }
}
