using System.Text.Json.Nodes;

namespace KvStore.SystemTests.Kubernetes;

/// <summary>A release of the chart in the <see cref="KubernetesCluster"/>. Arguments are separated by spaces.</summary>
/// <param name="name">Must contain "kvstore", so that it is also the prefix of the resources' names.</param>
internal sealed class HelmRelease(string name, string namespaceName)
{
    public string GetHost(string suffix) => $"{name}-{suffix}.{namespaceName}.svc";

    /// <summary>Returns the IP address of the Service that <see cref="GetHost"/> names.</summary>
    public Task<string> GetClusterAddressAsync(string suffix) =>
        KubectlAsync($"get service {name}-{suffix} --output jsonpath={{.spec.clusterIP}}");

    public Task<string> KubectlAsync(string arguments) =>
        KubernetesCluster.KubectlAsync($"--namespace {namespaceName} {arguments}");

    /// <summary>Runs a Helm command for this release, whether or not it succeeds.</summary>
    public Task<ProcessResult> TryHelmAsync(string command, params string[] arguments) => ChildProcess.RunAsync(
        Prerequisites.FindProgram("helm"),
        [command, name, .. arguments, "--namespace", namespaceName],
        KubernetesCluster.CommandTimeout);

    public async Task HelmAsync(string command, params string[] arguments) =>
        (await TryHelmAsync(command, arguments)).EnsureSuccess();

    /// <param name="values">The argument of <c>--set</c>.</param>
    public Task InstallAsync(string values) => HelmAsync("install", RenderedChart.Folder, "--wait", "--set", values);

    public Task<ProcessResult> TryScaleAsync(int replicas) =>
        TryHelmAsync("upgrade", RenderedChart.Folder, "--wait", "--reuse-values", "--set", $"replicas={replicas}");

    /// <summary>Scales the cluster, and checks that its members are in place when Helm returns.</summary>
    public async Task ScaleAsync(int replicas)
    {
        (await TryScaleAsync(replicas)).EnsureSuccess();
        await AssertMembersAsync(replicas);
    }

    /// <summary>Checks that the members are the first pods, that all vote, and that W has its default.</summary>
    public async Task AssertMembersAsync(int replicas)
    {
        var info = await GetMembersAsync();
        var members = info["members"]!.AsArray().Select(member => $"{member!["id"]} {member["role"]}");
        Assert.Equal(Enumerable.Range(0, replicas).Select(i => $"{name}-{i} voter"), members.Order());
        Assert.Equal(replicas / 2, (int)info["write_quorum"]!);
    }

    public async Task<JsonNode> GetMembersAsync() =>
        JsonNode.Parse(await KubectlAsync($"exec {name}-0 --container node -- kvstore member list --json"))!;

    /// <summary>Waits until the nodes and the proxies have all their pods, and those are ready.</summary>
    public async Task WaitUntilReadyAsync()
    {
        var workloads = await KubectlAsync(
            $"get statefulset,deployment,daemonset --selector app.kubernetes.io/instance={name} --output name");
        foreach (var workload in workloads.Split('\n'))
        {
            await KubectlAsync($"rollout status {workload} --timeout 5m");
        }
    }

    /// <summary>Reads a key of the Secret whose name is the release's name followed by a suffix.</summary>
    public async Task<string> GetSecretAsync(string key, string suffix = "")
    {
        var secret = JsonNode.Parse(await KubectlAsync($"get secret {name}{suffix} --output json"))!;
        return Encoding.UTF8.GetString(Convert.FromBase64String($"{secret["data"]![key]}"));
    }
}
