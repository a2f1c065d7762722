using System.Net;
using StackExchange.Redis;

namespace KvStore.Benchmarks;

/// <summary>An application that caches aside: it reads a key, and writes it after a miss.</summary>
/// <param name="replica">The connection for all reads of keys; null to read where it writes.</param>
internal sealed class CacheClient(
    IConnectionMultiplexer redis, IConnectionMultiplexer? replica, int keyCount, int valueBytes) : IDisposable
{
    /// <summary>
    /// The rate at which every store is asked. Redis measures recency in whole seconds, so at its full speed it would
    /// evict almost at random.
    /// </summary>
    public const int RequestsPerSecond = 10_000;

    private const int BatchSize = 200;

    // A scan alternates with the regular requests, and reads keys that nobody reads again.
    private const int ScanShare = 2;

    private readonly ZipfianDistribution _distribution = new(keyCount);
    private readonly Random _random = new(1);
    private readonly byte[] _value = RandomText.Next(new Random(1), valueBytes).ToArray();
    private int _scannedCount;

    private IDatabase Database => redis.GetDatabase();

    public static async Task<CacheClient> ConnectAsync(
        IPEndPoint server, IPEndPoint? reader, int keyCount, int valueBytes)
    {
        return new(await OpenAsync(server), reader is null ? null : await OpenAsync(reader), keyCount, valueBytes);

        static Task<ConnectionMultiplexer> OpenAsync(IPEndPoint endPoint) =>
            ConnectionMultiplexer.ConnectAsync($"{endPoint},allowAdmin=true,syncTimeout=60000");
    }

    /// <summary>Fills the cache with the given number of keys, and makes their size its limit.</summary>
    public async Task LimitAsync(int keptCount, string policy)
    {
        // Under a limit, KvStore's used_memory is the size of the keys.
        await Database.ExecuteAsync("CONFIG", "SET", "maxmemory", "1000gb", "maxmemory-policy", policy);
        foreach (var keys in Enumerable.Range(keyCount, keptCount).Chunk(BatchSize))
        {
            await Task.WhenAll(keys.Select(key => Database.StringSetAsync(GetKey(key), _value)));
        }

        var memory = await redis.GetServers()[0].InfoAsync("memory");
        var usedBytes = memory[0].First(field => field.Key == "used_memory").Value;
        await Database.ExecuteAsync("FLUSHALL");
        await Database.ExecuteAsync("CONFIG", "SET", "maxmemory", usedBytes);
        _scannedCount = keptCount;
    }

    public async Task<long> CountKeysAsync() => (long)await Database.ExecuteAsync("DBSIZE");

    /// <summary>Sends requests, and returns the percentage of hits among those that are not part of a scan.</summary>
    /// <param name="scannedKeys">The length of a scan that begins with the requests.</param>
    public async Task<double> RunAsync(int requestCount, int scannedKeys, CancellationToken cancellationToken)
    {
        var hitCount = 0;
        using var timer = new PeriodicTimer(TimeSpan.FromSeconds((double)BatchSize / RequestsPerSecond));
        for (var sent = 0; sent < requestCount; sent += BatchSize)
        {
            await timer.WaitForNextTickAsync(cancellationToken);
            var scanCount = Math.Min(scannedKeys, BatchSize / ScanShare);
            var scan = Task.WhenAll(Enumerable.Range(keyCount + _scannedCount, scanCount).Select(ReadAsync));
            (_scannedCount, scannedKeys) = (_scannedCount + scanCount, scannedKeys - scanCount);
            var keys = Enumerable.Range(0, BatchSize).Select(_ => _distribution.Next(_random));
            hitCount += (await Task.WhenAll(keys.Select(ReadAsync))).Count(isHit => isHit);
            await scan;
        }

        return 100.0 * hitCount / requestCount;
    }

    public void Dispose()
    {
        redis.Dispose();
        replica?.Dispose();
    }

    private static string GetKey(int number) => $"key:{number:D10}";

    private async Task<bool> ReadAsync(int number)
    {
        var value = replica is null
            ? await Database.StringGetAsync(GetKey(number))
            : await replica.GetDatabase().StringGetAsync(GetKey(number), CommandFlags.DemandReplica);
        if (!value.IsNull)
        {
            return true;
        }

        await Database.StringSetAsync(GetKey(number), _value);
        return false;
    }
}
