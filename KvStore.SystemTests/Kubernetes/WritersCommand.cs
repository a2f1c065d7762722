using System.Net;
using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json;

namespace KvStore.SystemTests.Kubernetes;

/// <summary>
/// The clients of <see cref="PauseCommand"/>, which run on a machine of the Kubernetes cluster. For each line of input,
/// this command prints a <see cref="WritersReport"/> as one line of JSON.
/// </summary>
internal static class WritersCommand
{
    public const string Name = "kubernetes-writers";

    // Enough connections that each proxy is likely to have one.
    private const int RedisWriterCount = 6;

    public static async Task<int> RunAsync(string primaryHost, string sentinelHost)
    {
        var password = Environment.GetEnvironmentVariable("REDIS_PASSWORD")!;
        using var http = new HttpClient(
            new SocketsHttpHandler { UseProxy = false, ConnectTimeout = Writer.ConnectTimeout })
        {
            BaseAddress = new Uri($"http://{primaryHost}:8090"),
            DefaultRequestHeaders = { Authorization = new("Bearer", password) },
        };
        Writer[] primaryWriters =
        [
            .. Enumerable.Range(0, RedisWriterCount).Select(i => CreateWriter($"redis{i}", ConnectToPrimary())),
            new Writer("http", PostAsync),
        ];
        var sentinelWriter = CreateWriter("sentinel", new ReconnectingClient(AskSentinelAsync, password));
        Writer[] writers = [.. primaryWriters, sentinelWriter];

        using var stopping = new CancellationTokenSource();
        var running = Task.WhenAll(writers.Select(writer => Task.Run(() => writer.RunAsync(stopping.Token))));
        while (await Task.Run(Console.ReadLine) is not null)
        {
            var pauses = await Task.WhenAll(writers.Select(writer => writer.CompleteIntervalAsync()));
            var keys = writers.SelectMany(writer => writer.GetAcknowledgedKeys()).ToList();
            var lostKeys = await FindMissingAsync(keys);
            var report = new WritersReport(pauses.SkipLast(1).Max(), pauses[^1], keys.Count, lostKeys);
            Console.WriteLine(JsonSerializer.Serialize(report));
        }

        await stopping.CancelAsync();
        await running;
        return 0;

        ReconnectingClient ConnectToPrimary() => new(primaryHost, 6390, password);

        async Task PostAsync(string key, CancellationToken cancellationToken)
        {
            using var response = await http.PostAsJsonAsync("/keys", new { key, value = key }, cancellationToken);
            var body = await response.Content.ReadAsStringAsync(cancellationToken);
            if (!body.StartsWith("{\"status\":\"success\"", StringComparison.Ordinal))
            {
                throw new IOException($"HTTP {(int)response.StatusCode}");
            }
        }

        async Task<DnsEndPoint> AskSentinelAsync(CancellationToken cancellationToken)
        {
            using var sentinel = new ReconnectingClient(sentinelHost, 6379, password);
            var reply = await sentinel.ExecuteAsync("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", cancellationToken);
            return reply is [var host, var port]
                ? new DnsEndPoint(host, int.Parse(port, CultureInfo.InvariantCulture))
                : throw new IOException("The sentinel knows no master.");
        }

        async Task<string[]> FindMissingAsync(List<string> keys)
        {
            using var timeout = new CancellationTokenSource(KubernetesCluster.CommandTimeout);
            using var client = ConnectToPrimary();
            var missing = keys.ToHashSet();
            foreach (var chunk in keys.Chunk(1000))
            {
                missing.ExceptWith(await ReadAsync(client, $"MGET {string.Join(' ', chunk)}", timeout.Token));
            }

            return [.. missing];
        }
    }

    // A connection can fail like a writer's, for example while the Service still lists a proxy that is gone.
    private static async Task<List<string>> ReadAsync(
        ReconnectingClient client, string command, CancellationToken cancellationToken)
    {
        while (true)
        {
            try
            {
                return await client.ExecuteAsync(command, cancellationToken);
            }
            catch (Exception e) when (e is IOException or SocketException or OperationCanceledException)
            {
                Console.Error.WriteLine($"{DateTime.UtcNow:HH:mm:ss.fff} verifier: {e.Message}");
                await Task.Delay(Writer.ConnectTimeout, cancellationToken);
            }
        }
    }

    private static Writer CreateWriter(string name, ReconnectingClient client) =>
        new(name, (key, cancellationToken) => client.ExecuteAsync($"SET {key} {key}", cancellationToken));
}

/// <summary>What the writers have seen since the previous report.</summary>
/// <param name="PrimaryPause">The longest time between two acknowledgements of a client of the primary Service.</param>
/// <param name="SentinelPause">The longest such time for the client that finds the leader through Sentinel.</param>
/// <param name="AcknowledgedCount">The number of acknowledged writes since the start.</param>
/// <param name="LostKeys">The keys of those writes that the leader does not have.</param>
internal sealed record WritersReport(
    TimeSpan PrimaryPause, TimeSpan SentinelPause, int AcknowledgedCount, string[] LostKeys);
