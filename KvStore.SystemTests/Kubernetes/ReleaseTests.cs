namespace KvStore.SystemTests.Kubernetes;

/// <summary>Installs, changes and restores releases of the chart on a real Kubernetes cluster, with TLS.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class ReleaseTests : IAsyncLifetime
{
    private const string Values = "tls.enabled=true,primary.replicas=1";
    private const string Backups = "backup.url=/backups,backup.existingClaim=backups";

    private string _namespace = "";

    private HelmRelease Release => new("kvstore", _namespace);

    public async ValueTask InitializeAsync() => _namespace = await KubernetesCluster.CreateNamespaceAsync();

    public async ValueTask DisposeAsync() => await KubernetesCluster.DeleteNamespaceAsync(_namespace);

    [Fact]
    public async Task Data_and_credentials_survive_scaling_a_rollback_a_lost_volume_and_a_reinstallation()
    {
        await Release.InstallAsync($"{Values},replicas=1,primary.onEveryMachine=true");
        var password = await Release.GetSecretAsync("redis-password");
        var certificate = await Release.GetSecretAsync("tls.crt", "-tls");
        await WriteAsync(Release, "Soroca");

        await Release.ScaleAsync(3);
        await Release.ScaleAsync(1);
        await WriteAsync(Release, "Orhei");
        await Release.HelmAsync("rollback", "--wait"); // The two nodes return with the volumes that they had.
        await Release.AssertMembersAsync(3);

        await DeleteVolumeAsync(Release, "kvstore-0");
        await Release.HelmAsync("test");

        await Release.HelmAsync("uninstall", "--wait", "--cascade", "foreground");
        await Release.InstallAsync($"{Values},replicas=3");

        Assert.Equal(password, await Release.GetSecretAsync("redis-password"));
        Assert.Equal(certificate, await Release.GetSecretAsync("tls.crt", "-tls"));
        await AssertValueAsync(Release, "Orhei");
    }

    // The steps are those of docs/how-to/kubernetes.md#recover-from-the-loss-of-a-majority.
    [Fact]
    public async Task A_read_replica_outlives_all_voters_and_can_be_scaled_away()
    {
        const string Tool = "exec kvstore-replica-0 -- kvstore";
        await Release.InstallAsync("primary.replicas=1,tls.enabled=true,replicas=2,readReplicas.count=1");
        await WriteAsync(Release, "Soroca");
        await Release.HelmAsync("test");

        await Release.KubectlAsync("scale statefulset kvstore --replicas 0");
        await Release.KubectlAsync("wait --for delete pod/kvstore-0 pod/kvstore-1 --timeout 2m");
        var node = $"--node https://{Release.GetHost("replica-0")}:8080";
        await Release.KubectlAsync($"{Tool} recover {node} --stopped kvstore-0,kvstore-1");
        await Release.KubectlAsync("delete pvc data-kvstore-0 data-kvstore-1");
        await Release.KubectlAsync($"{Tool} member add kvstore-0 https://{Release.GetHost("0")}:8080 {node}");
        await Release.KubectlAsync("scale statefulset kvstore --replicas 1");
        await Release.KubectlAsync("rollout status statefulset kvstore");
        await Release.KubectlAsync("scale statefulset kvstore --replicas 2");
        await Release.HelmAsync("upgrade", RenderedChart.Folder, "--wait", "--reuse-values");

        await AssertValueAsync(Release, "Soroca");
        Assert.Contains("read-replica", $"{await Release.GetMembersAsync()}", StringComparison.Ordinal);
        await Release.HelmAsync(
            "upgrade", RenderedChart.Folder, "--wait", "--reuse-values", "--set", "readReplicas.count=0");
        await Release.AssertMembersAsync(2);
    }

    [Fact]
    public async Task A_scale_down_that_would_lose_the_quorum_fails_and_deletes_no_pod()
    {
        await Release.InstallAsync($"{Values},replicas=3");

        // Without a volume, kvstore-1 cannot start again.
        await Release.KubectlAsync("create quota volumes --hard persistentvolumeclaims=0");
        await Release.KubectlAsync("delete pvc data-kvstore-1 --wait=false");
        await Release.KubectlAsync("delete pod kvstore-1");
        var result = await Release.TryScaleAsync(2);

        Assert.NotEqual(0, result.ExitCode);
        Assert.Contains("Start or remove kvstore-1 first", result.Output + result.Error, StringComparison.Ordinal);
        Assert.Equal("3", await Release.KubectlAsync("get statefulset kvstore --output jsonpath={.spec.replicas}"));
        await WriteAsync(Release, "Soroca");
    }

    [Fact]
    public async Task An_upgrade_with_a_node_down_keeps_the_majority_and_continues_when_it_is_back()
    {
        const string GetContainers =
            "get pod kvstore-1 kvstore-2 --output jsonpath={.items[*].status.containerStatuses[*].state.running}";
        await Release.InstallAsync($"{Values},replicas=3");
        var containers = await Release.KubectlAsync(GetContainers);

        // The pod stays, but is down, as on a machine without power. A rollout begins with the last pod.
        await Release.KubectlAsync("set image pod/kvstore-0 node=kvstore-node:missing");
        await Release.KubectlAsync("wait --for condition=Ready=false pod/kvstore-0 --timeout 2m");
        await Release.HelmAsync("upgrade", RenderedChart.Folder, "--reuse-values", "--set", "allowFlush=true");
        await Eventually.WaitForAsync(
            () => Release.KubectlAsync("logs kvstore-2"),
            log => log.Contains("cannot spare kvstore-2", StringComparison.Ordinal),
            log => log,
            "kvstore-2 to wait");

        await WriteAsync(Release, "Soroca");
        Assert.Equal(containers, await Release.KubectlAsync(GetContainers));

        await Release.KubectlAsync("delete pod kvstore-0");
        await Release.WaitUntilReadyAsync();
        Assert.Equal("true", await Release.KubectlAsync("exec kvstore-1 -- printenv ALLOW_FLUSH"));
        await AssertValueAsync(Release, "Soroca");

        // Pods that are all told to stop do not wait for each other.
        await Release.KubectlAsync("delete pod kvstore-0 kvstore-1 kvstore-2 --timeout 2m");
    }

    [Fact]
    public async Task A_backup_is_restored_only_into_a_new_cluster()
    {
        await CreateBackupClaimAsync();
        await Release.InstallAsync($"{Values},{Backups},replicas=1");
        await WriteAsync(Release, "Soroca");
        await Release.KubectlAsync("exec kvstore-0 -- kvstore backup create");
        await Release.HelmAsync("uninstall");

        var copy = new HelmRelease("kvstore-copy", _namespace);
        await copy.InstallAsync($"{Values},{Backups},replicas=3,restore.enabled=true");
        await AssertValueAsync(copy, "Soroca");

        await WriteAsync(copy, "Orhei");
        await DeleteVolumeAsync(copy, "kvstore-copy-0");
        await AssertValueAsync(copy, "Orhei");
    }

    // The key belongs to the second shard, and curl asks the first.
    [Fact]
    public async Task Shards_are_scaled_backed_up_and_restored_together()
    {
        await CreateBackupClaimAsync();
        await Release.InstallAsync($"{Values},{Backups},replicas=1,shards=2");
        await WriteAsync(Release, "Soroca");
        Assert.Contains("\"key_shard\":\"shard2\"", await CurlAsync(Release, "/shards?key_base64=Y2l0eQ"));

        await Release.ScaleAsync(2);
        await new HelmRelease("kvstore-shard2", _namespace).AssertMembersAsync(2);
        await Release.HelmAsync("test");
        await Release.KubectlAsync("exec kvstore-0 -- kvstore backup create");
        await Release.HelmAsync("uninstall");

        var copy = new HelmRelease("kvstore-copy", _namespace);
        await copy.InstallAsync($"{Values},{Backups},replicas=1,shards=2,restore.enabled=true");
        await AssertValueAsync(copy, "Soroca");
    }

    [Fact]
    public async Task Another_number_of_shards_moves_the_slots_and_restarts_no_node()
    {
        const string GetUid = "get pod kvstore-0 --output jsonpath={.metadata.uid}";
        await Release.InstallAsync($"{Values},replicas=1,shards=2");
        await WriteAsync(Release, "Soroca");
        var uid = await Release.KubectlAsync(GetUid);

        foreach (var count in new[] { 3, 2 })
        {
            await Release.HelmAsync(
                "upgrade", RenderedChart.Folder, "--wait", "--reuse-values", "--set", $"shards={count}");
            Assert.Contains($"\"key_shard\":\"shard{count}\"", await CurlAsync(Release, "/shards?key_base64=YQ"));
            await AssertValueAsync(Release, "Soroca");
        }

        // The rollback finds the volume of the shard that was removed.
        await Release.HelmAsync("rollback", "--wait");
        Assert.Contains("\"key_shard\":\"shard3\"", await CurlAsync(Release, "/shards?key_base64=YQ"));
        Assert.Equal(uid, await Release.KubectlAsync(GetUid));
    }

    private async Task CreateBackupClaimAsync()
    {
        using var folder = new TemporaryFolder();
        var claim = Path.Combine(folder.Path, "claim.yaml");
        await File.WriteAllTextAsync(claim, """
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: {name: backups}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
            """);
        await Release.KubectlAsync($"create --filename {claim}");
    }

    private static async Task DeleteVolumeAsync(HelmRelease release, string pod)
    {
        await release.KubectlAsync($"delete pvc data-{pod} --wait=false");
        await release.KubectlAsync($"delete pod {pod}");
        await release.WaitUntilReadyAsync();
    }

    private static Task<string> WriteAsync(HelmRelease release, string city) =>
        CurlAsync(release, "/keys", "--json", $$"""{"key":"city","value":"{{city}}"}""");

    private static async Task AssertValueAsync(HelmRelease release, string city) =>
        Assert.Contains($"\"value\":\"{city}\"", await CurlAsync(release, "/keys/city"), StringComparison.Ordinal);

    // Calls the primary Service as an application would: with the password, and checking the certificate.
    private static async Task<string> CurlAsync(HelmRelease release, string path, params string[] arguments)
    {
        using var folder = new TemporaryFolder();
        var authority = Path.Combine(folder.Path, "ca.crt");
        await File.WriteAllTextAsync(authority, await release.GetSecretAsync("ca.crt", "-tls"));

        // A reinstalled Service has a new address. DNS caches the old one, and curl keeps it through all its retries.
        var host = release.GetHost("primary");
        var address = await release.GetClusterAddressAsync("primary");
        await Eventually.IsTrueAsync(
            $"{host} to resolve to {address}",
            async () => (await KubernetesCluster.RunAsync("run", "sh", "-c", $"getent hosts {host} || true"))
                .StartsWith($"{address} ", StringComparison.Ordinal));

        return await KubernetesCluster.RunAsync(
        [
            "run", "curl", "--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "--cacert", authority,
            "--retry", "20", "--retry-delay", "2", "--retry-all-errors", "--max-time", "5", "--location-trusted",
            "--user", $"default:{await release.GetSecretAsync("redis-password")}",
            $"https://{host}:8090{path}", .. arguments,
        ]);
    }
}
