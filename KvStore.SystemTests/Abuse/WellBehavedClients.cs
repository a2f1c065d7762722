using System.Collections.Concurrent;
using System.Net;

namespace KvStore.SystemTests.Abuse;

/// <summary>Ordinary clients and probes, which record every error that they get.</summary>
/// <param name="password">The password of the default user.</param>
internal sealed class WellBehavedClients(string password, CancellationToken stop)
{
    private static readonly TimeSpan RequestInterval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(30);

    private long _successCount;

    /// <summary>What went wrong, and for which client.</summary>
    public ConcurrentQueue<string> Errors { get; } = [];

    /// <summary>How many probes, and how many writes with their reads, have succeeded.</summary>
    public long SuccessCount => Interlocked.Read(ref _successCount);

    /// <summary>Asks for <c>/alive</c> on a new connection each time, as Kubernetes does, until stopped.</summary>
    public async Task ProbeAsync(NodeEndpoint server)
    {
        using var client = CreateHttpClient(server, isKeptAlive: false);
        await RepeatAsync(
            $"{server}-probe",
            async (_, _) => Assert.Equal(HttpStatusCode.OK, (await client.FetchAsync("/alive")).Status));
    }

    /// <summary>Writes and reads with both protocols, on lasting and on new connections, until stopped.</summary>
    public async Task UseAsync(NodeEndpoint server)
    {
        using var redis = await ConnectAsync(server);
        using var oldHttp = CreateHttpClient(server, isKeptAlive: true);
        using var newHttp = CreateHttpClient(server, isKeptAlive: false);
        oldHttp.DefaultRequestHeaders.Authorization = new("Bearer", password);
        newHttp.DefaultRequestHeaders.Authorization = new("Bearer", password);
        await Task.WhenAll(
            RepeatAsync($"{server}-old-redis", (key, value) => WriteAndReadAsync(redis, key, value)),
            RepeatAsync($"{server}-new-redis", UseNewRedisAsync),
            RepeatAsync($"{server}-old-http", (key, value) => WriteAndReadAsync(oldHttp, key, value)),
            RepeatAsync($"{server}-new-http", (key, value) => WriteAndReadAsync(newHttp, key, value)));

        async Task UseNewRedisAsync(string key, string value)
        {
            using var client = await ConnectAsync(server);
            await WriteAndReadAsync(client, key, value);
        }
    }

    /// <summary>Opens a Redis connection as the default user.</summary>
    public async Task<RedisClient> ConnectAsync(NodeEndpoint server)
    {
        var client = await server.ConnectRedisAsync();
        try
        {
            Assert.Equal("+OK", await client.ExecuteAsync($"AUTH {password}"));
            return client;
        }
        catch
        {
            client.Dispose();
            throw;
        }
    }

    private static HttpClient CreateHttpClient(NodeEndpoint server, bool isKeptAlive) =>
        new(new SocketsHttpHandler { UseProxy = false })
        {
            BaseAddress = server.Address,
            DefaultRequestHeaders = { ConnectionClose = !isKeptAlive },
        };

    private static async Task WriteAndReadAsync(RedisClient client, string key, string value)
    {
        client.RenewDeadline();
        Assert.Equal("+OK", await client.ExecuteAsync($"SET {key} {value}"));
        Assert.Equal($"${value.Length} {value}", await client.ExecuteAsync($"GET {key}"));
    }

    private static async Task WriteAndReadAsync(HttpClient client, string key, string value)
    {
        (await client.PutKeyAsync(key, value)).AssertOk();
        Assert.Equal(value, await client.GetValueAsync(key));
    }

    // The name of a client is also its key. Every tenth value is larger than a socket's buffer.
    private async Task RepeatAsync(string name, Func<string, string, Task> request)
    {
        for (var i = 0; !stop.IsCancellationRequested; i++)
        {
            try
            {
                var value = $"{i}".PadRight(i % 10 == 0 ? 30_000 : 100, 'v');
                await request(name, value).WaitAsync(RequestTimeout, CancellationToken.None);
                Interlocked.Increment(ref _successCount);
            }
            catch (Exception e)
            {
                Errors.Enqueue($"{TimeProvider.System.GetUtcNow():HH:mm:ss.fff} {name}: {e.Message}");
            }

            await Task.Delay(RequestInterval, CancellationToken.None);
        }
    }
}
