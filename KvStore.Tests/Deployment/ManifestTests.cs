using k8s.Models;

namespace KvStore.Tests.Deployment;

/// <summary>
/// Holds <c>deploy/kubernetes</c> against what Kubernetes takes, and against <c>docker-compose.yml</c>.
/// </summary>
public sealed class ManifestTests
{
    // Names of pods in place of services, a Secret in place of a shared file, and what only a proxy in front would
    // need.
    private static readonly string[] OtherInKubernetes =
    [
        "NODE_ID",
        "NODES",
        "PUBLIC_URL",
        "REDIS_PUBLIC_PORT",
        "DATA_DIR",
        "OTEL_SERVICE_NAME",
        "CLUSTER_SECRET",
        "CLUSTER_SECRET_FILE",
        "ASPNETCORE_FORWARDEDHEADERS_ENABLED",
    ];

    private static readonly V1StatefulSet Nodes = Manifests.All.OfType<V1StatefulSet>().Single();

    private static readonly string[] NodeNames =
        [.. Enumerable.Range(0, Nodes.Spec.Replicas!.Value).Select(i => $"{Nodes.Metadata.Name}-{i}")];

    public static TheoryData<string> Services => [.. ComposeFile.Services.Keys];

    [Fact]
    public void What_a_resource_names_is_there()
    {
        foreach (var pod in Manifests.Pods.Values)
        {
            var container = pod.Spec.Containers.Single();
            var claims = Manifests.All.OfType<V1StatefulSet>().Where(set => set.Spec.Template == pod)
                .SelectMany(set => set.Spec.VolumeClaimTemplates);
            string[] volumes =
                [.. pod.Spec.Volumes.Select(volume => volume.Name), .. claims.Select(claim => claim.Metadata.Name)];
            Assert.All(container.VolumeMounts, mount => Assert.Contains(mount.Name, volumes));
            Assert.All(
                new[] { container.StartupProbe, container.LivenessProbe, container.ReadinessProbe }.OfType<V1Probe>(),
                probe => Assert.Contains(
                    container.Ports, port => port.Name == (probe.HttpGet?.Port ?? probe.TcpSocket.Port).Value));
        }

        foreach (var service in Manifests.All.OfType<V1Service>())
        {
            // Kubernetes labels each pod of a StatefulSet with its name.
            var selector = service.Spec.Selector
                .Where(label => label.Key != "statefulset.kubernetes.io/pod-name" || label.Value != NodeNames[0])
                .ToList();
            var pod = selector.Count == 0
                ? Nodes.Spec.Template
                : Manifests.Pods.Values.Single(pod => selector.TrueForAll(pod.Metadata.Labels.Contains));
            var open = pod.Spec.Containers.Single().Ports.Select(port => port.ContainerPort);
            Assert.All(service.Spec.Ports, port => Assert.Contains(port.Port, open));
        }
    }

    [Fact]
    public void The_nodes_that_the_pods_are_told_of_are_those_that_there_are_as_many_as_in_the_compose_file()
    {
        var addresses = NodeNames.Select(name => $"{name}=http://{name}.{Nodes.Spec.ServiceName}:8080");

        Assert.All([Nodes.Metadata.Name, "web"], pod =>
            Assert.Equal(string.Join(',', addresses), Variables(pod)["NODES"].Value));
        Assert.Equal(ComposeFile.Services.Keys.Count(IsNode), NodeNames.Length);
    }

    [Theory]
    [MemberData(nameof(Services))]
    public void A_pod_has_the_image_and_the_variables_of_its_service_in_the_compose_file(string service)
    {
        var pod = IsNode(service) ? Nodes.Metadata.Name : service;
        var variables = Variables(pod);

        Assert.Equal($"{ComposeFile.Services[service]["image"]}", Manifests.Pods[pod].Spec.Containers.Single().Image);
        foreach (var (name, value) in ComposeFile.Services[service]["environment"]?.AsObject() ?? [])
        {
            // In Kubernetes DNS does what variables do for service discovery in Compose. An empty variable counts as
            // unset.
            if (!name.StartsWith("services__", StringComparison.Ordinal)
                && !OtherInKubernetes.Contains(name)
                && $"{value}".Length > 0)
            {
                Assert.Equal($"{name}={value}", $"{name}={variables.GetValueOrDefault(name)?.Value}");
            }
        }
    }

    [Fact]
    public void With_TLS_they_are_told_of_the_same_nodes_at_https()
    {
        var overlay = Read("docker-compose.tls.yml");
        var leader = ComposeFile.Services["leader"]["environment"]!;
        Assert.Contains(Secure($"{leader["NODES"]}"), overlay, StringComparison.Ordinal);
        Assert.All(
            ComposeFile.Services.Keys.Where(IsNode),
            node => Assert.Contains($"\n  {node}:\n", overlay, StringComparison.Ordinal));
        Assert.All(["nodes.yaml", "web.yaml"], file => Assert.Contains(
            Secure(Variables("web")["NODES"].Value), Read("deploy", "kubernetes-tls", file), StringComparison.Ordinal));

        static string Secure(string addresses) => addresses.Replace("http:", "https:", StringComparison.Ordinal);

        static string Read(params string[] path) => File.ReadAllText(Repository.GetPath(path));
    }

    [Fact]
    public void A_field_that_there_is_not_and_a_number_for_a_text_are_refused()
    {
        Assert.ThrowsAny<Exception>(() => Read("clusterIp: None"));
        Assert.ThrowsAny<Exception>(() => Read("selector: {tier: 5}"));
        Read("selector: {tier: \"5\"}");

        static void Read(string field) => Manifests.Read(
            YamlDocuments.Read($"apiVersion: v1\nkind: Service\nmetadata: {{name: s}}\nspec:\n  {field}").Single());
    }

    private static bool IsNode(string service) => ComposeFile.Services[service]["environment"]?["NODE_ID"] is not null;

    private static Dictionary<string, V1EnvVar> Variables(string pod) =>
        (Manifests.Pods[pod].Spec.Containers.Single().Env ?? []).ToDictionary(variable => variable.Name);
}
