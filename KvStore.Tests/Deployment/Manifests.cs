using System.Text.Json.Nodes;
using k8s;
using k8s.Models;

namespace KvStore.Tests.Deployment;

/// <summary>The resources in <c>deploy/kubernetes</c>, parsed into the Kubernetes client's model types.</summary>
internal static class Manifests
{
    /// <summary>The resources of every file that the kustomization lists.</summary>
    public static IReadOnlyList<IKubernetesObject<V1ObjectMeta>> All { get; } =
        ReadDocuments("kustomization.yaml").Single()["resources"]!.AsArray()
            .SelectMany(file => ReadDocuments($"{file}"))
            .Select(Parse)
            .ToList();

    /// <summary>The pod templates by workload name: <c>kvstore</c>, <c>primary</c> and so on.</summary>
    public static IReadOnlyDictionary<string, V1PodTemplateSpec> PodTemplates { get; } = All.OfType<V1StatefulSet>()
        .Select(statefulSet => (statefulSet.Metadata.Name, statefulSet.Spec.Template))
        .Concat(All.OfType<V1Deployment>().Select(deployment => (deployment.Metadata.Name, deployment.Spec.Template)))
        .ToDictionary();

    /// <summary>
    /// Parses a resource as strictly as the API server does, by running both of the client's parsers. The YAML parser
    /// rejects unknown fields but accepts 5 for "5"; the JSON parser does the opposite.
    /// </summary>
    /// <exception cref="Exception">A field is unknown, or its value has the wrong type.</exception>
    public static IKubernetesObject<V1ObjectMeta> Parse(JsonNode resource)
    {
        KubernetesYaml.LoadAllFromString(resource.ToJsonString(), strict: true);
        return $"{resource["apiVersion"]} {resource["kind"]}" switch
        {
            "v1 Namespace" => KubernetesJson.Deserialize<V1Namespace>(resource),
            "v1 Pod" => KubernetesJson.Deserialize<V1Pod>(resource),
            "v1 Service" => KubernetesJson.Deserialize<V1Service>(resource),
            "apps/v1 StatefulSet" => KubernetesJson.Deserialize<V1StatefulSet>(resource),
            "apps/v1 Deployment" => KubernetesJson.Deserialize<V1Deployment>(resource),
            "policy/v1 PodDisruptionBudget" => KubernetesJson.Deserialize<V1PodDisruptionBudget>(resource),
            var kind => throw new NotSupportedException($"Unsupported resource kind '{kind}'."),
        };
    }

    private static IEnumerable<JsonNode> ReadDocuments(string fileName) =>
        YamlDocuments.Parse(File.ReadAllText(Repository.GetPath("deploy", "kubernetes", fileName)));
}
