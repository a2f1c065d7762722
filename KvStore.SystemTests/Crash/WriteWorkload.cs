using System.Collections.Concurrent;
using System.Net;
using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json;
using KvStore.Tests.Integration;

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
    private static readonly JsonSerializerOptions Json =
        new() { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };

    private readonly ConcurrentQueue<RecordedWrite> _writes = [];
    private readonly IClusterEndpoints _cluster;
    private readonly HttpClient _http;
    private readonly string _keyPrefix;
    private readonly Task _writers;
    private int _committedCount;
    private long _logicalClock;
    private volatile bool _isStopping;

    private WriteWorkload(IClusterEndpoints cluster, string keyPrefix, int seed)
    {
        _cluster = cluster;
        _http = cluster.CreateClient(RequestTimeout);
        _keyPrefix = keyPrefix;
        _writers = Task.WhenAll(Enumerable.Range(0, WriterCount)
            .Select(writer => RunWriterAsync(writer, new Random((seed * WriterCount) + writer))));
    }

    /// <summary>Every write that has completed or timed out.</summary>
    public IReadOnlyCollection<RecordedWrite> Writes => _writes;

    /// <summary>Starts the clients. The seed determines their keys.</summary>
    public static WriteWorkload Start(IClusterEndpoints cluster, string keyPrefix, int seed) =>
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

    /// <summary>Stops the clients, and waits for their last writes to complete.</summary>
    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _writers;
        _http.Dispose();
    }

    private async Task RunWriterAsync(int writer, Random random)
    {
        var node = _cluster.NodeIds[0];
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

    private async Task<(ObservedOutcome Outcome, WriteResponse? Response)> SendAsync(
        string node, string key, string value, double? ttlSeconds)
    {
        object body = ttlSeconds is null ? new { key, value } : new { key, value, ttl_seconds = ttlSeconds };
        try
        {
            using var reply = await _http.PostAsJsonAsync(new Uri(_cluster.GetHttpAddress(node), "/keys"), body);
            var response = (await reply.Content.ReadFromJsonAsync<WriteResponse>(Json))! with
            {
                Code = reply.StatusCode,
            };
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
