using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// Clients that write continuously and record every response, for the <see cref="DurabilityChecker"/>. After a failed
/// write, a client moves to a random node.
/// </summary>
internal sealed class WriteWorkload : IAsyncDisposable
{
    private const int WriterCount = 16;
    private const int SharedKeyCount = 5;
    private const int MaxThinkTimeMs = 30; // Keeps the number of writes small enough to check quickly.
    private const double ShortTtlSeconds = 2;
    private const double LongTtlSeconds = 1800; // Longer than any round, but shorter than the largest clock jump.

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);

    private readonly ConcurrentQueue<RecordedWrite> _writes = [];
    private readonly ProcessCluster _cluster;
    private readonly string _keyPrefix;
    private readonly Task _writers;
    private int _committedCount;
    private long _logicalClock;
    private volatile bool _isStopping;

    private WriteWorkload(ProcessCluster cluster, string keyPrefix, int seed)
    {
        _cluster = cluster;
        _keyPrefix = keyPrefix;
        _writers = Task.WhenAll(Enumerable.Range(0, WriterCount)
            .Select(writer => RunWriterAsync(writer, new Random((seed * WriterCount) + writer))));
    }

    /// <summary>Every write that has completed or timed out.</summary>
    public IReadOnlyCollection<RecordedWrite> Writes => _writes;

    /// <summary>Starts the clients. The seed determines their keys.</summary>
    public static WriteWorkload Start(ProcessCluster cluster, string keyPrefix, int seed) =>
        new(cluster, keyPrefix, seed);

    /// <summary>Waits until <paramref name="count"/> more writes are committed.</summary>
    public Task WaitForCommittedAsync(int count)
    {
        var target = _committedCount + count;
        return Eventually.WaitForAsync(
            () => Task.FromResult(_committedCount),
            committed => committed >= target || _writers.IsFaulted,
            committed => $"{committed}",
            $"{target} committed writes");
    }

    /// <summary>Waits until the state of each of some nodes matches the responses that the clients received.</summary>
    public async Task AssertDurableAsync(IEnumerable<NodeEndpoint> nodes)
    {
        foreach (var node in nodes)
        {
            await Eventually.WaitForAsync(
                async () => DurabilityChecker.FindViolations(_writes, _keyPrefix, await node.GetStateAsync()).ToList(),
                violations => violations.Count == 0,
                violations => string.Join(Environment.NewLine, violations.Take(20)),
                $"the state of {node} to match the clients' responses");
        }
    }

    /// <summary>Stops the clients, and waits for their last writes to complete.</summary>
    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _writers;
    }

    private async Task RunWriterAsync(int writer, Random random)
    {
        var node = _cluster.Leader;
        for (var sequence = 0; !_isStopping; sequence++)
        {
            // Shared keys are overwritten and have no TTL. All other keys are written once, with a short or long TTL.
            var isShared = random.Next(4) == 0;
            var key = _keyPrefix + (isShared ? $"shared-{random.Next(SharedKeyCount)}" : $"{writer}-{sequence}");
            var value = $"{writer} {sequence}";
            var expiresSoon = !isShared && random.Next(4) == 0;
            var ttlSeconds = expiresSoon ? ShortTtlSeconds : LongTtlSeconds;

            var invokedAt = Interlocked.Increment(ref _logicalClock);
            var (outcome, response) = await SendAsync(node, key, value, isShared ? null : ttlSeconds);
            var completedAt = Interlocked.Increment(ref _logicalClock);
            _writes.Enqueue(new RecordedWrite(
                key, value, outcome, response?.Version, response?.Term, invokedAt, completedAt, expiresSoon));

            if (outcome == ObservedOutcome.Committed)
            {
                Interlocked.Increment(ref _committedCount);
            }
            else
            {
                node = _cluster.PickNode(random);
            }

            await Task.Delay(random.Next(MaxThinkTimeMs));
        }
    }

    private static async Task<(ObservedOutcome Outcome, WriteReply? Response)> SendAsync(
        NodeEndpoint node, string key, string value, double? ttlSeconds)
    {
        using var timeout = new CancellationTokenSource(RequestTimeout);
        try
        {
            var response = await node.WriteAsync(key, value, ttlSeconds, timeout.Token);
            var outcome = response switch
            {
                { IsAcknowledged: true, Committed: true } => ObservedOutcome.Committed,
                { IsAcknowledged: true } or { Outcome: "unknown" } => ObservedOutcome.Unknown,
                { Outcome: "rejected" } or { Code: HttpStatusCode.MethodNotAllowed } => ObservedOutcome.Rejected,
                _ => throw new InvalidOperationException($"Unexpected response: {response}."),
            };
            return (outcome, response);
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
