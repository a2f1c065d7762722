using System.Collections.Concurrent;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// Creates one key after another with a short TTL, tries to renew it at the last moment, and reads it through both
/// endpoints of a proxy until it has expired. Once any client has found it missing, none may find it alive.
/// </summary>
internal sealed class ExpiryWorkload(ProcessNode proxy, string keyPrefix, int seed) : IAsyncDisposable
{
    private const string Alive = ":1";
    private const string Missing = ":0";
    private const int MinTtlMs = 200;
    private const int MaxTtlMs = 1_000;
    private const int MaxRenewalMarginMs = 50;
    private const int ThinkTimeMs = 10;

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);

    private readonly ConcurrentQueue<KeyHistory> _histories = [];
    private readonly Random _random = new(seed);
    private Task _running = Task.CompletedTask;
    private long _logicalClock;
    private int _keyCount;
    private volatile bool _isStopping;

    /// <summary>The number of keys, and of those that are checked.</summary>
    public string Summary =>
        $"{_keyCount} expiring keys, {_histories.Count} checked, "
        + $"{ConclusiveCount} renewed and then seen to expire on both endpoints";

    private int ConclusiveCount => _histories.Count(history => history.IsConclusive);

    public void Start() => _running = RunAsync();

    /// <summary>Waits until a key that is checked has been renewed, and every reader has seen it expire.</summary>
    public Task WaitForExpiryAsync() => Eventually.WaitForAsync(
        () => Task.FromResult(ConclusiveCount), count => count > 0, _ => Summary, "a renewed key to expire");

    /// <summary>Returns a description of every violation of linearizability.</summary>
    public IEnumerable<string> FindViolations() =>
        _histories.Select(history => LinearizabilityChecker.FindViolation(history.Operations)).OfType<string>();

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _running;
    }

    private long Tick() => Interlocked.Increment(ref _logicalClock);

    private async Task RunAsync()
    {
        while (!_isStopping)
        {
            if (await RecordKeyAsync($"{keyPrefix}{_keyCount++}") is { } history)
            {
                _histories.Enqueue(history);
            }
            else
            {
                await Task.Delay(ThinkTimeMs);
            }
        }
    }

    // Returns null if the key may not have been created.
    private async Task<KeyHistory?> RecordKeyAsync(string key)
    {
        var ttlMs = _random.Next(MinTtlMs, MaxTtlMs);
        var lastMoment = Task.Delay(ttlMs - _random.Next(MaxRenewalMarginMs));
        if (await proxy.ExecuteAsync($"SET {key} held PX {ttlMs}", RequestTimeout) != "+OK")
        {
            return null;
        }

        // To the checker, the expiry is a pending write, which takes effect at most once.
        var operations = new ConcurrentQueue<Operation>();
        operations.Enqueue(new(key, OperationKind.Write, Alive, null, Tick(), Tick()));
        operations.Enqueue(new(key, OperationKind.Write, Missing, null, Tick(), CompletedAt: null));
        var renewal = RenewAsync();
        int[] ports = [proxy.RedisPort, proxy.ReaderPort, proxy.ReaderPort];
        var results = await Task.WhenAll(ports.Select(ReadUntilMissingAsync).Append(renewal));
        return new KeyHistory(operations, IsConclusive: results.All(result => result));

        async Task<bool> RenewAsync()
        {
            using var redis = await proxy.ConnectRedisAsync();
            await lastMoment;
            return await ObserveAsync(redis, $"PEXPIRE {key} {ttlMs}") == Alive;
        }

        // Returns whether it has found the key both alive and missing.
        async Task<bool> ReadUntilMissingAsync(int port)
        {
            using var redis = await RedisClient.ConnectAsync(port);
            var wasAlive = false;
            while (!_isStopping)
            {
                // Only a read after the renewal can show that the renewal has revived the key.
                var followsRenewal = renewal.IsCompleted;
                var reply = await ObserveAsync(redis, $"EXISTS {key}");
                if (reply is null || (reply == Missing && followsRenewal))
                {
                    return wasAlive && reply == Missing;
                }

                wasAlive |= reply == Alive;
                await Task.Delay(ThinkTimeMs);
            }

            return false;
        }

        // Records whether a command has found the key alive. Returns null if it has failed.
        async Task<string?> ObserveAsync(RedisClient redis, string command)
        {
            try
            {
                var invokedAt = Tick();
                var reply = await redis.ExecuteAsync(command).WaitAsync(RequestTimeout);
                if (reply is not (Alive or Missing))
                {
                    return null;
                }

                operations.Enqueue(new(key, OperationKind.Read, reply, null, invokedAt, Tick()));
                return reply;
            }
            catch (Exception e) when (NetworkFailure.Matches(e))
            {
                return null;
            }
        }
    }

    private sealed record KeyHistory(IEnumerable<Operation> Operations, bool IsConclusive);
}
