using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Namespaces;

/// <summary>A leader that is told to end (SIGTERM) hands its clients over.</summary>
[Collection(NamespaceTests.Name)]
public sealed class GracefulShutdownTests(ITestOutputHelper output)
{
    private static readonly string[] Nodes = [.. Cluster.Nodes];

    private const int Writers = 20;
    private const int Writes = 500; // Before the leader ends, and again after it.

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);

    private readonly ConcurrentQueue<TimeSpan> _taken = [];
    private readonly ConcurrentQueue<string> _errors = [];
    private readonly Stopwatch _time = Stopwatch.StartNew();
    private volatile bool _isEnded;

    [Fact]
    public async Task No_writer_hears_of_an_error_when_the_leader_is_told_to_end()
    {
        await using var machines = await NamespaceCluster.StartAsync(output, quorum: 3);
        var writers = Enumerable.Range(0, Writers).Select(writer => WriteAsync(machines, $"{writer}")).ToList();
        await WaitForAsync(Writes);

        machines.Log("SIGTERM to the leader");
        var toldAt = _time.Elapsed;
        await machines["leader"].TerminateAsync();
        await machines["leader"].WaitForExitAsync();
        machines.Log("It is gone.");
        await WaitForAsync(_taken.Count + Writes);
        _isEnded = true;
        await Task.WhenAll(writers);

        TimeSpan[] taken = [toldAt, .. _taken.Where(at => at > toldAt).Order()];
        var (gap, from) = taken.Zip(taken.Skip(1), (one, next) => (Length: next - one, From: one)).Max();
        var begun = (from - toldAt).TotalSeconds;
        machines.Log(
            $"No write was taken for {gap.TotalSeconds:0.00} s at the longest, from {begun:0.00} s after SIGTERM on.");
        var errors = string.Join('\n', _errors.Take(20));
        Assert.True(_errors.IsEmpty, $"{_errors.Count} writes ended in an error, {_taken.Count} did not.\n{errors}");
    }

    // Goes where it is told to, or to the next node when that cannot be reached or knows nobody.
    private async Task WriteAsync(NamespaceCluster machines, string key)
    {
        for (var node = "leader"; !_isEnded;)
        {
            var next = Nodes[(Array.IndexOf(Nodes, node) + 1) % Nodes.Length];
            try
            {
                var answer = await machines.WriteAsync(node, key, "v");
                if (answer.IsAcknowledged)
                {
                    _taken.Enqueue(_time.Elapsed);
                    continue;
                }

                if (answer is not ({ Code: HttpStatusCode.MethodNotAllowed } or { Outcome: "rejected" }))
                {
                    _errors.Enqueue($"{node}: {answer}");
                }

                node = answer.Leader is null
                    ? next
                    : Nodes.Single(other => machines[other].Url == new Uri(answer.Leader));
            }
            catch (Exception e) when (e is HttpRequestException or SocketException)
            {
                // Else nothing was sent.
                if (e is HttpRequestException { HttpRequestError: not HttpRequestError.ConnectionError })
                {
                    _errors.Enqueue($"{node}: {e.Message} {e.InnerException?.Message}");
                }

                node = next;
            }

            await Task.Delay(Pause);
        }
    }

    private async Task WaitForAsync(int count) =>
        await Eventually.WaitForAsync(
            () => Task.FromResult(_taken.Count), now => now >= count, now => $"{now}", $"{count} writes");
}
