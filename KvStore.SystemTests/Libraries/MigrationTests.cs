using System.Globalization;
using KvStore.SystemTests.Comparison;
using KvStore.SystemTests.Failover;
using KvStore.Tests.Cli;
using static KvStore.Tests.Cli.ExportSamples;

namespace KvStore.SystemTests.Libraries;

/// <summary>An application moves from Redis to a cluster and back, and stops only for the two cutovers.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class MigrationTests(ITestOutputHelper output)
{
    private const int JobsPerStep = 2_000;

    [Fact]
    public async Task BullMQ_moves_here_and_back_through_a_failover_and_every_job_runs_once()
    {
        await using var redis = await RedisServer.StartAsync(Prerequisites.RedisServer);
        await using var cluster = new FailoverCluster(output);
        await cluster.StartAsync();
        var redisAddress = $"127.0.0.1:{redis.Port}";

        await MoveAsync(
            redis.Port,
            cluster.Proxy.RedisPort,
            ["import", redisAddress, "--to", cluster.Proxy.RedisAddress],
            () => Task.CompletedTask);
        await MoveAsync(
            cluster.Proxy.RedisPort,
            redis.Port,
            ["export", "--node", cluster.Nodes.Leader.Url, "--to", redisAddress, "--replace"],
            () => cluster.FailLeaderAsync(freezes: false));

        var waiting = (await RunAsync(redis.Port, "ZCARD bull:numbers:delayed"))[0];
        await RunScriptAsync(redis.Port, "drain");
        var replies = await RunAsync(redis.Port, "GET enqueued", "SORT runs");
        var count = int.Parse(replies[0].Split(' ')[1], CultureInfo.InvariantCulture);
        output.WriteLine($"{count} jobs, of which {waiting[1..]} were delayed at the last cutover.");
        Assert.NotEqual(":0", waiting);
        Assert.Equal(
            Enumerable.Range(1, count).Select(job => $"{job}"),
            replies[1].Split(' ').Where(word => char.IsAsciiDigit(word[0])));

        async Task MoveAsync(int from, int to, string[] command, Func<Task> disturb)
        {
            var application = RunScriptAsync(from, "enqueue");
            await WaitForJobsAsync(from, from, application);
            using var interrupt = new CancellationTokenSource();
            var tool = KvStoreCli.RunAsync(command, cluster.Nodes.ToolVariables!, interrupt.Token);
            await WaitForJobsAsync(from, to, Task.WhenAny(application, tool));
            await disturb();
            await WaitForJobsAsync(from, to, Task.WhenAny(application, tool));

            await RunAsync(from, "SET stop 1");
            await application;
            var pause = Stopwatch.StartNew();
            await interrupt.CancelAsync();
            var result = (await tool).AssertSuccess();
            output.WriteLine($"{command[0]}: the cutover took {pause.Elapsed.TotalSeconds:0.0} s. {result}");
            await RunAsync(to, "DEL stop");
        }
    }

    private static Task<string> RunScriptAsync(int port, string mode) => ExternalScript.RunToEndAsync(
        "Failovers/bullmq_move.js", [mode], $"redis://127.0.0.1:{port}", TimeSpan.FromMinutes(10));

    // Waits until a server knows of more jobs than the source has run so far. The jobs are enqueued one by one, at the
    // pace of the machine, so the deadline applies to a standstill. The script's timeout limits the whole move.
    private static async Task WaitForJobsAsync(int source, int server, Task failure)
    {
        var goal = await CountRunsAsync(source) + JobsPerStep;
        for (var seen = 0; seen < goal && !failure.IsCompleted;)
        {
            seen = await Eventually.WaitForAsync(
                () => CountRunsAsync(server),
                count => count > seen || failure.IsCompleted,
                count => $"{count} jobs",
                $"more than {seen} of {goal} jobs to have run");
        }
    }

    private static async Task<int> CountRunsAsync(int port) =>
        int.Parse((await RunAsync(port, "LLEN runs"))[0][1..], CultureInfo.InvariantCulture);
}
