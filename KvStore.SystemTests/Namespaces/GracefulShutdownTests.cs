using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;

namespace KvStore.SystemTests.Namespaces;

/// <summary>Sends SIGTERM to the leader while clients write.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class GracefulShutdownTests(ITestOutputHelper output)
{
    private const int WriterCount = 20;
    private const int WritesPerPhase = 500; // Before the shutdown, and again after it.

    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(20);

    private readonly ConcurrentQueue<TimeSpan> _acknowledgedAt = [];
    private readonly ConcurrentQueue<string> _errors = [];
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private volatile bool _isStopping;

    [Fact]
    public async Task Writers_see_no_errors_when_the_leader_shuts_down()
    {
        await using var cluster =
            new ProcessCluster(output) { Network = new NamespaceNetwork(), WriteQuorum = 3, WriteTimeoutMs = 2_500 };
        await cluster.StartAsync();
        var writers = Enumerable.Range(0, WriterCount).Select(writer => RunWriterAsync(cluster, $"{writer}")).ToList();
        await WaitForWritesAsync(WritesPerPhase);

        var signaledAt = _clock.Elapsed;
        await cluster.Leader.StopAsync();
        cluster.Log.Add("The leader has exited.");
        await WaitForWritesAsync(_acknowledgedAt.Count + WritesPerPhase);
        _isStopping = true;
        await Task.WhenAll(writers);

        TimeSpan[] times = [signaledAt, .. _acknowledgedAt.Where(time => time > signaledAt).Order()];
        var longestGap = times.Zip(times.Skip(1), (earlier, later) => later - earlier).Max();
        cluster.Log.Add($"The longest gap between writes after SIGTERM was {longestGap.TotalSeconds:0.00} s.");
        Assert.True(_errors.IsEmpty, $"{_errors.Count} writes failed:\n{string.Join('\n', _errors.Take(20))}");
    }

    // Follows redirects to the leader, and tries the next node when one is unreachable or knows no leader.
    private async Task RunWriterAsync(ProcessCluster cluster, string key)
    {
        var nodes = cluster.Nodes.ToList();
        var node = cluster.Leader;
        while (!_isStopping)
        {
            var nextNode = nodes[(nodes.IndexOf(node) + 1) % nodes.Count];
            try
            {
                var response = await node.WriteAsync(key, "v");
                if (response.IsAcknowledged)
                {
                    _acknowledgedAt.Enqueue(_clock.Elapsed);
                    continue;
                }

                if (response is not ({ Code: HttpStatusCode.MethodNotAllowed } or { Outcome: "rejected" }))
                {
                    _errors.Enqueue($"{node}: {response}");
                }

                node = response.Leader is null
                    ? nextNode
                    : nodes.Single(other => other.Address == new Uri(response.Leader));
            }
            catch (Exception e) when (e is HttpRequestException or SocketException)
            {
                // A failure to connect is not an error, because nothing was sent.
                if (e is HttpRequestException { HttpRequestError: not HttpRequestError.ConnectionError })
                {
                    _errors.Enqueue($"{node}: {e.Message} {e.InnerException?.Message}");
                }

                node = nextNode;
            }

            await Task.Delay(RetryInterval);
        }
    }

    private Task WaitForWritesAsync(int count) =>
        Eventually.IsTrueAsync($"{count} writes", () => Task.FromResult(_acknowledgedAt.Count >= count));
}
