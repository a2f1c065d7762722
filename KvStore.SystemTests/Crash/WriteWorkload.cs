using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using KvStore.Tests.Integration;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// Clients that write through every fault, each to whichever node leads as far as it knows, and remember the answers.
/// </summary>
internal sealed class WriteWorkload : IAsyncDisposable
{
    private const int Writers = 16;
    private const int SharedKeys = 5;
    private const int PauseMaxMs = 30; // So that no round makes more writes than can be compared in a moment.

    private const double ShortSeconds = 2;
    private const double LongSeconds = 1800; // Longer than any round, and less than clocks jump.

    private static readonly TimeSpan AnswerLimit = TimeSpan.FromSeconds(6);

    private readonly ConcurrentQueue<RecordedWrite> _writes = [];
    private readonly Cluster _cluster;
    private readonly string _name;
    private readonly Task _writers;
    private int _committed;
    private long _clock;
    private volatile bool _isEnded;

    private WriteWorkload(Cluster cluster, string name, int seed)
    {
        _cluster = cluster;
        _name = name;
        _writers = Task.WhenAll(
            Enumerable.Range(0, Writers).Select(writer => RunAsync(writer, new Random((seed * Writers) + writer))));
    }

    /// <summary>Every write that has ended, one way or the other.</summary>
    public IReadOnlyCollection<RecordedWrite> Writes => _writes;

    /// <summary>Starts the clients.</summary>
    /// <param name="cluster">Where they write.</param>
    /// <param name="name">Begins every key.</param>
    /// <param name="seed">Decides on the keys.</param>
    public static WriteWorkload Start(Cluster cluster, string name, int seed) => new(cluster, name, seed);

    /// <summary>Waits until so many more writes are committed.</summary>
    public Task WaitForCommittedAsync(int count)
    {
        var target = _committed + count;
        return Eventually.WaitForAsync(
            () => Task.FromResult(_committed),
            now => now >= target || _writers.IsFaulted,
            now => $"{now}",
            $"{target} committed writes");
    }

    /// <summary>Ends the clients; each has its last answer then.</summary>
    public async ValueTask DisposeAsync()
    {
        _isEnded = true;
        await _writers;
    }

    private async Task RunAsync(int writer, Random random)
    {
        var node = _cluster.Leader;
        for (var number = 0; !_isEnded; number++)
        {
            // Those that no other write replaces have an end: for some it comes soon, for the others not before the
            // round is over.
            var isShared = random.Next(4) == 0;
            var key = isShared ? $"{_name}shared-{random.Next(SharedKeys)}" : $"{_name}{writer}-{number}";
            var value = $"{writer} {number}";
            var isShort = !isShared && random.Next(4) == 0;
            double? lifeSeconds = isShared ? null : isShort ? ShortSeconds : LongSeconds;
            var begunAt = Interlocked.Increment(ref _clock);
            var (fate, answer) = await SendAsync(node, key, value, lifeSeconds);
            var endedAt = Interlocked.Increment(ref _clock);
            _writes.Enqueue(
                new RecordedWrite(key, value, fate, answer?.Version, answer?.Term, begunAt, endedAt, isShort));
            _committed += fate == ObservedOutcome.Committed ? 1 : 0;
            node = fate == ObservedOutcome.Committed ? node : Cluster.Nodes[random.Next(Cluster.Nodes.Count)];
            await Task.Delay(random.Next(PauseMaxMs));
        }
    }

    private async Task<(ObservedOutcome Fate, WriteResponse? Answer)> SendAsync(
        string node, string key, string value, double? lifeSeconds)
    {
        using var limit = new CancellationTokenSource(AnswerLimit);
        try
        {
            var answer = lifeSeconds is { } seconds
                ? await _cluster.WriteAsync(key, value, seconds, node, limit.Token)
                : await _cluster.WriteAsync(key, value, node: node, cancellationToken: limit.Token);
            return (answer switch
            {
                { IsAcknowledged: true, Committed: true } => ObservedOutcome.Committed,
                { IsAcknowledged: true } or { Outcome: "unknown" } => ObservedOutcome.Unknown,
                { Outcome: "rejected" } or { Code: HttpStatusCode.MethodNotAllowed } => ObservedOutcome.Rejected,
                _ => throw new InvalidOperationException($"No answer to expect: {answer}."),
            }, answer);
        }
        catch (HttpRequestException e)
            when (e.InnerException is SocketException { SocketErrorCode: SocketError.ConnectionRefused })
        {
            return (ObservedOutcome.Rejected, null);
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return (ObservedOutcome.Unknown, null);
        }
    }
}
