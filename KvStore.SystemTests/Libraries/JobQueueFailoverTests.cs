using System.Globalization;
using KvStore.SystemTests.Failover;

namespace KvStore.SystemTests.Libraries;

/// <summary>
/// Job queues with their default settings run jobs through the primary endpoint while leaders are killed. Each script
/// in <c>Failovers</c> enqueues the jobs below the number in the key <c>allowed</c>, and each job appends its
/// number to the list <c>runs</c>.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class JobQueueFailoverTests(ITestOutputHelper output)
{
    private const int JobCount = 10_000;
    private const int KillCount = 10;
    private const int JobsPerKill = JobCount / KillCount;

    [Theory]
    [InlineData("sidekiq_jobs.rb")]
    [InlineData("celery_jobs.py")]
    [InlineData("bullmq.js")]
    public async Task Every_job_runs_exactly_once(string script)
    {
        await using var cluster = new FailoverCluster(output);
        await cluster.StartAsync();
        using var client = await cluster.Proxy.ConnectRedisAsync();
        var running = ExternalScript.RunToEndAsync(
            $"Failovers/{script}", [$"{JobCount}"], $"redis://{cluster.Proxy.RedisAddress}", TimeSpan.FromMinutes(10));

        for (var kill = 0; kill < KillCount && !running.IsCompleted; kill++)
        {
            await client.ExecuteAsync($"SET allowed {(kill + 1) * JobsPerKill}");
            await Eventually.IsTrueAsync("jobs to run", async () =>
                running.IsCompleted || await CountRunsAsync() > (kill * JobsPerKill) + (JobsPerKill / 20));
            await cluster.FailLeaderAsync(freezes: false);
        }

        output.WriteLine(await running);
        var recoveries = await FailoverCluster.DescribeRecoveriesAsync(cluster.Proxy);
        output.WriteLine(recoveries);
        Assert.Contains("kvstore_proxy_recoveries_total", recoveries, StringComparison.Ordinal);
        client.RenewDeadline();
        var runs = (await client.ExecuteAsync("SORT runs")).Split(' ').Where(word => char.IsAsciiDigit(word[0]));
        Assert.Equal(Enumerable.Range(0, JobCount).Select(job => $"{job}"), runs);

        async Task<int> CountRunsAsync()
        {
            client.RenewDeadline();
            return int.Parse((await client.ExecuteAsync("LLEN runs"))[1..], CultureInfo.InvariantCulture);
        }
    }
}
