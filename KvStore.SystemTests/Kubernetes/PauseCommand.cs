using System.Text.Json;

namespace KvStore.SystemTests.Kubernetes;

/// <summary>
/// Installs the chart, runs routine operations and a power cut under load, and prints the longest pause in writes
/// during each. It fails if an operation fails or an acknowledged write is lost, but not because of a pause, which
/// depends on how busy the machine is. The writers' errors go to standard error.
/// </summary>
internal sealed class PauseCommand(HelmRelease release, string[] machines, Process writers)
{
    private const string Nodes = "--selector app.kubernetes.io/component=node";

    public static async Task<int> RunAsync()
    {
        var namespaceName = await KubernetesCluster.CreateNamespaceAsync();
        var release = new HelmRelease("kvstore", namespaceName);
        await release.InstallAsync("replicas=3,networkPolicy.enabled=false"); // The Sentinel client is not a pod.
        await release.HelmAsync("test");

        string[] arguments =
        [
            Prerequisites.KubernetesScript, "run", "dotnet", typeof(PauseCommand).Assembly.Location,
            WritersCommand.Name, release.GetHost("primary"), release.GetHost("read"),
        ];
        using var writers = Process.Start(new ProcessStartInfo("bash", arguments)
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            Environment = { ["REDIS_PASSWORD"] = await release.GetSecretAsync("redis-password") },
        })!;
        try
        {
            await new PauseCommand(release, await KubernetesCluster.GetMachinesAsync(), writers).MeasureAllAsync();
        }
        finally
        {
            writers.Kill(entireProcessTree: true);
        }

        await KubernetesCluster.KubectlAsync($"delete namespace {namespaceName} --wait=false");
        return 0;
    }

    private async Task MeasureAllAsync()
    {
        await ReadReportAsync();
        Console.WriteLine("| Operation | Primary Service | Target | Sentinel |");
        Console.WriteLine("|---|---|---|---|");
        await MeasureAsync("Scale from 3 to 6 nodes", 2, () => ScaleWithoutRestartAsync(6));
        await MeasureAsync("Rolling restart of nodes and proxies", 2, RestartAsync);

        var machine = await MoveLeaderAwayFromWritersAsync();
        await ReadReportAsync();
        await MeasureAsync("The leader's machine loses power", 15, () => StopMachineAsync(machine));
        await MeasureAsync("The machine comes back", 2, () => StartMachineAsync(machine));
        await MeasureAsync("Two of three machines are drained at once", 2, DrainAsync);
        await MeasureAsync("Scale from 6 to 7 nodes", 2, () => ScaleWithoutRestartAsync(7));
        await MeasureAsync("Scale from 7 to 3 nodes", 2, () => release.ScaleAsync(3));
        Console.WriteLine($"None of {(await ReadReportAsync()).AcknowledgedCount:N0} acknowledged writes was lost.");
    }

    private async Task MeasureAsync(string description, int targetSeconds, Func<Task> operation)
    {
        await Console.Error.WriteLineAsync($"{DateTime.UtcNow:HH:mm:ss.fff} {description}");
        await operation();
        var report = await ReadReportAsync();
        var verdict = report.PrimaryPause.TotalSeconds < targetSeconds ? "" : ", MISSED";
        Console.WriteLine(
            $"| {description} | {report.PrimaryPause.TotalSeconds:0.0} s | {targetSeconds} s{verdict} "
            + $"| {report.SentinelPause.TotalSeconds:0.0} s |");
    }

    private async Task<WritersReport> ReadReportAsync()
    {
        await writers.StandardInput.WriteLineAsync();
        var line = await writers.StandardOutput.ReadLineAsync().WaitAsync(KubernetesCluster.CommandTimeout);
        var report = JsonSerializer.Deserialize<WritersReport>(line ?? throw new IOException("The writers failed."))!;
        Assert.Empty(report.LostKeys);
        return report;
    }

    private async Task ScaleWithoutRestartAsync(int replicas)
    {
        var before = await GetPodIdsAsync();
        await release.ScaleAsync(replicas);
        Assert.Empty(before.Except(await GetPodIdsAsync()));

        async Task<string[]> GetPodIdsAsync() =>
            (await release.KubectlAsync($"get pods {Nodes} --output jsonpath={{.items[*].metadata.uid}}")).Split(' ');
    }

    private async Task RestartAsync()
    {
        await release.KubectlAsync("rollout restart statefulset/kvstore deployment/kvstore-primary");
        await release.WaitUntilReadyAsync();
    }

    // The writers run on the first machine. Returns the index of the leader's.
    private async Task<int> MoveLeaderAwayFromWritersAsync()
    {
        while (true)
        {
            var leader = $"{(await release.GetMembersAsync())["leader"]}";
            var machine = await release.KubectlAsync($"get pod {leader} --output jsonpath={{.spec.nodeName}}");
            if (machine != machines[0])
            {
                return Array.IndexOf(machines, machine);
            }

            await release.KubectlAsync($"delete pod {leader}");
            await release.WaitUntilReadyAsync();
        }
    }

    // The machine stays off until Kubernetes has noticed, because the Services use its pods until then.
    private async Task StopMachineAsync(int index)
    {
        await KubernetesCluster.RunAsync("stop-node", $"{index + 1}");
        await release.KubectlAsync(
            $"wait pods {Nodes} --field-selector spec.nodeName={machines[index]} --for condition=Ready=false "
            + "--timeout 5m");
    }

    private async Task StartMachineAsync(int index)
    {
        await KubernetesCluster.RunAsync("start-node", $"{index + 1}");
        await release.WaitUntilReadyAsync();
    }

    private async Task DrainAsync()
    {
        await Task.WhenAll(machines[1..].Select(machine => KubernetesCluster.KubectlAsync(
            $"drain {machine} --ignore-daemonsets --delete-emptydir-data --force --timeout 5m")));
        await release.WaitUntilReadyAsync();
        await KubernetesCluster.KubectlAsync($"uncordon {string.Join(' ', machines[1..])}");
    }
}
