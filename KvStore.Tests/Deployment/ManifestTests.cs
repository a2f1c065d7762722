using k8s.Models;

namespace KvStore.Tests.Deployment;

/// <summary>
/// Checks that <c>deploy/kubernetes</c> is valid for Kubernetes and consistent with <c>docker-compose.yml</c>.
/// </summary>
public sealed class ManifestTests
{
    // Kubernetes adds this label, with the pod's name as its value, to every pod of a StatefulSet.
    private const string PodNameLabel = "statefulset.kubernetes.io/pod-name";

    // Kubernetes uses pod names instead of service names and a Secret instead of a shared file, and has no proxy.
    private static readonly string[] ComposeSpecificVariables =
    [
        "NODE_ID", "NODES", "PUBLIC_URL", "REDIS_PUBLIC_PORT", "DATA_DIR", "OTEL_SERVICE_NAME", "CLUSTER_SECRET",
        "CLUSTER_SECRET_FILE", "ASPNETCORE_FORWARDEDHEADERS_ENABLED",
    ];

    private static readonly V1StatefulSet StatefulSet = Manifests.All.OfType<V1StatefulSet>().Single();

    private static readonly string[] NodePodNames =
        [.. Enumerable.Range(0, StatefulSet.Spec.Replicas!.Value).Select(i => $"{StatefulSet.Metadata.Name}-{i}")];

    public static TheoryData<string> ComposeServices => [.. ComposeFile.Services.Keys];

    [Fact]
    public void Mounts_and_probes_refer_to_declared_volumes_and_ports()
    {
        foreach (var pod in Manifests.PodTemplates.Values)
        {
            var container = pod.Spec.Containers.Single();
            var volumes = pod.Spec.Volumes.Select(volume => volume.Name).ToList();
            if (pod == StatefulSet.Spec.Template)
            {
                volumes.AddRange(StatefulSet.Spec.VolumeClaimTemplates.Select(claim => claim.Metadata.Name));
            }

            Assert.All(container.VolumeMounts, mount => Assert.Contains(mount.Name, volumes));

            V1Probe?[] probes = [container.StartupProbe, container.LivenessProbe, container.ReadinessProbe];
            foreach (var probe in probes.OfType<V1Probe>())
            {
                var portName = (probe.HttpGet?.Port ?? probe.TcpSocket.Port).Value;
                Assert.Contains(container.Ports, port => port.Name == portName);
            }
        }
    }

    [Fact]
    public void Every_service_selects_a_pod_that_exposes_its_ports()
    {
        foreach (var service in Manifests.All.OfType<V1Service>())
        {
            var selector = service.Spec.Selector
                .Where(label => label.Key != PodNameLabel || !NodePodNames.Contains(label.Value))
                .ToList();
            var pod = selector.Count == 0
                ? StatefulSet.Spec.Template
                : Manifests.PodTemplates.Values.Single(template => selector.All(template.Metadata.Labels.Contains));
            var containerPorts = pod.Spec.Containers.Single().Ports.Select(port => port.ContainerPort);
            Assert.All(service.Spec.Ports, port => Assert.Contains(port.Port, containerPorts));
        }
    }

    [Fact]
    public void NODES_lists_every_replica_and_the_cluster_is_as_large_as_in_the_compose_file()
    {
        var entries = NodePodNames.Select(name => $"{name}=http://{name}.{StatefulSet.Spec.ServiceName}:8080");
        var expected = string.Join(',', entries);

        Assert.Equal(expected, GetVariables(StatefulSet.Metadata.Name)["NODES"].Value);
        Assert.Equal(expected, GetVariables("web")["NODES"].Value);
        Assert.Equal(ComposeFile.Services.Keys.Count(IsNode), NodePodNames.Length);
    }

    [Fact]
    public void The_proxies_reach_each_node_by_an_address_that_survives_a_restart_of_its_pod()
    {
        var expected = string.Join(',', NodePodNames.Select(pod => $"{pod}=http://{pod}:8080"));

        Assert.Equal(expected, GetVariables("primary")["NODES"].Value);
        Assert.All(NodePodNames, pod =>
        {
            var spec = Manifests.All.OfType<V1Service>().Single(service => service.Metadata.Name == pod).Spec;
            Assert.Null(spec.ClusterIP);
            Assert.True(spec.PublishNotReadyAddresses);
            Assert.Equal(pod, spec.Selector[PodNameLabel]);
        });
    }

