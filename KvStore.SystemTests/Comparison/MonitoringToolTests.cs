namespace KvStore.SystemTests.Comparison;

/// <summary>Runs monitoring tools that are made for Redis against a cluster.</summary>
[Collection(FlushableCluster.Name)]
public sealed class MonitoringToolTests(FlushableCluster cluster)
{
    [Fact]
    public async Task The_Prometheus_exporter_reports_the_key_count()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("FLUSHALL");
        await client.ExecuteAsync("MSET a 1 b 2");
        var address = $"127.0.0.1:{FreePort.Next()}";
        using var exporter = Process.Start(
            Prerequisites.FindProgram("prometheus-redis-exporter"),
            ["-redis.addr", $"redis://127.0.0.1:{cluster.GetRedisPort("leader")}", "-web.listen-address", address]);
        using var http = new HttpClient();

        try
        {
            await Eventually.IsTrueAsync("the exporter to count two keys", async () =>
            {
                try
                {
                    var metrics = await http.GetStringAsync($"http://{address}/metrics");
                    return metrics.Contains("redis_db_keys{db=\"db0\"} 2\n", StringComparison.Ordinal);
                }
                catch (HttpRequestException)
                {
                    return false; // The exporter is not listening yet.
                }
            });
        }
        finally
        {
            exporter.Kill();
        }
    }

    [Fact]
    public async Task Valkey_cli_finds_the_largest_keys()
    {
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await client.ExecuteAsync("FLUSHALL");
        await client.ExecuteAsync("MSET small 1 large 1234567890");

        var found = await ChildProcess.RunAsync(
            Prerequisites.FindProgram("valkey-cli"),
            ["-p", $"{cluster.GetRedisPort("leader")}", "--bigkeys"],
            TimeSpan.FromMinutes(1));

        Assert.Contains("found '\"large\"' has 10 bytes", found.EnsureSuccess().Output, StringComparison.Ordinal);
    }
}
