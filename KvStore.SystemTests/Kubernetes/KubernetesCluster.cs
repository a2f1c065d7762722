namespace KvStore.SystemTests.Kubernetes;

/// <summary>
/// The Kubernetes cluster of three machines that <c>.ci/nightly</c> has started, with the image <c>kvstore-node</c>.
/// <c>.ci/kind.sh</c> describes the commands of its script.
/// </summary>
internal static class KubernetesCluster
{
    public static readonly TimeSpan CommandTimeout = TimeSpan.FromMinutes(6);

    /// <summary>Runs a command of the cluster's script, and returns its output. Fails if the command does.</summary>
    public static async Task<string> RunAsync(params string[] arguments)
    {
        var result = await ChildProcess.RunAsync(
            "bash", [Prerequisites.KubernetesScript, .. arguments], CommandTimeout);
        return result.EnsureSuccess().Output.Trim();
    }

    /// <summary>Runs kubectl with arguments that are separated by spaces.</summary>
    public static Task<string> KubectlAsync(string arguments) => RunAsync(["kubectl", .. arguments.Split(' ')]);

    /// <summary>Returns the names of the machines. The script numbers them from 1, in this order.</summary>
    public static async Task<string[]> GetMachinesAsync()
    {
        var names = await KubectlAsync(
            "get nodes --selector !node-role.kubernetes.io/control-plane --output jsonpath={.items[*].metadata.name}");
        return [.. names.Split(' ').Order(StringComparer.Ordinal)];
    }

    /// <summary>Creates a namespace with a new name, which enforces the restricted Pod Security Standard.</summary>
    public static async Task<string> CreateNamespaceAsync()
    {
        var name = $"test-{Random.Shared.GetHexString(6, lowercase: true)}";
        await KubectlAsync($"create namespace {name}");
        await KubectlAsync($"label namespace {name} pod-security.kubernetes.io/enforce=restricted");
        return name;
    }

    /// <summary>Deletes a namespace. With pods that have a long grace period in it, that would take minutes.</summary>
    public static async Task DeleteNamespaceAsync(string name)
    {
        await KubectlAsync($"delete statefulset --all --cascade=foreground --namespace {name}");
        await KubectlAsync($"delete namespace {name}");
    }
}