    [Theory]
    [MemberData(nameof(ComposeServices))]
    public void A_pod_has_the_same_image_arguments_and_environment_as_its_compose_service(string serviceName)
    {
        var service = ComposeFile.Services[serviceName];
        var workload = IsNode(serviceName) ? StatefulSet.Metadata.Name : serviceName;
        var container = Manifests.PodTemplates[workload].Spec.Containers.Single();
        var podVariables = GetVariables(workload);

        Assert.Equal($"{service["image"]}", container.Image);
        Assert.Equal(service["command"]?.AsArray().Select(argument => $"{argument}"), container.Args);
        foreach (var (name, value) in service["environment"]?.AsObject() ?? [])
        {
            // Kubernetes uses DNS instead of service discovery variables. An empty variable counts as unset.
            var isServiceDiscovery = name.StartsWith("services__", StringComparison.Ordinal);
            if (!isServiceDiscovery && !ComposeSpecificVariables.Contains(name) && $"{value}".Length > 0)
            {
                Assert.Equal($"{name}={value}", $"{name}={podVariables.GetValueOrDefault(name)?.Value}");
            }
        }
    }

    [Fact]
    public void The_restore_pod_has_the_volume_user_and_backup_settings_of_the_first_node()
    {
        var yaml = File.ReadAllText(Repository.GetPath("deploy", "kubernetes", "restore.yaml"));
        var pod = ((V1Pod)Manifests.Parse(YamlDocuments.Parse(yaml).Single())).Spec;
        var node = StatefulSet.Spec.Template.Spec;

        var claim = $"{StatefulSet.Spec.VolumeClaimTemplates.Single().Metadata.Name}-{NodePodNames[0]}";
        Assert.Equal(claim, pod.Volumes[0].PersistentVolumeClaim.ClaimName);
        Assert.Equal(node.SecurityContext.RunAsUser, pod.SecurityContext.RunAsUser);
        Assert.Equal(node.Containers[0].Image, pod.Containers[0].Image);
        Assert.Equal(node.Containers[0].EnvFrom[0].SecretRef.Name, pod.Containers[0].EnvFrom[0].SecretRef.Name);
    }

    [Fact]
    public void The_TLS_overlays_list_the_same_nodes_with_https()
    {
        var composeOverlay = ReadFile("docker-compose.tls.yml");
        var composeNodes = ToHttps($"{ComposeFile.Services["leader"]["environment"]!["NODES"]}");
        Assert.Contains(composeNodes, composeOverlay, StringComparison.Ordinal);
        foreach (var service in ComposeFile.Services.Keys.Except(["dashboard"]))
        {
            Assert.Contains($"\n  {service}:\n", composeOverlay, StringComparison.Ordinal);
        }

        foreach (var patch in new[] { "nodes.yaml", "primary.yaml", "web.yaml" })
        {
            var kubernetesNodes = ToHttps(GetVariables(patch == "primary.yaml" ? "primary" : "web")["NODES"].Value);
            Assert.Contains(kubernetesNodes, ReadFile("deploy", "kubernetes-tls", patch), StringComparison.Ordinal);
        }

        static string ToHttps(string nodes) => nodes.Replace("http:", "https:", StringComparison.Ordinal);

        static string ReadFile(params string[] path) => File.ReadAllText(Repository.GetPath(path));
    }

    [Fact]
    public void The_manifest_parser_rejects_unknown_fields_and_numbers_in_string_fields()
    {
        Assert.ThrowsAny<Exception>(() => ParseService("clusterIp: None"));
        Assert.ThrowsAny<Exception>(() => ParseService("selector: {tier: 5}"));
        ParseService("selector: {tier: \"5\"}");

        static void ParseService(string specField)
        {
            var yaml = $"apiVersion: v1\nkind: Service\nmetadata: {{name: s}}\nspec:\n  {specField}";
            Manifests.Parse(YamlDocuments.Parse(yaml).Single());
        }
    }

    private static bool IsNode(string service) => ComposeFile.Services[service]["environment"]?["NODE_ID"] is not null;

    private static Dictionary<string, V1EnvVar> GetVariables(string workload) =>
        (Manifests.PodTemplates[workload].Spec.Containers.Single().Env ?? []).ToDictionary(variable => variable.Name);
}
